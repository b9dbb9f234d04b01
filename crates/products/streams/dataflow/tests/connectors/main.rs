//! The connectors against real files, programs and servers.

#![allow(clippy::unwrap_used)]

mod certificates;
mod csv_sink;
mod decode;
mod file_sink;
mod file_source;
mod http;
mod logrotate;
mod mqtt;
mod pacer;
mod postgres;
mod program;
mod s3;
mod servers;
mod support;
mod tls;
