//! Reacts to what the consensus engine of this validator notices about the others.

use super::{Chain, ChainError, Submit, catch_up, double_votes::Accuser};
use consensus::Event;
use identity::SecretKey;
use protocol::port::{Clock, Streams};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Handles all events until the engine ends.
///
/// # Errors
/// A [`ChainError`] that stops the node.
pub async fn handle_engine_events(
    chain: Chain,
    streams: Arc<dyn Streams>,
    key: SecretKey,
    clock: Arc<dyn Clock>,
    submit: Submit,
    mut events: mpsc::Receiver<Event>,
) -> Result<(), ChainError> {
    let mut accuser = Accuser::new(chain.clone(), key, clock, submit);
    while let Some(event) = events.recv().await {
        match event {
            Event::Evidence(pair) => accuser.accuse(pair).await,
            Event::LaterEpoch(peer) => {
                catch_up(&chain, streams.as_ref(), peer).await?;
            }
            Event::Blocked(peer) => {
                tracing::warn!(
                    %peer,
                    "a validator violated the protocol; this node ignores its messages"
                );
            }
        }
    }
    Ok(())
}
