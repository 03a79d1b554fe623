//! Asks the source of a route how far each partition is copied.

use std::time::Duration;

use common::ids::RouteName;
use proto::v1;

use crate::api::base::errors::ApiError;
use crate::api::base::{Api, parse};
use crate::leader::topics::positions::{Position, Question};

/// Longer than for other questions, because a route can have many partitions. Shorter than the default timeout of commands.
const TIMEOUT: Duration = Duration::from_secs(8);

pub async fn read(api: &Api, asked: v1::ReadPositionsRequest) -> Result<v1::ReadPositionsReply, ApiError> {
    let route: RouteName = parse::name(&asked.route)?;
    let question = api.look(move |leading| Question::of(&leading.handle.state(), &route)).await?;
    let question =
        question.ok_or_else(|| ApiError::NotFound(format!("route {} does not exist or is switched", asked.route)))?;
    let access = api.probes.access();
    let answer = api.probes.ask(question.source(), TIMEOUT, move |source| question.ask(&*access, source)).await;
    Ok(match answer {
        Ok(positions) => {
            v1::ReadPositionsReply { positions: positions.into_iter().map(row).collect(), trouble: String::new() }
        }
        Err(error) => v1::ReadPositionsReply { positions: Vec::new(), trouble: error.to_string() },
    })
}

fn row(Position { partition, next, end }: Position) -> v1::SourcePosition {
    v1::SourcePosition {
        topic: partition.topic.into(),
        partition: partition.partition.0,
        next_offset: next.map(|next| next.0),
        end_offset: end.map(|end| end.0),
    }
}
