//! What `status` says about a route at one moment. Pure.

use jiff::Timestamp;
use serde_json::Value;

#[derive(Clone, Debug)]
pub struct Verdict {
    pub is_standby: bool,
    pub readiness: Readiness,
    pub codes: String,
    /// The target has all records from before this time.
    pub recovery_point_ms: Option<i64>,
    /// No group repeats what it has read before this time.
    pub group_point_ms: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Readiness {
    Ready,
    NotReady,
    Unknown,
}

impl Verdict {
    /// `asked_ms` is when the command began.
    pub fn of(status: &Value, route: &str, asked_ms: i64) -> Self {
        let row = status["routes"].as_array().into_iter().flatten().find(|row| row["name"] == route);
        let row = row.unwrap_or(&Value::Null);
        let loss = &row["failover_loss"];
        Self {
            is_standby: row["readiness"]["standby"] == true,
            readiness: Readiness::of(row),
            codes: row["readiness"]["codes"].to_string(),
            recovery_point_ms: recovery_point_ms(loss),
            group_point_ms: loss["group_age_seconds"].as_f64().map(|age| asked_ms - (age * 1_000.0).ceil() as i64),
        }
    }
}

impl Readiness {
    /// Of a route, or of a dry run.
    pub fn of(json: &Value) -> Self {
        match json["readiness"]["state"].as_str() {
            Some("ready") => Self::Ready,
            Some("not-ready") => Self::NotReady,
            _ => Self::Unknown,
        }
    }
}

pub fn recovery_point_ms(json: &Value) -> Option<i64> {
    let time: Timestamp = json["recovery_point"].as_str()?.parse().expect("a recovery point is a time");
    Some(time.as_millisecond())
}

pub fn now_ms() -> i64 {
    Timestamp::now().as_millisecond()
}
