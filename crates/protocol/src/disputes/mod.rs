//! False results and other lies: how they are proven, and what follows from them.

pub(crate) mod contradiction;
pub(crate) mod dispute;
pub(crate) mod evidence;
pub(crate) mod sanction;
