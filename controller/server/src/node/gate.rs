//! Checks each request before it reaches a service.
//!
//! ```text
//! connection ─> certificate ─┐
//! request ────> token ───────┴─> who ─> access ─┬─> service
//!                                               └─> status with the reason
//! ```

use std::future::{Ready, ready};
use std::task::{Context, Poll};

use futures_util::future::Either;
use tls::{Peer, Refusals, Who};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, Request, Response, header};

use crate::api::access;
use crate::base::Server;

/// The services behind the check.
#[derive(Clone)]
pub struct Gate<S> {
    pub server: Server,
    pub refusals: Refusals,
    pub services: S,
}

impl<S> Gate<S> {
    /// Checks a request. The services learn who sent it.
    fn check(&self, request: &mut Request<Body>) -> Result<(), Status> {
        let peer = request.extensions().get::<Peer>().cloned();
        let mut peer = peer.unwrap_or_else(|| Peer::new(None, Who::Stranger));
        if let Some(token) = token_of(request.headers())
            && matches!(peer.who, Who::Stranger | Who::Unnamed | Who::Member { .. })
        {
            peer.who = self.server.owner_of_token(token)?;
        }
        access::check(&peer.who, request.uri().path())?;
        peer.permit.confirm();
        request.extensions_mut().insert(peer);
        Ok(())
    }
}

fn token_of(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::AUTHORIZATION)?.to_str().ok()?.strip_prefix("Bearer ")
}

impl<S: Service<Request<Body>, Response = Response<Body>>> Service<Request<Body>> for Gate<S> {
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.services.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        match self.check(&mut request) {
            Ok(()) => Either::Left(self.services.call(request)),
            Err(refused) => {
                let address = request.extensions().get::<Peer>().and_then(|peer| peer.address);
                self.refusals.add("requests", address, &refused.message());
                Either::Right(ready(Ok(refused.into_http())))
            }
        }
    }
}
