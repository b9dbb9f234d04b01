//! Downloads models from the Hugging Face Hub.
//!
//! [`download()`] lists a repository, chooses the files that the model needs, and brings them into
//! the cache that the hub's own clients use. Before it fetches large weights, the caller checks
//! their headers.

mod cache;
mod download;
mod error;
mod remote;
mod selection;
mod settings;
mod source;

pub use download::{Download, Progress, download};
pub use error::Error;
pub use selection::{Importer, Requirements};
pub use settings::Settings;
pub use source::Source;
