//! The results of tasks: outcomes, signed statements about them, and agreements.

pub(crate) mod agreement;
pub(crate) mod home_signature;
pub(crate) mod outcome;
pub(crate) mod proven_leaf;
pub(crate) mod statement;
