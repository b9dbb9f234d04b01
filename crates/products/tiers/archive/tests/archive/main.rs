//! Tests of the three archives, and of the bundles in them.

#![allow(clippy::unwrap_used)]

mod bucket;
mod bundles;
mod contract;
mod filecoin;
mod program;
mod support;
