//! Names the pins and jobs that need a damaged block.

use api::{Losses, USER_LABEL};
use client::text;

/// The advice for blocks that no other node has.
pub(crate) const WITHOUT_COPY: &str = "put the same files again (for a job, include its \
    receipt.polity), or rerun the jobs. To drop a pin, use 'polity unpin CID', and then: \
    polity storage gc";

pub(crate) fn names(losses: &Losses) -> Vec<String> {
    let pins = losses.pins.iter().map(|pin| match &pin.name {
        Some(name) => format!("pin {} ({})", pin.root, text::escape(name)),
        None if pin.label == USER_LABEL => format!("pin {}", pin.root),
        None => format!("pin {} ({})", pin.root, text::escape(&pin.label)),
    });
    pins.chain(losses.jobs.iter().map(|job| format!("job {job}"))).collect()
}
