//! Loads the configuration of a controller or a worker from a file and the environment. Environment variables have
//! priority.
//!
//! ```text
//! controller.toml ──┐
//!                   ├─> layers ──> controller | worker: every key read, checked, with its default
//! REPLISOME_…     ──┘  (wins)
//! ```
//!
//! Defines all keys and their defaults, and validates values without using the network. Each error names the key and
//! where it was set. Opens only the configuration file.
//!
//! An unknown key is an error. An unknown environment variable is ignored, because other software may use the same
//! prefix, but a note is printed if it looks like a typing error.

mod certificates;
mod controller;
mod layers;
mod listen;
mod worker;

pub use controller::ControllerFile;
pub use worker::WorkerFile;

/// Reads a text as a configuration, for fuzzing. Resolves no address and opens no file.
#[cfg(feature = "fuzz")]
pub fn fuzz(text: &str) {
    let file = Some((String::new(), text.to_owned()));
    let Ok(layers) = layers::Layers::of(file, std::iter::empty(), controller::KEYS) else { return };
    for key in controller::KEYS {
        let _ = (layers.text(key), layers.whole(key, 1, 9), layers.list(key), key.is_map.then(|| layers.map(key)));
    }
}
