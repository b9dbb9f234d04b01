//! The connectors against real files, programs and servers.

#![allow(clippy::unwrap_used)]

mod decode;
mod file_sink;
mod file_source;
mod postgres;
mod servers;
mod support;
