//! Runs WebAssembly programs through the public interface of the engine.

mod component_text;
mod components;
mod contract;
mod determinism;
mod environment;
mod exceptions;
mod file_system;
mod files;
mod host;
mod inspection;
mod kernels;
mod outcomes;
mod places;
mod rust_std;
mod script;
mod stored_files;
mod support;
