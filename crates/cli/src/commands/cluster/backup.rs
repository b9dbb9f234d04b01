//! `polity cluster backup`: writes a copy of the cluster's replicated state.

use crate::{context::Context, local_node::connect, options::local_path};
use api::{BackupBytes, ClusterApi, NodeApi, backup};
use client::{exit::Exit, failure::Failure, text};
use disk::{Disk, RealDisk};
use futures::StreamExt;
use protocol::Certificate;
use serde_json::json;
use std::{
    fs::OpenOptions,
    io::{self, BufReader, Seek, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};
use tempfile::NamedTempFile;

const AFTER: &str = "\
The copy contains the jobs of your machines, with the state of their tasks, the
list of machines, and the cluster's keys of 'polity kv' with their values. It
contains no programs, inputs, results or private keys. Keep it away from your
machines, and use it with: polity cluster restore

Examples:
  polity cluster backup -o home.backup";

const NEEDS_LEDGER: &str = "This backup alone does not survive the loss of all your machines: the \
    ledger stops without this cluster's validators, so no new machine could join to restore it. \
    Add validators outside the cluster. Or, if the network has only one validator and no other \
    owner, stop that node and copy its data directory, except 'private' and 'snapshot-keys'.";

/// `polity cluster backup`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The new file to write
    #[arg(short, long = "output", alias = "out", value_name = "FILE")]
    #[arg(value_parser = local_path::parser())]
    out: PathBuf,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.data()?;
    let node = connect::node(&data)?;
    let genesis = data.genesis()?;
    let genesis =
        genesis.ok_or_else(|| Failure::usage("this directory is not part of a network"))?;
    let path = &args.out;
    let failed = |error: io::Error| Failure::file(path, &error);
    if path.try_exists().map_err(failed)? {
        return Err(Failure::usage(format!("{} already exists", text::path(path))));
    }
    let holds_ledger = holds_ledger(&node).await?;
    let mut draft = temp_file(path).map_err(failed)?;
    write(node.backup().await?, &mut draft, path).await?;
    draft.as_file().sync_all().map_err(failed)?;
    draft.rewind().map_err(failed)?;
    // Checks the file as it is on the disk, not the received bytes.
    let head = backup::check(&mut BufReader::new(draft.as_file()), genesis.network())
        .map_err(|error| Failure::new(Exit::Unverified, error.to_string()))?;
    draft.persist_noclobber(path).map_err(|error| failed(error.error))?;
    RealDisk.sync_dir(disk::parent_dir(path)).map_err(failed)?;
    let head = head.payload;
    let report = json!({
        "file": path,
        "cluster": head.cluster.to_string(),
        "index": head.index,
        "at": head.at,
        "jobs": head.jobs,
        "bytes": head.origin_bytes + head.state_bytes,
    });
    let summary = || {
        format!(
            "{}: {} up to entry {} ({}) with {}, {}",
            text::path(path),
            head.name,
            text::format_number(head.index),
            text::format_time(head.at),
            text::plural(usize::try_from(head.jobs).unwrap_or(usize::MAX), "unfinished job"),
            text::format_size(head.origin_bytes + head.state_bytes),
        )
    };
    context.out.data(&report, summary)?;
    if holds_ledger {
        context.out.print_message(text::wrap_sentences(NEEDS_LEDGER));
    }
    Ok(Exit::Success)
}

/// Whether the validators outside this cluster are too few to admit a new machine.
async fn holds_ledger(node: &impl NodeApi) -> Result<bool, Failure> {
    let members = node.cluster().await?.members;
    let mut validators = node.nodes().await?;
    validators.retain(|info| info.validator);
    let quorum = Certificate::quorum(validators.len());
    validators.retain(|info| members.iter().all(|member| member.node != info.node));
    Ok(validators.len() < quorum)
}

/// Writes the received bytes, up to the largest size that a backup can have.
async fn write(
    mut bytes: BackupBytes,
    draft: &mut NamedTempFile,
    path: &Path,
) -> Result<(), Failure> {
    let max_bytes = 2 * backup::STATE_BYTES + (backup::HEAD_BYTES + 64) as u64;
    let mut written = 0;
    while let Some(piece) = bytes.next().await {
        let piece = piece?;
        written += piece.len() as u64;
        if written > max_bytes {
            let what = "the copy that the node sent is too large";
            return Err(Failure::new(Exit::Unverified, what));
        }
        draft.write_all(&piece).map_err(|error| Failure::file(path, &error))?;
    }
    Ok(())
}

/// A temporary file beside the target that only the owner can read. It is deleted unless it is
/// persisted.
fn temp_file(path: &Path) -> io::Result<NamedTempFile> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true).mode(0o600);
    tempfile::Builder::new()
        .prefix(".draft-")
        .make_in(disk::parent_dir(path), |path| options.open(path))
}
