//! `polity snapshot restore`

use super::{
    node,
    options::{KeyOptions, NodeOption, open},
    print_problems, progress_bar,
};
use crate::{content::bar::rate, context::Context, local_node::connect, options::local_path};
use api::EntryInfo;
use client::{
    content::{
        list::unreadable,
        prefetch::{PREFETCH_BLOCKS, Prefetcher},
    },
    exit::Exit,
    failure::Failure,
    text,
};
use objects::FileWalker;
use serde_json::json;
use snapshot::{Node, Problem, RestoreOptions};
use std::{
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
};

const AFTER: &str = "\
The command checks every byte. It skips files that already exist, so you can
repeat it after an interruption, and replaces files that differ only with
--force. It deletes nothing else. It lists anything that it cannot restore, and
exits with code 123. Only root can restore owners. If several machines use the
name, it means the snapshots of this one.

Examples:
  polity snapshot restore thesis                  to the directory thesis
  polity snapshot restore thesis@-1 -o old --only '*.tex'
  polity snapshot restore etc -o etc --identity key.txt
  polity snapshot restore db -o - | psql shop";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// NAME, NAME@-1 or NAME@TIME
    #[arg(value_name = "SNAPSHOT")]
    name: String,
    /// The directory to write to, or the file if only one was saved; - prints it. Default: the last
    /// part of the name, or the name of that file
    #[arg(short, long, value_name = "PATH|-", value_parser = local_path::parser())]
    output: Option<PathBuf>,
    /// Restore only what matches: '*.tex' at any depth, 'src/main' from the top
    #[arg(long, value_name = "GLOB")]
    only: Vec<String>,
    /// Replace files that differ, and reset the metadata of the others
    #[arg(long)]
    force: bool,
    /// Restore owners, set-id bits, devices and system attributes, even if somebody else took the
    /// snapshot
    #[arg(long)]
    trust: bool,
    #[command(flatten)]
    from: NodeOption,
    #[command(flatten)]
    key: KeyOptions,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let out = context.out;
    let entry = args.from.find(&node, &args.name, context).await?;
    if args.output.as_deref() == Some(Path::new("-")) && out.json {
        return Err(Failure::usage("-o - and --json both write to stdout"));
    }
    if entry.cid.is_none() {
        if !args.only.is_empty() {
            return Err(Failure::usage(format!("{} has no paths for --only", entry.reference)));
        }
        let target = args.output.unwrap_or_else(|| default_target(&entry.name));
        return join_chunks(&node, &entry, &target, args.force, context).await;
    }
    let opened = open(&node, &entry, &args.key.read()?).await?;
    let target = args
        .output
        .unwrap_or_else(|| default_target(opened.lone_file().as_ref().unwrap_or(&entry.name)));
    if target == Path::new("-") {
        snapshot::write_only_file(opened, args.only, move |bytes| out.bytes(bytes)).await?;
        return Ok(Exit::Success);
    }
    let is_own = entry.holder.unwrap_or(entry.owner) == node.status().await?.owner;
    let options = RestoreOptions {
        target: target.clone(),
        only: args.only,
        force: args.force,
        trusted: args.trust || is_own,
    };
    let (bar, progress) = progress_bar(out);
    let restored = snapshot::restore(opened, options, progress).await;
    let (time, restored) = (bar.close(), restored?);
    let differs =
        |path: &String| Problem { path: path.clone(), reason: "something else is there".into() };
    print_problems("Note", &restored.notes, out);
    print_problems("Not restored", &restored.problems, out);
    print_problems(
        "Not restored without --force",
        &restored.in_the_way.iter().map(differs).collect::<Vec<_>>(),
        out,
    );
    if !restored.in_the_way.is_empty() {
        out.print_message("To keep both, restore to another place with -o.");
    }
    let there = (restored.unchanged > 0)
        .then(|| format!("; {} already there", text::format_number(restored.unchanged)));
    let files = text::plural(restored.files as usize, "file");
    out.print_message(format!(
        "{}: {files}, {}{}",
        entry.reference,
        rate(restored.bytes, time),
        there.unwrap_or_default()
    ));
    let whole = json!({ "snapshot": entry.reference, "path": target.to_string_lossy(), "restored": restored,
        "taken_by": snapshot::taken_by(&entry) });
    out.data(&whole, || text::path(&target))?;
    Ok(if restored.problems.is_empty() && restored.in_the_way.is_empty() {
        Exit::Success
    } else {
        Exit::Unverified
    })
}

/// Another owner's name must not choose a hidden directory, such as `.ssh`.
fn default_target(name: &str) -> PathBuf {
    let last = name.rsplit('/').next().unwrap_or_default().trim_start_matches(['.', '-']);
    if last.is_empty() { "snapshot" } else { last }.into()
}

/// Writes the chunks that a program has uploaded as one file.
async fn join_chunks(
    node: &Node,
    entry: &EntryInfo,
    target: &Path,
    force: bool,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let chunks = snapshot::uploaded_chunks(node, entry).await?;
    let failed = |error| Failure::file(target, &error);
    if !force && target.symlink_metadata().is_ok() {
        return Err(Failure::usage(format!("{} exists", text::path(target)))
            .next("name another file with -o, or add --force"));
    }
    let file = (target != Path::new("-"))
        .then(|| tempfile::NamedTempFile::new_in(disk::parent_dir(target)));
    let mut file = file.transpose().map_err(failed)?;
    let mut prefetcher = Prefetcher::new(Arc::new(connect::node(&context.data()?)?));
    for mut walker in chunks.into_iter().map(|cid| FileWalker::new(cid, u64::MAX)) {
        while let Some(wanted) = walker.wanted() {
            let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
            let bytes = walker
                .give(wanted, prefetcher.next(wanted, &upcoming).await?)
                .map_err(unreadable)?;
            match &mut file {
                Some(file) => file.write_all(&bytes).map_err(failed)?,
                None => context.out.bytes(&bytes)?,
            }
        }
    }
    if let Some(file) = file {
        file.as_file().sync_all().map_err(failed)?;
        file.persist(target).map_err(|error| failed(error.error))?;
        context.out.data(
            &json!({ "snapshot": entry.reference, "path": target.to_string_lossy() }),
            || text::path(target),
        )?;
    }
    Ok(Exit::Success)
}
