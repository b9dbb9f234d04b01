//! Publishes results with everything that a reviewer needs to check them (decision 98).
//!
//! A [`PublishPlan`] lists every file before any is copied, and [`write()`] copies only those.

mod attachments;
mod confirmations;
mod description;
mod destination;
mod disclosure;
mod native_notes;
mod packages;
mod plan;
mod privacy_notes;
mod readme;
mod ro_crate;
mod selection;
mod stored_outputs;
mod tro;
mod writer;

pub use confirmations::PlannedConfirmation;
pub use destination::Destination;
pub use offline::publication::WithheldReason;
pub use packages::{packages_above, private_packages};
pub use plan::{FileRole, PlannedFile, PlannedStep, PublishPlan};
pub use writer::write;

use crate::verify::CheckSum;
use std::path::PathBuf;

#[derive(Clone, Debug)]
pub struct PublishOptions {
    /// Directories of results, or files that steps made.
    pub results: Vec<PathBuf>,
    /// The directory that contains all steps. Files keep their paths below it.
    pub root: PathBuf,
    /// Other places with scripts and data.
    pub inputs: Vec<PathBuf>,
    pub attach: Vec<PathBuf>,
    /// The paper itself, and its supplements.
    pub manuscripts: Vec<PathBuf>,
    /// Each lies beside its signature.
    pub confirmations: Vec<PathBuf>,
    pub withhold: Vec<PathBuf>,
    /// Files to include although they are private or too large.
    pub disclose: Vec<PathBuf>,
    pub max_file_bytes: u64,
    pub with_interpreter: bool,
    pub title: String,
    pub authors: Vec<String>,
    pub licence: Option<String>,
    pub check_sum: CheckSum,
}

impl PublishOptions {
    /// These results with all their files, and nothing else.
    pub fn new(results: Vec<PathBuf>, root: PathBuf, check_sum: CheckSum) -> Self {
        Self {
            results,
            root,
            inputs: Vec::new(),
            attach: Vec::new(),
            manuscripts: Vec::new(),
            confirmations: Vec::new(),
            withhold: Vec::new(),
            disclose: Vec::new(),
            max_file_bytes: u64::MAX,
            with_interpreter: false,
            title: String::new(),
            authors: Vec::new(),
            licence: None,
            check_sum,
        }
    }
}
