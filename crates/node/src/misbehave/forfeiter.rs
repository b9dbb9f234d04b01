//! A validator that never proposes a block, and so withholds its part of the beacon.

use node_core::chain::Proposing;
use protocol::Block;

pub(super) struct Forfeiter;

impl Proposing for Forfeiter {
    fn proposes(&self, _fair: Block) -> Option<Block> {
        None
    }
}
