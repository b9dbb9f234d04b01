//! Starts, stops and connects to the node on this machine.

pub(crate) mod background;
pub(crate) mod connect;
pub(crate) mod first_start;
pub(crate) mod launch;
pub(crate) mod node_user;
pub(crate) mod open_files;
