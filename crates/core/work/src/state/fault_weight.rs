//! How much each kind of fault lowers the reliability of a node. A completed task counts 1 in its
//! favour.

/// The node sent an answer twice, which also happens without its fault.
pub(crate) const REPETITION: u32 = 0;
pub(crate) const NO_RESULT: u32 = 2;
pub(crate) const LOST_REPLICA: u32 = 2;
/// The node is connected, but does not answer.
pub(crate) const SILENCE: u32 = 4;
/// The node answered for a replica that it was not assigned.
pub(crate) const FOREIGN: u32 = 4;
pub(crate) const IMPOSSIBLE_SPEED: u32 = 4;
pub(crate) const CONTRADICTION: u32 = 8;
