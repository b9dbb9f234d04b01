//! Provides what a rerun needs besides the user's files: scripts of notebooks, states and models.

use crate::{
    context::{Context, block_on},
    local_node::connect,
};
use client::{
    exit::Exit,
    failure::Failure,
    job::{fetch, script::notebook, segments},
    machine,
    model::saved_inputs::{manifest_of, saved_files},
    verify::{Checked, RerunInputs},
};
use model_format::MAX_FILE_BYTES;
use objects::Codec;
use protocol::TaskTable;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

pub(crate) use client::model::saved_inputs::saved_in;

const FILES_AT_ONCE: usize = 256;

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
    if manifest_of(table).is_none() {
        return Ok(());
    }
    fs::create_dir(&dir).map_err(failed)?;
    for files in saved_files(table).chunks(FILES_AT_ONCE) {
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

/// Completes `inputs` for the run in `results`. The returned directories must outlive the rerun.
pub(crate) fn prepare(
    checked: &Checked,
    results: &Path,
    inputs: &mut RerunInputs,
    context: &Context<'_>,
) -> Result<[Option<TempDir>; 3], Failure> {
    let scripts = notebook::scripts_below(&inputs.inputs)?;
    inputs.inputs.extend(scripts.iter().map(|dir| dir.path().to_path_buf()));
    let has_states = checked.tables().iter().any(|table| table.has_checkpoints());
    let state_dir = has_states.then(temp_dir).transpose()?;
    inputs.state_dir = state_dir.as_ref().map(|dir| dir.path().into());
    inputs.spill_dir = spill_dir(checked);
    let saved = saved_in(results);
    inputs.inputs.extend(saved.is_dir().then_some(saved));
    let states = segments::dir_in(results);
    inputs.inputs.extend((inputs.sample.is_some() && states.is_dir()).then_some(states));
    Ok([scripts, state_dir, complete(checked, inputs, context)?])
}

/// `None` for a model, whose weights are loaded before its wall time begins.
fn spill_dir(checked: &Checked) -> Option<PathBuf> {
    checked.tables().into_iter().all(|table| manifest_of(table).is_none()).then(large_temp_dir)
}

/// The usual temporary directory may be in memory.
fn large_temp_dir() -> PathBuf {
    machine::cache_dir().unwrap_or_else(std::env::temp_dir)
}

/// A directory with room for a model or a state.
pub(crate) fn temp_dir() -> Result<TempDir, Failure> {
    let cache = large_temp_dir();
    let dir = fs::create_dir_all(&cache).and_then(|()| TempDir::with_prefix_in("rerun-", &cache));
    dir.map_err(|error| Failure::file(&cache, &error))
}

/// Adds the files of a model's job that `inputs` lacks, as temporary copies from the user's node.
/// If that fails, the rerun lists the missing files.
fn complete(
    checked: &Checked,
    inputs: &mut RerunInputs,
    context: &Context<'_>,
) -> Result<Option<TempDir>, Failure> {
    let tables = checked.tables().into_iter().filter(|table| manifest_of(table).is_some());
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
    let dir = temp_dir()?;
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
