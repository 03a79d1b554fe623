//! The certificates in a folder. Reads them again when they change, so that a renewal needs no restart.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use common::file::{self, VALUE_MIB_MAX};
use common::member::{Member, Role};
use common::scrape::{Collector, Scrape};
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};
use tokio::sync::watch;
use x509_parser::extensions::GeneralName;

use crate::explain::explain;
use crate::metrics;
use crate::names::{CONTROLLER, member_of};

/// The certificates of all CAs whose members are accepted.
pub const AUTHORITY: &str = "ca.crt";
/// The own certificate, followed by those of intermediate CAs.
pub const CERTIFICATE: &str = "tls.crt";
pub const KEY: &str = "tls.key";

/// How often the files are read.
const INTERVAL: Duration = Duration::from_secs(5);
/// A certificate that is valid for less time than this, and for less than a tenth of its life, is reported.
const EXPIRES_SOON: Duration = Duration::from_secs(14 * 24 * 3_600);

/// The current certificates of a folder. Clones share them.
#[derive(Clone, Debug)]
pub struct Credentials {
    dir: PathBuf,
    current: Arc<watch::Sender<Arc<Loaded>>>,
}

/// Why certificates cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unusable {
    #[error("{} cannot be read: {why}", path.display())]
    Unreadable { path: PathBuf, why: String },
    #[error("{} contains no {what} in PEM format{detail}", path.display())]
    NoPem { path: PathBuf, what: &'static str, detail: String },
    #[error(
        "{} names no member of a fleet: it needs one DNS name of the form NAME.ROLE.replisome, such as w1.worker.replisome, or \
         controller.replisome", path.display()
    )]
    NoMember { path: PathBuf },
    #[error("{} cannot be used: {why}", path.display())]
    Refused { path: PathBuf, why: String },
}

/// The content of the files.
#[derive(Debug)]
pub struct Loaded {
    /// `None` if there is no certificate, but only the CA's.
    pub own: Option<Own>,
    pub client: Arc<ClientConfig>,
    files: Files,
}

/// The own certificate.
#[derive(Debug)]
pub struct Own {
    pub member: Member,
    pub server: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    /// Of this certificate, and then of the intermediate CAs.
    lives: Vec<Validity>,
}

#[derive(PartialEq, Eq)]
struct Files {
    authority: Vec<u8>,
    /// The certificate and its key.
    own: Option<(Vec<u8>, Vec<u8>)>,
}

impl std::fmt::Debug for Files {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Files").finish_non_exhaustive()
    }
}

impl Credentials {
    /// Reads the folder.
    ///
    /// # Errors
    /// With the file and the reason.
    pub fn open(dir: &Path) -> Result<Self, Unusable> {
        let loaded = Loaded::new(dir, Files::read(dir)?)?;
        Ok(Self { dir: dir.to_owned(), current: Arc::new(watch::Sender::new(Arc::new(loaded))) })
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn current(&self) -> Arc<Loaded> {
        self.current.borrow().clone()
    }

    /// The member that the certificate names.
    pub fn member(&self) -> Option<Member> {
        self.current().own.as_ref().map(|own| own.member.clone())
    }

    /// Waits until the certificate is replaced.
    pub async fn replaced(&self) {
        let mut current = self.current.subscribe();
        // The sender lives as long as `self`.
        let _ = current.changed().await;
    }

    /// Waits until a member's certificate is no longer accepted, because its CA was removed. It is checked for the time
    /// `accepted`: rustls does not look for the CA of a certificate that has expired.
    pub fn revoked(
        &self,
        chain: Vec<CertificateDer<'static>>,
        accepted: UnixTime,
    ) -> impl Future<Output = ()> + Send + use<> {
        // The sender lives as long as `credentials`.
        let (credentials, mut current) = (self.clone(), self.current.subscribe());
        async move {
            let is_refused = |loaded: &Arc<Loaded>| {
                loaded
                    .own
                    .as_ref()
                    .is_some_and(|own| own.verifier.verify_client_cert(&chain[0], &chain[1..], accepted).is_err())
            };
            let _ = current.wait_for(is_refused).await;
            drop(credentials);
        }
    }

    /// Reads the files again and again. Keeps the last usable ones. Logs when the certificate expires soon, and publishes
    /// its dates as metrics.
    pub async fn keep_current(self) {
        let credentials = self.clone();
        let _metrics = Collector::new(move |scrape| credentials.write_metrics(scrape));
        let (mut last, mut told, mut expires) = (None, None, false);
        loop {
            let warning = self.warning(SystemTime::now());
            if let Some(warning) = warning.as_ref().filter(|_| !expires) {
                tracing::warn!("{warning}");
            }
            expires = warning.is_some();
            tokio::time::sleep(INTERVAL).await;
            let error = self.read_again().err();
            // The first time, the files may have been read while they were replaced.
            if let Some(error) = error.as_ref().filter(|_| error == last && error != told) {
                tracing::warn!(%error, "the new certificate is not used; the previous one stays in use");
                told.clone_from(&last);
            }
            last = error;
        }
    }

    fn write_metrics(&self, scrape: &mut Scrape) {
        let current = self.current();
        let authorities = certificates(AUTHORITY.into(), &current.files.authority).unwrap_or_default();
        metrics::write(
            scrape,
            AUTHORITY,
            &Vec::from_iter(authorities.iter().filter_map(|it| Some(identify(it).ok()?.1))),
        );
        metrics::write(scrape, CERTIFICATE, current.own.as_ref().map_or(&[], |own| &own.lives));
    }

    pub(crate) fn read_again(&self) -> Result<(), Unusable> {
        let (files, current) = (Files::read(&self.dir)?, self.current());
        if files == current.files {
            return Ok(());
        }
        let new = Loaded::new(&self.dir, files)?;
        let member = |loaded: &Loaded| loaded.own.as_ref().map(|own| own.member.clone());
        if member(&new) != member(&current) {
            let name = |member: Option<Member>| member.map_or_else(|| "nobody".to_owned(), |member| member.to_string());
            let why = format!("it belongs to {}, not to {}", name(member(&new)), name(member(&current)));
            return Err(Unusable::Refused { path: self.dir.join(CERTIFICATE), why });
        }
        let life = |loaded: &Loaded| loaded.own.as_ref().map(|own| own.lives[0]);
        if life(&new) != life(&current)
            && life(&new).is_some_and(|(start, end)| !(start..end).contains(&SystemTime::now()))
        {
            let why = "it has expired or is not valid yet: check its dates and the clock".to_owned();
            return Err(Unusable::Refused { path: self.dir.join(CERTIFICATE), why });
        }
        tracing::info!(dir = %self.dir.display(), "the certificates were replaced");
        self.current.send_replace(Arc::new(new));
        Ok(())
    }

    /// A warning if the certificate expires soon, or has expired.
    pub fn warning(&self, now: SystemTime) -> Option<String> {
        let current = self.current();
        let mut lives = current.own.as_ref()?.lives.iter().enumerate();
        let (place, text) = lives.find_map(|(place, life)| Some((place, expiry(*life, now)?)))?;
        let what = if place == 0 { "the certificate" } else { "an intermediate certificate in" };
        let path = self.dir.join(CERTIFICATE);
        Some(format!("{what} {} {text}: replace it", path.display()))
    }
}

/// `expires in …`, if that is soon.
pub fn expiry((start, end): Validity, now: SystemTime) -> Option<String> {
    let life = end.duration_since(start).unwrap_or_default();
    let Ok(left) = end.duration_since(now) else { return Some("has expired".to_owned()) };
    let hours = left.as_secs() / 3_600;
    let shown = match hours {
        0 => "less than an hour".to_owned(),
        1..48 => format!("{hours} hours"),
        _ => format!("{} days", hours / 24),
    };
    (left < EXPIRES_SOON.min(life / 10)).then(|| format!("expires in {shown}"))
}

impl Files {
    fn read(dir: &Path) -> Result<Self, Unusable> {
        let read = |name: &str| {
            let path = dir.join(name);
            file::read(&path, VALUE_MIB_MAX)
                .map_err(|error| (error.kind(), Unusable::Unreadable { path, why: error.to_string() }))
        };
        let authority = read(AUTHORITY).map_err(|(_, error)| error)?;
        let own = match read(CERTIFICATE) {
            Ok(certificate) => Some((certificate, read(KEY).map_err(|(_, error)| error)?)),
            Err((ErrorKind::NotFound, _)) => None,
            Err((_, error)) => return Err(error),
        };
        Ok(Self { authority, own })
    }
}

fn certificates(path: PathBuf, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Unusable> {
    let what = "certificate";
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_) => Err(Unusable::NoPem { path, what, detail: String::new() }),
        Err(error) => Err(Unusable::NoPem { path, what, detail: format!(" ({error})") }),
    }
}

impl Loaded {
    fn new(dir: &Path, files: Files) -> Result<Self, Unusable> {
        let (authority, certificate, key) = (dir.join(AUTHORITY), dir.join(CERTIFICATE), dir.join(KEY));
        let refused = |path: &Path, why: String| Unusable::Refused { path: path.to_owned(), why };
        let mut roots = RootCertStore::empty();
        for found in certificates(authority.clone(), &files.authority)? {
            roots.add(found).map_err(|error| refused(&authority, explain(&error)))?;
        }
        #[expect(
            deprecated,
            reason = "a post-quantum key exchange would need AWS-LC, a third library for cryptography"
        )]
        let provider: Arc<CryptoProvider> = Arc::new(ring::default_provider());
        let client = ClientConfig::builder_with_provider(provider.clone());
        let client = client.with_protocol_versions(&[&TLS13]).expect("ring supports TLS 1.3");
        let roots = Arc::new(roots);
        let client = client.with_root_certificates(roots.clone());
        let Some((pem, key_pem)) = &files.own else {
            return Ok(Self { own: None, client: for_http_2(client.with_no_client_auth()), files });
        };
        let chain = certificates(certificate.clone(), pem)?;
        let own_key = PrivateKeyDer::from_pem_slice(key_pem).map_err(|error| {
            let detail = format!(" ({error})");
            Unusable::NoPem { path: key.clone(), what: "private key", detail }
        })?;
        let (member, life) = identify(&chain[0]).map_err(|error| refused(&certificate, error))?;
        let member = member.ok_or_else(|| Unusable::NoMember { path: certificate.clone() })?;
        let lives =
            std::iter::once(life).chain(chain[1..].iter().filter_map(|it| Some(identify(it).ok()?.1))).collect();
        let wrong_key = |error: rustls::Error| refused(&key, explain(&error));
        let client = client.with_client_auth_cert(chain.clone(), own_key.clone_key()).map_err(wrong_key)?;

        // People without a certificate can have a token instead.
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let verifier =
            verifier.allow_unauthenticated().build().map_err(|error| refused(&authority, error.to_string()))?;
        let error = refusal(verifier.as_ref(), &chain).or_else(|| {
            if member.role != Role::Controller {
                return None;
            }
            let others = WebPkiServerVerifier::builder_with_provider(roots, provider.clone()).build().ok()?;
            let name = ServerName::try_from(CONTROLLER).expect("a DNS name");
            others.verify_server_cert(&chain[0], &chain[1..], &name, &[], UnixTime::now()).err().filter(is_lasting)
        });
        if let Some(error) = error {
            return Err(refused(&certificate, explain(&error)));
        }
        let server = ServerConfig::builder_with_provider(provider);
        let server = server.with_protocol_versions(&[&TLS13]).expect("ring supports TLS 1.3");
        let mut server =
            server.with_client_cert_verifier(verifier.clone()).with_single_cert(chain, own_key).map_err(wrong_key)?;
        // Each connection proves its certificate again.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        server.alpn_protocols = vec![HTTP_2.to_vec()];
        Ok(Self {
            own: Some(Own { member, server: Arc::new(server), verifier, lives }),
            client: for_http_2(client),
            files,
        })
    }
}

/// The protocol's name in a handshake.
const HTTP_2: &[u8] = b"h2";

fn for_http_2(mut client: ClientConfig) -> Arc<ClientConfig> {
    client.alpn_protocols = vec![HTTP_2.to_vec()];
    client.resumption = Resumption::disabled();
    Arc::new(client)
}

/// Why a member's certificate is refused, whatever the time is.
fn refusal(verifier: &dyn ClientCertVerifier, chain: &[CertificateDer<'_>]) -> Option<rustls::Error> {
    verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).err().filter(is_lasting)
}

fn is_lasting(error: &rustls::Error) -> bool {
    use CertificateError as E;
    !matches!(
        error,
        rustls::Error::InvalidCertificate(
            E::Expired | E::ExpiredContext { .. } | E::NotValidYet | E::NotValidYetContext { .. }
        )
    )
}

/// The first and the last second in which a certificate is valid.
pub type Validity = (SystemTime, SystemTime);

/// The member that a certificate names, if any, and its life.
pub(crate) fn identify(certificate: &CertificateDer<'_>) -> Result<(Option<Member>, Validity), String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).map_err(|error| error.to_string())?;
    let names = certificate.subject_alternative_name().map_err(|error| error.to_string())?;
    let names = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    });
    let time = |seconds: i64| UNIX_EPOCH + Duration::from_secs(seconds.try_into().unwrap_or_default());
    let validity = certificate.validity();
    let life = (time(validity.not_before.timestamp()), time(validity.not_after.timestamp()));
    Ok((member_of(names), life))
}
