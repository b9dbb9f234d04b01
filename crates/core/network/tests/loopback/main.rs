//! Tests with real networks on the loopback interface and free ports.

#![allow(clippy::unwrap_used)]

mod gate;
mod gossip;
mod lifecycle;
mod membership;
mod mesh;
mod relays;
mod settings;
mod streams;
mod support;
mod windows;
