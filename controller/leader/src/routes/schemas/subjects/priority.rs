//! Lets routine requests to registries give way to those that somebody waits for.

use kafka_registry::Registries;

/// Runs `work`, whose requests are in the background until `awaited` ends.
pub async fn in_background_until<T>(
    registries: &Registries,
    awaited: impl Future<Output = ()>,
    work: impl Future<Output = T>,
) -> T {
    tokio::pin!(work);
    registries.set_background(true);
    let finished = tokio::select! {
        biased;
        () = awaited => None,
        result = &mut work => Some(result),
    };
    registries.set_background(false);
    match finished {
        Some(result) => result,
        None => work.await,
    }
}
