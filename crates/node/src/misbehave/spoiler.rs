//! A validator that proposes invalid blocks.

use identity::Digest;
use node_core::chain::Proposing;
use protocol::Block;

pub(super) struct Spoiler;

impl Proposing for Spoiler {
    fn proposes(&self, mut fair: Block) -> Option<Block> {
        fair.header.state_root = Digest::of("polity spoiler", &[fair.header.state_root.as_bytes()]);
        Some(fair)
    }
}
