//! `polity get`: writes stored content to local files.

use crate::{
    content::{
        bar::{Bar, rate},
        sources::IpfsSources,
    },
    context::Context,
    local_node::connect,
    options::local_path,
};
use api::NodeApi;
use client::{
    content::{
        content_path::FoundContent,
        list::{ContentKind, content_bytes, unreadable},
        prefetch::{PREFETCH_BLOCKS, Prefetcher},
        restore::Restore,
    },
    exit::Exit,
    failure::Failure,
    names::ContentName,
    text,
};
use objects::{FileWalker, LinkCid, Node, Resolved};
use serde::Serialize;
use std::{fs, path::PathBuf, sync::Arc};

const AFTER: &str = "\
The command checks all content against its CID. It skips files that you already
have, so you can repeat it after an interruption, and replaces files that differ
only with --force. It leaves out links that lead outside of the directory. Names
that a disk cannot store are listed, with exit code 123. Your node first fetches
what it does not have.

Examples:
  polity get bafy…                     to a file or directory named bafy…
  polity get bafy… -o data             to data, or into the directory data if it
                                       exists
  polity get bafy…/week/17.csv         one file of a directory
  polity get ana/weather/2013          by its name
  polity get bafy… -o - | tar x        to stdout
  polity get bafy… --from /ip4/192.0.2.7/tcp/4001/p2p/12D3Koo…";

/// `polity get`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A CID or a name, or a path below it: CID/data/a.csv
    #[arg(value_name = "CID[/PATH]")]
    place: ContentName,
    /// File or directory to write to; - is stdout
    #[arg(short, long, value_name = "PATH|-", value_parser = local_path::parser())]
    output: Option<PathBuf>,
    /// Replace existing files that differ
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    from: IpfsSources,
}

#[derive(Serialize)]
struct GetReport {
    cid: LinkCid,
    path: String,
    files: u64,
    bytes: u64,
    there: u64,
    left_out: u64,
    /// The number of names that were not written.
    refused: u64,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let located = args.place.locate(&*node).await?.files()?;
    let is_here = args.from.begin(&*node, &located.place.root).await?;
    let mut prefetcher = Prefetcher::new(node.clone());
    let FoundContent { link, content: found } = located.place.resolve(&mut prefetcher).await?;
    if !is_here {
        args.from.fetch_all(&*node, &link, &found, context.out).await?;
    }
    if let Some(Node::Symlink(to)) = &found.node {
        let message =
            format!("{} is a link to {}", text::escape(&located.file_name), text::escape(to));
        return Err(Failure::usage(message).next(
            "get the file to which the link points, or the directory that contains the link",
        ));
    }
    if args.output.as_deref().is_some_and(|path| path.as_os_str() == "-") {
        return to_stdout(&mut prefetcher, found, context).await;
    }
    let name = located.file_name.clone();
    let is_file = ContentKind::of(found.node.as_ref()) == ContentKind::File;
    let (path, target) = match args.output {
        // Like `cp`, a file goes into an existing directory.
        Some(dir) if dir.is_dir() && is_file => (dir.join(&name), dir.join(&name)),
        // With a trailing slash, a link to a directory means that directory.
        Some(dir) if dir.is_dir() => (dir.clone(), dir.join("")),
        Some(path) => (path.clone(), path),
        None => (PathBuf::from(&name), PathBuf::from(&name)),
    };
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(|error| Failure::file(parent, &error))?;
    }
    let bar = Bar::new(context.out, found.node.as_ref().and_then(content_bytes));
    let restore = Restore::new(&mut prefetcher, &bar, &target, args.force);
    let written = restore.run(found.cid, found.bytes).await?;
    let time = bar.close();
    let report = GetReport {
        cid: link,
        path: path.to_string_lossy().into_owned(),
        files: written.files,
        bytes: written.bytes,
        there: written.unchanged,
        left_out: written.left_out,
        refused: written.refused,
    };
    let mut line =
        format!("{}, {}", text::plural(written.files as usize, "file"), rate(written.bytes, time));
    if written.unchanged > 0 {
        line.push_str(&format!("; {} already there", text::format_number(written.unchanged)));
    }
    if written.left_out > 0 {
        line.push_str(&format!("; {} left out", text::plural(written.left_out as usize, "link")));
    }
    if written.refused > 0 {
        let names = text::plural(written.refused as usize, "name");
        line.push_str(&format!("; {names} left out"));
    }
    context.out.print_message(line);
    context.out.data(&report, || text::path(&path))?;
    Ok(if written.refused > 0 { Exit::Unverified } else { Exit::Success })
}

async fn to_stdout<N: NodeApi>(
    prefetcher: &mut Prefetcher<N>,
    found: Resolved,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let kind = ContentKind::of(found.node.as_ref());
    if kind != ContentKind::File {
        return Err(Failure::usage(format!("{} is a {}, not a file", found.cid, kind.label()))
            .next("write it to a directory with -o DIR"));
    }
    let mut walker = FileWalker::new(found.cid, u64::MAX);
    let mut root = Some(found.bytes);
    while let Some(wanted) = walker.wanted() {
        let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
        let block = match root.take() {
            Some(root) => root,
            None => prefetcher.next(wanted, &upcoming).await?,
        };
        let content = walker.give(wanted, block).map_err(unreadable)?;
        context.out.bytes(&content)?;
    }
    Ok(Exit::Success)
}
