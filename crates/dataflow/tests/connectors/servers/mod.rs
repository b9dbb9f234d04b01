//! The servers that tests start.

pub(crate) mod http;
pub(crate) mod mosquitto;
pub(crate) mod postgres;
pub(crate) mod s3;
