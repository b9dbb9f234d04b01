//! A worker that accepts replicas and never answers.

use node_core::worker::FaultInjection;

pub(super) struct Silent;

impl FaultInjection for Silent {
    fn answers(&self) -> bool {
        false
    }
}
