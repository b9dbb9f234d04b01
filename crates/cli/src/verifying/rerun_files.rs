//! Provides the inputs of a model's job that the user has no files for, so that it can run again.

use crate::{
    context::{Context, block_on},
    local_node::connect,
};
use client::{
    exit::Exit,
    failure::Failure,
    job::{fetch, layout::OWN_DIR},
    machine,
    verify::{Checked, RerunInputs},
};
use model_format::{ITEMS_DIR, MANIFEST_FILE, MAX_FILE_BYTES, MODEL_DIR, OPTIONS_FILE};
use objects::Codec;
use protocol::TaskTable;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

const FILES_AT_ONCE: usize = 256;

/// Where a directory of results has the options, the typed prompts and the model's manifest.
pub(crate) fn saved_in(results: &Path) -> PathBuf {
    results.join(OWN_DIR).join("inputs")
}

/// Does nothing unless the table is that of a model's job.
pub(crate) async fn save(
    node: &impl fetch::BlockSource,
    table: &TaskTable,
    results: &Path,
) -> Result<(), Failure> {
    let dir = saved_in(results);
    let failed = |error| Failure::file(&dir, &error);
    // Whoever gets the results must not find the prompts of an earlier run in them.
    if dir.exists() {
        fs::remove_dir_all(&dir).map_err(failed)?;
    }
    if !runs_model(table) {
        return Ok(());
    }
    fs::create_dir(&dir).map_err(failed)?;
    let files: Vec<_> =
        table.inputs().filter_map(|it| Some((saved_name(&it.name)?, it.cid))).collect();
    for files in files.chunks(FILES_AT_ONCE) {
        let single_blocks =
            files.iter().map(|(_, cid)| *cid).filter(|cid| cid.codec() == Codec::Raw);
        let blocks = fetch::together(node, single_blocks.collect()).await;
        for (name, cid) in files {
            match blocks.get(cid) {
                Some(content) => fs::write(dir.join(name), content).map_err(failed)?,
                None => fetch::to_file(node, *cid, MAX_FILE_BYTES, &dir.join(name)).await?,
            }
        }
    }
    Ok(())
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

fn runs_model(table: &TaskTable) -> bool {
    let has = |name: &str| table.common().inputs.iter().any(|input| input.name == name);
    has(OPTIONS_FILE) && has(&format!("{MODEL_DIR}/{MANIFEST_FILE}"))
}

/// Adds the files of a model's job that `inputs` lacks, as temporary copies from the user's node.
/// If that fails, the rerun lists the missing files.
pub(crate) fn complete(
    checked: &Checked,
    inputs: &mut RerunInputs,
    context: &Context<'_>,
) -> Result<Option<TempDir>, Failure> {
    let tables = checked.tables().into_iter().filter(|table| runs_model(table));
    // The node would tell its peers the CIDs of private inputs.
    let public = |table: &TaskTable| {
        table.private().map_or_else(|| table.roots(), |terms| &table.roots() & &terms.public)
    };
    let needed: BTreeSet<_> = tables.flat_map(public).collect();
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
