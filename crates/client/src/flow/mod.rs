//! Everything between local files and a flow: reading its description, sending its code, feeding
//! its sources, and reading its streams.

mod addresses;
mod code;
mod dead_line;
mod draft;
mod feed;
mod file;
mod handle;
mod reader;
pub mod receipts;
mod records;
mod section;
mod zone;

pub use code::{
    CodeBuilder, CodeDraft, OpenProgram, READY_MADE, StageProgram, is_ready_made,
    is_same_but_for_release,
};
pub use dead_line::DeadLine;
pub use draft::{FlowDraft, PreparedFlow, StageDraft, default_output_bytes};
pub use file::{FlowFile, parse_format};
pub use handle::{FlowHandle, list_if_supported};
pub use reader::StreamReader;
