//! Grants access to real files, devices and programs through the public interface of the crate.
#![allow(clippy::unwrap_used)]

mod devices;
mod programs;
mod reading;
mod rules;
mod support;
mod writing;
