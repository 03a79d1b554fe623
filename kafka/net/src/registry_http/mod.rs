//! Sends HTTP requests to a schema registry, with its login, its rate limit and retries.
//!
//! ```text
//!   transport ──> request ──> limiter ──> rate (pure)
//!   addresses,    headers,    waits for   when the next
//!   retries       login       its turn    request may start
//! ```

mod limiter;
mod rate;
mod request;
mod transport;

pub use transport::HttpTransport;
