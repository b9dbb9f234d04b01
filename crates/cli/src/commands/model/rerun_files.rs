//! Provides the inputs of a model's job that the user has no files for, so that it can run again.

use crate::{
    commands::{Context, block_on},
    connect,
};
use client::{
    exit::Exit,
    failure::Failure,
    job::{content::Content, fetch, layout::OWN_DIR},
    machine,
    verify::{Checked, RerunInputs},
    whole_file,
};
use inference::Batch;
use model_format::{MANIFEST_FILE, MAX_FILE_BYTES, MODEL_DIR, OPTIONS_FILE};
use objects::Cid;
use protocol::TaskTable;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// Where a directory of results has the options and the typed prompts of its job.
pub(in crate::commands) fn saved_in(results: &Path) -> PathBuf {
    results.join(OWN_DIR).join("inputs")
}

pub(super) fn save(batch: &Batch<'_>, results: &Path) -> Result<(), Failure> {
    let dir = saved_in(results);
    let write = || {
        // Whoever gets the results must not find the prompts of an earlier run in them.
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        fs::create_dir(&dir)?;
        for item in &batch.items {
            if let Content::Bytes(prompt) = &item.content {
                whole_file::replace(&dir.join(&item.name), prompt, 0o644)?;
            }
        }
        whole_file::replace(&dir.join(OPTIONS_FILE), &batch.options_file(), 0o644)
    };
    write().map_err(|error| Failure::file(&dir, &error))
}

/// All inputs of the models' jobs in a receipt or in evidence.
fn needed(checked: &Checked) -> BTreeSet<Cid> {
    let manifest = format!("{MODEL_DIR}/{MANIFEST_FILE}");
    let has_model = |table: &&TaskTable| {
        let has = |name: &str| table.common().inputs.iter().any(|input| input.name == name);
        has(&manifest) && has(OPTIONS_FILE)
    };
    checked.tables().into_iter().filter(has_model).flat_map(TaskTable::roots).collect()
}

/// Adds the files of a model's job that `inputs` lacks, as temporary copies from the user's node.
/// If that fails, the rerun lists the missing files.
pub(in crate::commands) fn complete(
    checked: &Checked,
    inputs: &mut RerunInputs,
    context: &Context<'_>,
) -> Result<Option<TempDir>, Failure> {
    let needed = needed(checked);
    // A receipt of an unknown network must not make the node fetch anything.
    let is_wanted = !needed.is_empty() && checked.exit() == Exit::Success;
    let Some(data) = context.data().ok().filter(|data| is_wanted && data.has_node()) else {
        return Ok(None);
    };
    let missing = inputs.missing(needed)?;
    if missing.is_empty() {
        return Ok(None);
    }
    // The usual temporary directory may be in memory, and too small for a model.
    let cache = machine::cache_dir().unwrap_or_else(std::env::temp_dir);
    let dir = fs::create_dir_all(&cache).and_then(|()| TempDir::with_prefix_in("rerun-", &cache));
    let dir = dir.map_err(|error| Failure::file(&cache, &error))?;
    let copied = block_on(async {
        let node = connect::node(&data)?;
        for cid in missing {
            fetch::to_file(&node, cid, MAX_FILE_BYTES, &dir.path().join(cid.to_string())).await?;
        }
        Ok(Exit::Success)
    });
    if let Err(failure) = copied {
        context
            .out
            .print_message(format!("Your node cannot supply the inputs: {}", failure.message));
    }
    inputs.inputs.push(dir.path().into());
    Ok(Some(dir))
}
