//! The inputs of a model's job that are saved with its results, because the user has no files for
//! them.

use crate::job::layout::OWN_DIR;
use model_format::{ITEMS_DIR, MANIFEST_FILE, MODEL_DIR, OPTIONS_FILE};
use objects::Cid;
use protocol::TaskTable;
use std::path::{Path, PathBuf};

/// Where a directory of results has the options, the typed prompts and the model's manifest.
pub fn saved_in(results: &Path) -> PathBuf {
    results.join(OWN_DIR).join("inputs")
}

/// The manifest of the model that a job runs; `None` for any other job.
pub fn manifest_of(table: &TaskTable) -> Option<Cid> {
    let find = |name: &str| table.common().inputs.iter().find(|input| input.name == name);
    find(OPTIONS_FILE)?;
    Some(find(&format!("{MODEL_DIR}/{MANIFEST_FILE}"))?.cid)
}

/// The files for [`saved_in`] with their names. Only a model's job has some.
pub fn saved_files(table: &TaskTable) -> Vec<(&str, Cid)> {
    if manifest_of(table).is_none() {
        return Vec::new();
    }
    table.inputs().filter_map(|input| Some((saved_name(&input.name)?, input.cid))).collect()
}

/// `None` for the weights and the user's own files. `--prompt` names its items `prompt-N`, and
/// the server and the Python package name theirs `input-N`.
fn saved_name(input: &str) -> Option<&str> {
    if input.split_once('/') == Some((MODEL_DIR, MANIFEST_FILE)) {
        return Some(MANIFEST_FILE);
    }
    let Some((ITEMS_DIR, item)) = input.split_once('/') else {
        return (input == OPTIONS_FILE).then_some(input);
    };
    let stem = item.trim_end_matches(|letter: char| letter.is_ascii_digit());
    ["prompt", "prompt-", "input-"].contains(&stem).then_some(item)
}
