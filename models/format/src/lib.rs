//! The files that the command line and the model programs exchange.
//!
//! A task finds the model in [`MODEL_DIR`], its [`Options`] in [`OPTIONS_FILE`], and its items at
//! any depth below [`ITEMS_DIR`]. For the item `NAME` it writes `/out/NAME.json`, an [`Answer`].
//! An answer depends on the model, the options and that item's bytes, never on other items.
//! If an item fails, the task prints `NAME: cause` to stderr, answers the others, and exits with 1.

mod llama;
mod manifest;
mod onnx;
mod task;

pub use llama::*;
pub use manifest::{Architecture, FORMAT, Manifest, ModelFile, PREFIX_FORMAT, Precision, Purpose};
pub use onnx::*;
pub use task::{Answer, Delta, Finish, Label, Message, Options, PromptForm};

/// Paths below `/in`.
pub const MODEL_DIR: &str = "model";
pub const OPTIONS_FILE: &str = "options.json";
pub const ITEMS_DIR: &str = "items";

/// Files of a model's directory.
pub const MANIFEST_FILE: &str = "model.json";
pub const TOKENIZER_FILE: &str = "tokenizer.json";

/// The maximum size of all files of a model.
pub const MAX_MODEL_BYTES: u64 = 6 << 30;
/// The maximum size of one file, which is that of any input of a task.
pub const MAX_FILE_BYTES: u64 = 1 << 30;

/// Optional fields are left out, so that files without them keep their CIDs.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
