//! `polity export`: writes content from a node's store to a CAR file.

use crate::{
    content::{
        bar::{Bar, rate},
        left_out,
    },
    context::Context,
    local_node::connect,
    options::local_path,
};
use client::{
    content::{
        content_path::FoundContent,
        list::unreadable,
        prefetch::{PREFETCH_BLOCKS, Prefetcher},
    },
    exit::Exit,
    failure::Failure,
    names::ContentName,
    text,
};
use objects::{DagLimits, DagWalker, LinkCid, car};
use serde::Serialize;
use std::{
    fs::{self, File},
    io::{BufWriter, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

/// The maximum number of blocks of one export.
const BLOCKS: u64 = 1 << 32;
/// The maximum number of links between the root and the deepest block.
const DEPTH: u32 = 1 << 16;

const AFTER: &str = "\
A CAR file (version 1) is an archive of all content below a CID. 'polity import'
and programs for IPFS can read it.

Examples:
  polity export bafy… -o data.car
  polity export bafy…/data -o - | ssh there polity import -";

/// `polity export`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A CID or a name, or a path below it: CID/data/a.csv
    #[arg(value_name = "CID[/PATH]")]
    place: ContentName,
    /// A new file to write to; - is stdout
    #[arg(short, long, value_name = "FILE|-", value_parser = local_path::parser())]
    output: PathBuf,
}

#[derive(Serialize)]
struct ExportReport {
    root: LinkCid,
    blocks: u64,
    bytes: u64,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let located = args.place.locate(&*node).await?;
    let mut prefetcher = Prefetcher::new(node);
    let FoundContent { link: root, content } = located.place.resolve(&mut prefetcher).await?;
    let mut sink = CarSink::open(&args.output)?;
    let bar = Bar::new(context.out, None);
    let limits = DagLimits { blocks: BLOCKS, bytes: u64::MAX, depth: DEPTH };
    let mut walker = DagWalker::new(content.cid, limits).with_root_link(&root);
    sink.write(&car::header_of_links(vec![root.clone()]))?;
    // A block that is in its own CID is never written.
    let mut is_inline = root.inline().is_some();
    while let Some(wanted) = walker.wanted() {
        let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
        let block = prefetcher.next(wanted, &upcoming).await?;
        if let Some(link) = walker.wanted_link().filter(|_| !std::mem::take(&mut is_inline)) {
            sink.write(&car::section_head_of_link(link, block.len()))?;
            sink.write(&block)?;
        }
        walker.give(wanted, &block).map_err(unreadable)?;
        bar.add(block.len() as u64);
    }
    let is_file = sink.finish(&args.output)?;
    let time = bar.close();
    let report = ExportReport { root, blocks: walker.blocks(), bytes: walker.bytes() };
    let blocks = text::plural(report.blocks as usize, "block");
    context.out.print_message(format!("{blocks}, {}", rate(report.bytes, time)));
    if is_file {
        context.out.data(&report, || report.root.to_string())?;
    }
    Ok(left_out::report(walker.left_out(), context.out))
}

/// The output: a file that gets its final name when it is complete, or stdout.
enum CarSink {
    File { file: BufWriter<File>, part: PathBuf },
    Stdout(std::io::Stdout),
}

impl CarSink {
    fn open(path: &Path) -> Result<Self, Failure> {
        if path == Path::new("-") {
            return Ok(Self::Stdout(std::io::stdout()));
        }
        if fs::symlink_metadata(path).is_ok() {
            return Err(Failure::usage(format!("{} already exists", text::path(path)))
                .next("name another file with -o"));
        }
        let mut name = path.file_name().unwrap_or_default().to_os_string();
        name.push(".part");
        let part = path.with_file_name(name);
        let file = File::create(&part).map_err(|error| Failure::file(&part, &error))?;
        Ok(Self::File { file: BufWriter::with_capacity(1 << 20, file), part })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        match self {
            Self::File { file, part } => {
                file.write_all(bytes).map_err(|error| Failure::file(part, &error))
            }
            Self::Stdout(stdout) => {
                stdout.write_all(bytes).map_err(|error| Failure::file(Path::new("stdout"), &error))
            }
        }
    }

    /// Completes the output. Returns whether it is a file.
    fn finish(self, path: &Path) -> Result<bool, Failure> {
        let Self::File { mut file, part } = self else { return Ok(false) };
        file.flush().map_err(|error| Failure::file(&part, &error))?;
        fs::rename(&part, path).map_err(|error| Failure::file(path, &error))?;
        Ok(true)
    }
}
