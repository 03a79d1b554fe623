//! Speaks HTTP for the console: connections, limits, and the headers that confine its pages.

use std::rc::Rc;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use tokio::net::TcpListener;
use tokio::task::spawn_local;
use tokio::time::timeout;

use super::guard::Guard;
use super::request::query::Query;
use super::site::{Reply, Site};
use crate::daemon::connections;

/// How large a form may be, and how long it may take to arrive.
const FORM_BYTES_MAX: usize = 16 << 10;
const FORM_TIME_MAX: Duration = Duration::from_secs(10);

/// Pages load nothing from elsewhere, run no inline script, appear in no frame, and give their URL to no other site.
const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
         base-uri 'none'; frame-ancestors 'none'",
    ),
    (header::REFERRER_POLICY, "same-origin"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::CACHE_CONTROL, "no-store"),
];

const TEXT: &str = "text/plain; charset=utf-8";
const ASSETS: [(&str, &str, &str); 3] = [
    ("/style.css", "text/css; charset=utf-8", include_str!("assets/style.css")),
    ("/live.js", "text/javascript; charset=utf-8", include_str!("assets/live.js")),
    ("/icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
];

/// Serves requests until it is dropped.
pub async fn run(listener: TcpListener, guard: Guard, site: Rc<Site>) {
    let guard = Rc::new(guard);
    connections::accept_all(listener, |http, stream| {
        let (guard, site) = (guard.clone(), site.clone());
        let service = service_fn(move |request| {
            let (guard, site) = (guard.clone(), site.clone());
            async move { Ok::<_, !>(answer(request, &guard, &site).await) }
        });
        spawn_local(http.serve_connection(stream, service))
    })
    .await;
}

async fn answer(request: Request<Incoming>, guard: &Guard, site: &Site) -> Response<String> {
    let path = match guard.check(&request) {
        Ok(path) => path.to_owned(),
        Err(why) => return response(StatusCode::FORBIDDEN, TEXT, format!("{why}\n")),
    };
    if let Some((_, kind, text)) = ASSETS.iter().find(|(name, ..)| *name == path) {
        return response(StatusCode::OK, kind, (*text).to_owned());
    }
    let reply = match (request.method(), path.as_str()) {
        // Relative links need the slash.
        (&Method::GET | &Method::HEAD, "") => Reply::Redirect(format!("{}/", request.uri().path())),
        (&Method::GET | &Method::HEAD, _) => {
            site.show(&path, &Query::parse(request.uri().query().unwrap_or_default().as_bytes())).await
        }
        (&Method::POST, "/change") => {
            let form = timeout(FORM_TIME_MAX, Limited::new(request.into_body(), FORM_BYTES_MAX).collect()).await;
            let Ok(Ok(form)) = form else {
                return response(StatusCode::BAD_REQUEST, TEXT, "the form is too large or incomplete\n".to_owned());
            };
            site.change(&Query::parse(&form.to_bytes())).await
        }
        _ => return response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "this page accepts only GET\n".to_owned()),
    };
    match reply {
        Reply::Page(status, page) => response(status, "text/html; charset=utf-8", page.into_string()),
        Reply::Redirect(link) => {
            let mut response = response(StatusCode::SEE_OTHER, TEXT, String::new());
            response.headers_mut().insert(header::LOCATION, link.parse().expect("links are percent-encoded"));
            response
        }
    }
}

fn response(status: StatusCode, kind: &'static str, body: String) -> Response<String> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = HEADERS.into_iter().chain([(header::CONTENT_TYPE, kind)]);
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}
