//! Models: [`registry`] finds them in the catalog, and [`program`] has the programs that run them.

pub mod program;
pub mod registry;
pub mod saved_inputs;

pub use registry::Model;
