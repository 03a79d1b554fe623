//! Chooses how a route copies records: one by one, or in whole batches. Pure.

use common::config::{ClientProperties, Engine};

use crate::properties;

/// Properties that users set for the reading and writing of records, and that the client for whole batches lacks.
const NOT_FOR_BATCHES: [&str; 8] = [
    "batch.num.messages",
    "batch.size",
    "client.rack",
    "linger.ms",
    "metadata.max.age.ms",
    "queue.buffering.max.ms",
    "request.timeout.ms",
    "socket.timeout.ms",
];

/// What the user asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Wanted {
    /// Whole batches, if that is possible.
    #[default]
    Auto,
    Only(Engine),
}

/// The engine, and why. `obstacles` are the reasons why whole batches cannot be copied.
///
/// # Errors
/// If the user asked for whole batches and they cannot be copied.
pub fn choose(wanted: Wanted, obstacles: &[String]) -> Result<(Engine, String), String> {
    let obstacles = obstacles.join("; ");
    match wanted {
        Wanted::Only(Engine::Records) => Ok((Engine::Records, "it was chosen".to_owned())),
        Wanted::Only(Engine::Batches) if !obstacles.is_empty() => {
            Err(format!("whole batches cannot be copied: {obstacles}"))
        }
        Wanted::Auto if !obstacles.is_empty() => Ok((Engine::Records, obstacles)),
        Wanted::Auto | Wanted::Only(Engine::Batches) => Ok((Engine::Batches, "both clusters support it".to_owned())),
    }
}

/// Why whole batches cannot be copied to a cluster with these properties.
pub fn obstacle(target: &ClientProperties) -> Option<String> {
    let codec = |key: &str| Some((key.to_owned(), properties::value(target, key).ok()??));
    let (key, codec) = ["compression.type", "compression.codec"].into_iter().find_map(codec)?;
    let is_none = ["none", "0", "uncompressed"].contains(&codec.to_lowercase().as_str());
    (!is_none).then(|| format!("{key}={codec} of the target compresses each record anew"))
}

/// A note on the properties that do not change how whole batches are read and written.
pub fn note_on_unused(properties: &ClientProperties) -> Option<String> {
    let unused: Vec<&str> = NOT_FOR_BATCHES.into_iter().filter(|key| properties.0.contains_key(*key)).collect();
    (!unused.is_empty()).then(|| format!("only routes with --engine records read and write with {}", unused.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_batches_are_chosen_unless_something_is_in_the_way() {
        let obstacle = ["too old".to_owned()];
        let engine = |wanted, obstacles: &[String]| choose(wanted, obstacles).map(|(engine, _)| engine);
        assert_eq!(engine(Wanted::Auto, &[]), Ok(Engine::Batches));
        assert_eq!(engine(Wanted::Auto, &obstacle), Ok(Engine::Records));
        assert_eq!(engine(Wanted::Only(Engine::Records), &[]), Ok(Engine::Records));
        assert!(engine(Wanted::Only(Engine::Batches), &obstacle).is_err_and(|why| why.contains("too old")));
    }

    #[test]
    fn properties_without_an_effect_on_whole_batches_are_named() {
        let note = |key| note_on_unused(&[("client.id", "a"), (key, "1")].into_iter().collect());
        assert!(note("client.rack").is_some_and(|note| note.ends_with(" with client.rack")));
        assert_eq!(note("fetch.max.bytes"), None);
    }

    #[test]
    fn a_codec_of_the_target_is_in_the_way_and_none_is_no_codec() {
        for (key, value, is_obstacle) in [
            ("compression.type", "zstd", true),
            ("compression.codec", "2", true),
            ("compression.type", "none", false),
            ("linger.ms", "5", false),
        ] {
            assert_eq!(obstacle(&[(key, value)].into_iter().collect()).is_some(), is_obstacle, "{key}={value}");
        }
    }
}
