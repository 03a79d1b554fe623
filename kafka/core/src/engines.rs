//! Chooses how a route copies records: one by one, or in whole batches. Pure.

use std::time::Duration;

use common::config::{ClusterConfig, Engine};
use common::route_options::EngineChoice;

use crate::error::{Error, ErrorKind};
use crate::properties;

/// Client properties that the engine `batches` ignores, each group with a note on what applies instead.
const NOT_FOR_BATCHES: [(&[&str], &str); 3] = [
    (
        &["compression.gzip.level", "compression.level", "compression.lz4.level", "compression.zstd.level"],
        "whole batches are compressed at the default level of their codec",
    ),
    (
        &["batch.num.messages", "batch.size", "linger.ms", "queue.buffering.max.ms"],
        "whole batches are sent at once, in the size that their producers chose; fetch.min.bytes and fetch.max.wait.ms of the \
         source gather more at a time",
    ),
    (
        &[
            "check.crcs",
            "fetch.error.backoff.ms",
            "metadata.max.age.ms",
            "request.timeout.ms",
            "retry.backoff.max.ms",
            "retry.backoff.ms",
            "socket.timeout.ms",
            "topic.metadata.refresh.interval.ms",
        ],
        "whole batches have fixed checks and times; reconnect.backoff.ms and socket.connection.setup.timeout.ms apply to them",
    ),
];

/// The engine that the user has requested.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Wanted {
    /// Whole batches, if that is possible.
    #[default]
    Auto,
    Only(Engine),
}

impl From<EngineChoice> for Wanted {
    fn from(engine: EngineChoice) -> Self {
        match engine {
            EngineChoice::Auto => Self::Auto,
            EngineChoice::Records => Self::Only(Engine::Records),
            EngineChoice::Batches => Self::Only(Engine::Batches),
        }
    }
}

/// The engine of a route, and the reason to show to the user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EngineDecision {
    pub engine: Engine,
    pub reason: String,
}

/// The route needs whole batches, but they cannot be copied.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EngineConflict {
    #[error("whole batches cannot be copied: {reason}")]
    BatchesRequested { reason: String },
    #[error("{flag} needs whole batches, which cannot be copied: {reason}")]
    FlagNeedsBatches { flag: String, reason: String },
}

/// Chooses the engine for a route of a fleet or for a mirror. `batches_flag` is a flag of the route that needs whole
/// batches. `obstacles` are the reasons why whole batches cannot be copied.
pub fn choose(
    wanted: Wanted,
    batches_flag: Option<&str>,
    obstacles: &[String],
) -> Result<EngineDecision, EngineConflict> {
    let reason = match wanted {
        Wanted::Only(Engine::Records) if batches_flag.is_some() => {
            "--engine records was given; leave it out".to_owned()
        }
        Wanted::Only(Engine::Records) => "it was chosen".to_owned(),
        _ if obstacles.is_empty() => {
            return Ok(EngineDecision { engine: Engine::Batches, reason: "both clusters support it".to_owned() });
        }
        Wanted::Only(Engine::Batches) => return Err(EngineConflict::BatchesRequested { reason: obstacles.join("; ") }),
        Wanted::Auto => obstacles.join("; "),
    };
    match batches_flag {
        Some(flag) => Err(EngineConflict::FlagNeedsBatches { flag: flag.to_owned(), reason }),
        None => Ok(EngineDecision { engine: Engine::Records, reason }),
    }
}

/// Refuses the engine `records` for a cluster with Kerberos. librdkafka would need Cyrus SASL and `kinit` for it.
pub fn check_records(cluster: &ClusterConfig) -> Result<(), Error> {
    if !properties::uses_kerberos(&cluster.properties) {
        return Ok(());
    }
    let text = "the engine records does not support Kerberos (sasl.mechanism=GSSAPI): use --engine batches";
    Err(Error::new(ErrorKind::Config, format_args!("cluster {}: {text}", cluster.name)))
}

/// What these clusters need whole batches for, as the `batches_flag` of `choose`.
pub fn needs_batches(clusters: [&ClusterConfig; 2]) -> Option<&'static str> {
    clusters.iter().any(|cluster| properties::uses_kerberos(&cluster.properties)).then_some("sasl.mechanism=GSSAPI")
}

/// Turns the result of `ClusterAdmin::check_batches` into an obstacle that starts with `cluster`.
///
/// # Errors
/// If the check has failed, so that it is unknown whether the cluster supports whole batches.
pub fn cluster_obstacle(cluster: &str, check: Result<(), Error>) -> Result<Option<String>, Error> {
    match check {
        Ok(()) => Ok(None),
        Err(error) if error.kind == ErrorKind::Unsupported => Ok(Some(format!("{cluster}: {error}"))),
        Err(error) => Err(error),
    }
}

/// Returns the greatest record age at which a target with this `producer.id.expiration.ms` certainly still has the
/// producer's state. Brokers count the expiry from the timestamp of the producer's last record.
pub fn producer_state_retention(producer_expiry: Option<Duration>) -> Duration {
    /// The expiry of a target that does not report it. Kafka's default is a day, but operators lower it to save memory.
    const ASSUMED_EXPIRY: Duration = Duration::from_secs(600);
    /// The margin allows for the time in transit and for clock skew.
    const MARGIN_MIN: Duration = Duration::from_secs(30);
    const MARGIN_MAX: Duration = Duration::from_mins(30);
    let expiry = producer_expiry.unwrap_or(ASSUMED_EXPIRY);
    expiry.saturating_sub((expiry / 2).clamp(MARGIN_MIN, MARGIN_MAX))
}

/// Returns notes on the properties that are set, but that the engine `batches` ignores.
pub fn notes_on_unused(is_set: impl Fn(&str) -> bool) -> Vec<String> {
    let note = |(keys, instead): (&[&str], &str)| {
        let unused: Vec<&str> = keys.iter().copied().filter(|key| is_set(key)).collect();
        (!unused.is_empty()).then(|| format!("only --engine records copies with {}: {instead}", unused.join(", ")))
    };
    NOT_FOR_BATCHES.into_iter().filter_map(note).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_producer_expiry_is_used_with_a_margin() {
        let seconds = [Some(86_400), Some(600), Some(40), Some(1), None];
        let remembered = seconds.map(|seconds| producer_state_retention(seconds.map(Duration::from_secs)).as_secs());
        assert_eq!(remembered, [84_600, 300, 10, 0, 300]);
    }

    #[test]
    fn whole_batches_are_chosen_unless_something_is_in_the_way() {
        let obstacle = ["too old".to_owned()];
        let engine = |wanted, obstacles: &[String]| choose(wanted, None, obstacles).map(|choice| choice.engine);
        assert_eq!(engine(Wanted::Auto, &[]), Ok(Engine::Batches));
        assert_eq!(engine(Wanted::Auto, &obstacle), Ok(Engine::Records));
        assert_eq!(engine(Wanted::Only(Engine::Records), &[]), Ok(Engine::Records));
        assert!(
            engine(Wanted::Only(Engine::Batches), &obstacle).is_err_and(|error| error.to_string().contains("too old"))
        );
    }

    #[test]
    fn a_flag_that_needs_whole_batches_prevents_the_fallback_to_records() {
        let flag = Some("--groups");
        assert_eq!(choose(Wanted::Auto, flag, &[]).unwrap().engine, Engine::Batches);
        let conflict = choose(Wanted::Auto, flag, &["too old".to_owned()]).unwrap_err();
        assert_eq!(conflict.to_string(), "--groups needs whole batches, which cannot be copied: too old");
    }

    #[test]
    fn an_unreachable_cluster_does_not_rule_whole_batches_out() {
        let after_error = |kind| cluster_obstacle("cluster west", Err(Error::new(kind, "text")));
        assert!(after_error(ErrorKind::Unsupported).unwrap().unwrap().starts_with("cluster west: "));
        assert_eq!(after_error(ErrorKind::Unreachable).unwrap_err().kind, ErrorKind::Unreachable);
    }

    #[test]
    fn properties_without_an_effect_on_whole_batches_are_named() {
        let notes = |set: &str| notes_on_unused(|key| key == set).concat();
        assert!(notes("linger.ms").starts_with("only --engine records copies with linger.ms: "));
        assert!(notes("compression.level").ends_with("the default level of their codec"));
        assert_eq!([notes("fetch.max.bytes"), notes("compression.type")], ["", ""]);
    }

    #[test]
    fn none_is_no_codec() {
        for (key, value, is_set) in [
            ("compression.type", "zstd", true),
            ("compression.codec", "2", true),
            ("compression.type", "none", false),
            ("linger.ms", "5", false),
        ] {
            assert_eq!(properties::codec(&[(key, value)].into_iter().collect()).is_some(), is_set, "{key}={value}");
        }
    }
}
