//! The owners and nodes of a network: how they join, their keys, and their hardware.

pub(crate) mod admission;
pub(crate) mod expulsion;
pub(crate) mod owner_keys;
pub(crate) mod profile;
pub(crate) mod roster;
pub(crate) mod temporary;
