//! A proxy in front of a broker that makes it look like another one: older, further away, or stricter. It replaces the broker's
//! address in answers, so clients stay behind it. For listeners without TLS on `127.0.0.1`.

mod by_type;
mod chains;
mod limits;
mod messages;
mod profiles;
mod round_trips;

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
pub use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::produce_response::TopicProduceResponse;
use kafka_protocol::messages::write_txn_markers_response::WritableTxnMarkerResult;
use kafka_protocol::messages::{
    ApiVersionsResponse, FetchRequest, FetchResponse, ProduceRequest, ProduceResponse, RequestHeader, ResponseHeader,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, Request};

use crate::{ports, simulated, sockets, wait};
use by_type::ByType;
pub use by_type::{ClientName, TypeTraffic};
pub use chains::ChainedRequest;
use chains::Chains;
pub use messages::{Erased, Marker, Numbers};
pub use profiles::{Allowed, BrokerConfigs, Operation, Profile};
pub use round_trips::RoundTrips;

const HOST: &str = "127.0.0.1";
/// How many messages may be under way in one direction.
const QUEUE_MAX: usize = 1_000;
/// Metadata begins with the brokers. A search through thousands of partitions behind them would delay it.
const BROKER_LIST_BYTES_MAX: usize = 1_024;
/// A request that is held for longer ends its connection.
const HOLD_MAX: Duration = Duration::from_secs(300);

/// A port that forwards to a broker. Its threads end with the test process.
pub struct Proxy {
    bootstrap: String,
    rules: Arc<Rules>,
}

/// What a proxy has forwarded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    pub requests: u64,
    /// Of requests and responses.
    pub bytes: u64,
}

struct Rules {
    /// The broker's port, and that of the proxy.
    ports: (u16, u16),
    changing: Mutex<Changing>,
}

/// Changes a request of the given version, and returns the change of its response.
type Interceptor = Box<dyn FnMut(Bytes, i16) -> (Bytes, ResponseChange) + Send>;
type ResponseChange = Box<dyn FnOnce(Bytes) -> Bytes + Send>;
type OnFetch = Box<dyn FnMut(&mut FetchRequest) + Send>;

#[derive(Default)]
struct Changing {
    versions: BTreeMap<i16, i16>,
    refuse: Option<Box<dyn FnMut(Numbers) -> Option<i16> + Send>>,
    refuse_markers: Option<Box<dyn FnMut(Marker) -> Option<i16> + Send>>,
    on_fetch: Option<OnFetch>,
    interceptors: Vec<(ApiKey, Interceptor)>,
    erased_in_fetch: Option<Erased>,
    erases_in_produce: bool,
    hides_repeats: bool,
    empties: bool,
    is_down: bool,
    holds_writes: bool,
    round_trip: Duration,
    traffic: Traffic,
    by_type: ByType,
    chains: Chains,
    /// By process id.
    client_names: BTreeMap<u32, &'static str>,
}

/// A request without an answer, and the answers for the batches or markers that were taken out of it.
struct Asked {
    key: ApiKey,
    version: i16,
    chained: ChainedRequest,
    refused: Vec<TopicProduceResponse>,
    refused_markers: Vec<WritableTxnMarkerResult>,
    response_changes: Vec<ResponseChange>,
}

impl Proxy {
    pub fn to(broker: &str) -> Self {
        if let Some(simulation) = simulated::current() {
            let bootstrap = format!("{HOST}:{}", ports::free());
            simulation.start_proxy(&bootstrap, broker);
            return Self { bootstrap, rules: Arc::new(Rules { ports: (0, 0), changing: Mutex::default() }) };
        }
        let listener = TcpListener::bind((HOST, 0)).expect("a port");
        let own = listener.local_addr().expect("bound");
        let port = broker.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("an address with a port");
        let rules = Arc::new(Rules { ports: (port, own.port()), changing: Mutex::default() });
        let shared = rules.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let rules = shared.clone();
                // A client whose connection fails connects again.
                thread::spawn(move || rules.carry(&client));
            }
        });
        Self { bootstrap: own.to_string(), rules }
    }

    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// The traffic since the previous call.
    pub fn take_traffic(&self) -> Traffic {
        std::mem::take(&mut self.rules.lock().traffic)
    }

    /// The same by client and request type. Neither function resets the counters of the other.
    pub fn take_traffic_by_type(&self) -> Vec<TypeTraffic> {
        self.rules.lock().by_type.take()
    }

    /// Counts the future connections of these process ids under these names. Each new connection then waits some
    /// milliseconds for the search of its process.
    pub fn name_clients(&self, names: BTreeMap<u32, &'static str>) {
        self.rules.lock().client_names = names;
    }

    /// Shows each request to a function, with the number of sequential round trips of its client before it.
    pub fn on_each_request(&self, show: impl FnMut(ChainedRequest) + Send + 'static) {
        self.rules.lock().chains.show = Some(Box::new(show));
    }

    /// Offers requests only up to these versions, and ends a connection that uses a higher one. -1 removes a request.
    pub fn limit_versions(&self, highest: &[(ApiKey, i16)]) {
        self.rules.lock().versions = highest.iter().map(|(key, version)| (*key as i16, *version)).collect();
    }

    /// Answers a batch with the error code that `refuse` returns. The broker does not get that batch.
    pub fn refuse_batches(&self, refuse: impl FnMut(Numbers) -> Option<i16> + Send + 'static) {
        self.rules.lock().refuse = Some(Box::new(refuse));
    }

    /// The same for the markers of WriteTxnMarkers. The broker gets the other markers of the request.
    pub fn refuse_markers(&self, refuse: impl FnMut(Marker) -> Option<i16> + Send + 'static) {
        self.rules.lock().refuse_markers = Some(Box::new(refuse));
    }

    /// Shows each Fetch request to a function, which may change it.
    pub fn on_fetch(&self, change: impl FnMut(&mut FetchRequest) + Send + 'static) {
        self.rules.lock().on_fetch = Some(Box::new(change));
    }

    /// Shows each request of one type to a function, which may change it. Earlier functions stay in effect.
    pub fn on_request<R: Request>(&self, mut change: impl FnMut(&mut R) + Send + 'static) {
        self.intercept(move |request: &mut R, _| change(request), |_, ()| {});
    }

    /// The same for responses. The function also gets the version.
    pub fn on_response<R: Request>(&self, change: impl Fn(&mut R::Response, i16) + Send + Sync + 'static) {
        self.intercept(|_: &mut R, version| version, change);
    }

    /// Changes requests of one type and their responses. `on_response` gets what `on_request` has returned.
    fn intercept<R: Request, T: Send + 'static>(
        &self,
        mut on_request: impl FnMut(&mut R, i16) -> T + Send + 'static,
        on_response: impl Fn(&mut R::Response, T) + Send + Sync + 'static,
    ) {
        let key = ApiKey::try_from(R::KEY).expect("a known request");
        let on_response = Arc::new(on_response);
        let interceptor: Interceptor = Box::new(move |request, version| {
            let mut state = None;
            let request = changed_request(request, key, version, |body| state = Some(on_request(body, version)));
            let state = state.expect("the function was called");
            let on_response = on_response.clone();
            let change: ResponseChange =
                Box::new(move |response| changed(response, key, version, |body| on_response(body, state)).into());
            (request.into(), change)
        });
        self.rules.lock().interceptors.push((key, interceptor));
    }

    /// Returns batches without these fields. The broker still checks them.
    pub fn erase_in_fetch(&self, fields: Erased) {
        self.rules.lock().erased_in_fetch = Some(fields);
    }

    /// Passes batches on without their producer, so the broker stores a repeated batch again.
    pub fn erase_in_produce(&self) {
        self.rules.lock().erases_in_produce = true;
    }

    /// Makes the response to a repeated batch look like that to a new one.
    pub fn hide_repeats(&self) {
        self.rules.lock().hides_repeats = true;
    }

    /// Whether answers lose their records, like those of a broker whose tiered storage is too slow.
    pub fn empty_answers(&self, empties: bool) {
        self.rules.lock().empties = empties;
    }

    /// Whether each request ends its connection, as if the broker were lost.
    pub fn set_down(&self, is_down: bool) {
        match simulated::current() {
            Some(simulation) => simulation.set_down(&self.bootstrap, is_down),
            None => self.rules.lock().is_down = is_down,
        }
    }

    /// Whether Produce requests wait. They arrive afterwards, even if their client has ended.
    pub fn hold_writes(&self, holds: bool) {
        match simulated::current() {
            Some(simulation) => simulation.hold_writes(&self.bootstrap, holds),
            None => self.rules.lock().holds_writes = holds,
        }
    }

    /// Delays each direction by half of this time. Requests that are sent together stay together.
    pub fn delay(&self, round_trip: Duration) {
        self.rules.lock().round_trip = round_trip;
    }
}

impl Rules {
    fn lock(&self) -> MutexGuard<'_, Changing> {
        simulated::refuse("this rule of a proxy");
        self.changing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forwards one connection until it ends.
    fn carry(&self, client: &TcpStream) -> io::Result<()> {
        let broker = &TcpStream::connect((HOST, self.ports.0))?;
        client.set_nodelay(true).and(broker.set_nodelay(true))?;
        let (asked, open) = sync_channel(QUEUE_MAX);
        let name = self.name_of(client);
        let on_request = move |request| {
            let request = self.request(name, request, &asked)?;
            self.lock().by_type.add_request(name, &request);
            Some(request)
        };
        let on_response = move |response| {
            let asked = open.recv().ok()?;
            let key = asked.key;
            self.lock().chains.on_response(asked.chained);
            let response = self.answer(response, asked);
            self.lock().by_type.add_response(name, key, &response);
            Some(response)
        };
        thread::scope(|scope| {
            scope.spawn(move || self.pass(client, broker, on_request));
            self.pass(broker, client, on_response);
        });
        Ok(())
    }

    fn name_of(&self, client: &TcpStream) -> ClientName {
        let names = self.lock().client_names.clone();
        if names.is_empty() {
            return None;
        }
        let connection = (client.peer_addr().ok()?, client.local_addr().ok()?);
        let pid = sockets::owner(connection, &Vec::from_iter(names.keys().copied()))?;
        Some(names[&pid])
    }

    /// Forwards the messages of one direction. The connection ends if `change` returns none.
    fn pass(&self, mut from: &TcpStream, to: &TcpStream, mut change: impl FnMut(Bytes) -> Option<Vec<u8>>) {
        let mut next = || {
            let mut length = [0; 4];
            from.read_exact(&mut length).ok()?;
            let mut message = vec![0; u32::from_be_bytes(length) as usize];
            from.read_exact(&mut message).ok()?;
            change(message.into())
        };
        thread::scope(|scope| {
            let (queue, queued) = sync_channel(QUEUE_MAX);
            scope.spawn(move || deliver(&queued, to));
            while let Some(message) = next() {
                self.lock().traffic.bytes += message.len() as u64;
                let due = Instant::now() + self.lock().round_trip / 2;
                let _ = queue.send((due, message));
            }
        });
    }

    fn request(&self, client: ClientName, mut request: Bytes, asked: &SyncSender<Asked>) -> Option<Vec<u8>> {
        let mut start = &request[..];
        let (key, version) = (ApiKey::try_from(start.get_i16()).ok()?, start.get_i16());
        wait::until_or_none(HOLD_MAX, || (key != ApiKey::Produce || !self.lock().holds_writes).then_some(()))?;
        let mut changing = self.lock();
        if changing.is_down || changing.versions.get(&(key as i16)).is_some_and(|highest| version > *highest) {
            return None;
        }
        let mut response_changes = Vec::new();
        for (_, intercept) in changing.interceptors.iter_mut().filter(|(intercepted, _)| *intercepted == key) {
            let (intercepted, response_change) = intercept(request, version);
            request = intercepted;
            response_changes.push(response_change);
        }
        let mut refused = Vec::new();
        let mut refused_markers = Vec::new();
        let bytes = match key {
            ApiKey::Produce if changing.refuse.is_some() || changing.erases_in_produce => {
                changed_request(request, key, version, |produce: &mut ProduceRequest| {
                    if let Some(refuse) = &mut changing.refuse {
                        refused = messages::take_refused(produce, refuse);
                    }
                    if changing.erases_in_produce {
                        for partition in produce.topic_data.iter_mut().flat_map(|topic| &mut topic.partition_data) {
                            messages::erase(&mut partition.records, Erased::Producer);
                        }
                    }
                })
            }
            ApiKey::WriteTxnMarkers => {
                changed_request(request, key, version, |markers: &mut WriteTxnMarkersRequest| {
                    if let Some(refuse) = &mut changing.refuse_markers {
                        refused_markers = messages::take_refused_markers(markers, refuse);
                    }
                })
            }
            ApiKey::Fetch => match &mut changing.on_fetch {
                Some(change) => changed_request(request, key, version, change),
                None => request.into(),
            },
            _ => request.into(),
        };
        changing.traffic.requests += 1;
        let chained = changing.chains.on_request(client, key);
        drop(changing);
        asked.send(Asked { key, version, chained, refused, refused_markers, response_changes }).ok()?;
        Some(bytes)
    }

    fn answer(&self, answer: Bytes, asked: Asked) -> Vec<u8> {
        let Asked { key, version, refused, refused_markers, response_changes, .. } = asked;
        let answer = response_changes.into_iter().fold(answer, |answer, change| change(answer));
        let hides_repeats = self.lock().hides_repeats;
        let erased_in_fetch = self.lock().erased_in_fetch;
        match key {
            ApiKey::Metadata => self.with_own_address(answer.into(), BROKER_LIST_BYTES_MAX),
            ApiKey::FindCoordinator | ApiKey::DescribeCluster => self.with_own_address(answer.into(), usize::MAX),
            ApiKey::ApiVersions => changed(answer, key, version, |answer: &mut ApiVersionsResponse| {
                let versions = &self.lock().versions;
                answer.api_keys.retain_mut(|api| {
                    api.max_version = api.max_version.min(versions.get(&api.api_key).copied().unwrap_or(i16::MAX));
                    api.min_version <= api.max_version
                });
            }),
            ApiKey::Produce if !refused.is_empty() || hides_repeats => {
                changed(answer, key, version, |answer: &mut ProduceResponse| {
                    answer.responses.extend(refused);
                    if hides_repeats {
                        for partition in answer.responses.iter_mut().flat_map(|topic| &mut topic.partition_responses) {
                            partition.log_append_time_ms = -1;
                        }
                    }
                })
            }
            ApiKey::WriteTxnMarkers => changed(answer, key, version, |answer: &mut WriteTxnMarkersResponse| {
                answer.markers.extend(refused_markers);
            }),
            ApiKey::Fetch if self.lock().empties => changed(answer, key, version, |answer: &mut FetchResponse| {
                let partitions = answer.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
                partitions.for_each(|partition| partition.records = Some(Bytes::new()));
            }),
            ApiKey::Fetch => {
                let Some(fields) = erased_in_fetch else { return answer.into() };
                changed(answer, key, version, |answer: &mut FetchResponse| {
                    for partition in answer.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
                        messages::erase(&mut partition.records, fields);
                    }
                })
            }
            _ => answer.into(),
        }
    }

    /// In all versions of all answers, a port follows its host.
    fn with_own_address(&self, mut answer: Vec<u8>, searched_bytes_max: usize) -> Vec<u8> {
        let address = |port: u16| [HOST.as_bytes(), &u32::from(port).to_be_bytes()].concat();
        let (broker, own) = (address(self.ports.0), address(self.ports.1));
        for at in 0..answer.len().min(searched_bytes_max) {
            if answer[at..].starts_with(&broker) {
                answer[at..at + own.len()].copy_from_slice(&own);
            }
        }
        answer
    }
}

/// Writes each message at its time, and then ends the connection.
fn deliver(queued: &Receiver<(Instant, Vec<u8>)>, mut to: &TcpStream) {
    for (due, message) in queued {
        wait::pass(due.saturating_duration_since(Instant::now()));
        if to.write_all(&[&(message.len() as u32).to_be_bytes(), &message[..]].concat()).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}

/// A request after a change.
fn changed_request<T: Decodable + Encodable>(
    request: Bytes,
    key: ApiKey,
    version: i16,
    change: impl FnOnce(&mut T),
) -> Vec<u8> {
    let mut rest = request.clone();
    RequestHeader::decode(&mut rest, key.request_header_version(version)).expect("a header");
    let mut bytes = request[..request.len() - rest.len()].to_vec();
    let mut body = T::decode(&mut rest, version).expect("a request");
    change(&mut body);
    body.encode(&mut bytes, version).expect("it was just read");
    bytes
}

/// An answer after a change. One that refuses the version of its request has another format, and stays as it is.
fn changed<T: Decodable + Encodable>(answer: Bytes, key: ApiKey, version: i16, change: impl FnOnce(&mut T)) -> Vec<u8> {
    let mut rest = answer.clone();
    ResponseHeader::decode(&mut rest, key.response_header_version(version)).expect("a header");
    let mut bytes = answer[..answer.len() - rest.len()].to_vec();
    match T::decode(&mut rest, version) {
        Ok(mut body) if rest.is_empty() => {
            change(&mut body);
            body.encode(&mut bytes, version).expect("it was just read");
            bytes
        }
        _ => answer.into(),
    }
}
