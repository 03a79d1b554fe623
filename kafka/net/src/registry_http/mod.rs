//! Sends HTTP requests to a schema registry, with its login, its rate limit and retries.
//!
//! ```text
//!   transport ──> session ──> limiter ──> rate (pure)
//! ```

mod limiter;
mod rate;
mod session;
mod transport;

pub use transport::HttpTransport;
