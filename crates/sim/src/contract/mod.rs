//! Contract tests for the ports, which both the fakes and the real adapters must pass.
//!
//! Each suite takes a function that opens a store by name. If a name is opened again after all
//! earlier handles are gone, the store must have everything that was acknowledged before. Other
//! names are independent. A suite panics if the contract is broken.

mod blobs;
mod log;
mod runtime;

pub use blobs::blobs;
pub use log::log;
pub use runtime::{Programs, any_runtime, runtime};
