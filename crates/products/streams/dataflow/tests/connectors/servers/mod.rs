//! The servers that tests start.

pub(crate) mod http;
pub(crate) mod mosquitto;
mod ports;
pub(crate) mod postgres;
pub(crate) mod s3;
