//! The servers that tests start.

pub(crate) mod mosquitto;
pub(crate) mod postgres;
