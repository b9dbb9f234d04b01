//! `polity put`: puts local files into a node's store.

use crate::{
    content::{
        bar::{Bar, rate},
        maintenance,
    },
    context::Context,
    local_node::connect,
};
use api::{MaintenanceTask, PinMode};
use client::{
    content::{
        blocks::{self, ContentRoot, Take},
        send,
        tree::{Tree, TreeOptions},
    },
    exit::Exit,
    failure::Failure,
    text,
    thread_pool::ThreadPool,
};
use objects::{Block, Cid, DirectoryBuilder, Entry, file_name};
use protocol::Durability;
use serde::Serialize;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

const AFTER: &str = "\
The CID is a name derived from the content, as in IPFS (UnixFS in the
profile unixfs-v1-2025): the same files have the same CID everywhere. The node
receives only what it does not have yet, so you can repeat the command after an
interruption. It keeps the content until 'polity unpin'. It stores names and
links too. With --preserve it also stores permissions and times, which 'polity
get' restores. They change the CID.

Examples:
  polity put data/                     a directory with everything below it
  polity put results.csv --wrap        keeps the name of the file
  tar c src | polity put -             the data on stdin
  polity put data/ --durability 4+2    on six nodes; survives losing two
  polity put data/ --only-hash         only prints the CID";

/// `polity put`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A file or directory; - is stdin
    #[arg(value_name = "PATH|-")]
    path: PathBuf,
    /// Put the file into a directory, so that it keeps its name
    #[arg(short, long)]
    wrap: bool,
    /// Store permissions and times, too
    #[arg(long)]
    preserve: bool,
    /// Leave out files and directories whose names begin with a dot, as 'ipfs add -r' does
    #[arg(long)]
    no_hidden: bool,
    /// A name that only 'polity storage pins' shows. 'polity name set' gives one that all commands
    /// accept
    #[arg(long = "pin-name", alias = "name", value_name = "NAME", conflicts_with = "no_pin")]
    name: Option<String>,
    /// Also store it on other nodes: 4+2 makes 6 pieces, any 4 of which are enough; x3 makes three
    /// copies
    #[arg(long, value_name = "K+M|xN", conflicts_with = "no_pin")]
    durability: Option<Durability>,
    /// Let the node delete the content later, when it needs space
    #[arg(long)]
    no_pin: bool,
    /// Only print the CID, without storing anything or using a node
    #[arg(long, conflicts_with_all = ["no_pin", "name", "durability"])]
    only_hash: bool,
}

#[derive(Serialize)]
struct PutReport {
    root: Cid,
    bytes: u64,
    dag_bytes: u64,
    blocks: Option<u64>,
    new_blocks: Option<u64>,
    new_bytes: Option<u64>,
    pinned: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let source = PutSource::open(&args)?;
    let bar = Arc::new(Bar::new(context.out, source.bytes()));
    if args.only_hash {
        let read_bar = bar.clone();
        let hash = move || {
            source.split(&|block| {
                read_bar.add(block.bytes.len() as u64);
                Ok(())
            })
        };
        let named = tokio::task::spawn_blocking(hash).await.map_err(Failure::internal)??;
        let ContentRoot { cid, bytes, dag_bytes } = named;
        let (blocks, new_blocks, new_bytes) = (None, None, None);
        let pinned = false;
        let report =
            PutReport { root: cid, bytes, dag_bytes, blocks, new_blocks, new_bytes, pinned };
        context.out.data(&report, || cid.to_string())?;
        return Ok(Exit::Success);
    }
    let data = context.data()?;
    let node = Arc::new(connect::node(&data)?);
    let read_bar = bar.clone();
    let produce = move |take: &Take<'_>| {
        source.split(&|block| {
            read_bar.add(block.bytes.len() as u64);
            take(block)
        })
    };
    let (named, sent) = send::send_missing(node.clone(), produce).await?;
    let ContentRoot { cid, bytes, dag_bytes } = named;
    if let Some(name) = args.name.as_deref().map(text::shell_quote) {
        context.out.print_message(context.advice(&format!(
            "Only the pin gets that name. To get the content by it, run: polity name set {} {cid}",
            text::escape(&name)
        )));
    }
    if !args.no_pin {
        let pin = MaintenanceTask::Pin {
            root: cid,
            mode: PinMode::Recursive,
            name: args.name,
            from: Vec::new(),
        };
        maintenance::run_quietly(&*node, pin).await?;
    }
    let report = PutReport {
        root: cid,
        bytes,
        dag_bytes,
        blocks: Some(sent.blocks),
        new_blocks: Some(sent.new_blocks),
        new_bytes: Some(sent.new_bytes),
        pinned: !args.no_pin,
    };
    let time = bar.close();
    context.out.print_message(format!(
        "{}; {} new, {}",
        rate(bytes, time),
        text::plural(sent.new_blocks as usize, "block"),
        text::format_size(sent.new_bytes)
    ));
    if let Some(durability) = args.durability {
        let spread =
            maintenance::run_quietly(&*node, MaintenanceTask::Protect { root: cid, durability })
                .await?;
        context.out.print_message(maintenance::report_text(&spread));
        maintenance::durability_shortfall(&spread, durability, cid)
            .iter()
            .for_each(|line| context.out.print_advice(line));
    }
    context.out.data(&report, || cid.to_string())?;
    Ok(Exit::Success)
}

/// The content to put: a tree of files, or stdin.
enum PutSource {
    Tree { tree: Tree, wrap: Option<String> },
    Stdin,
}

impl PutSource {
    fn open(args: &Args) -> Result<Self, Failure> {
        if args.path == Path::new("-") {
            if args.wrap || args.preserve {
                let option = if args.wrap { "--wrap" } else { "--preserve" };
                return Err(Failure::usage(format!("{option} needs a file, not stdin")));
            }
            return Ok(Self::Stdin);
        }
        let options = TreeOptions { hidden: !args.no_hidden, attributes: args.preserve };
        let tree = Tree::list_with(&args.path, options)?;
        let wrap = args.wrap.then(|| own_name(&args.path)).transpose()?;
        Ok(Self::Tree { tree, wrap })
    }

    fn bytes(&self) -> Option<u64> {
        match self {
            Self::Tree { tree, .. } => Some(tree.bytes),
            Self::Stdin => None,
        }
    }

    /// Splits the content into blocks.
    fn split(&self, take: &Take<'_>) -> Result<ContentRoot, Failure> {
        match self {
            Self::Stdin => blocks::split_stream(std::io::stdin().lock(), take),
            Self::Tree { tree, wrap: None } => {
                blocks::split_tree(tree, &ThreadPool::of_this_machine(), take)
            }
            Self::Tree { tree, wrap: Some(name) } => {
                let named = blocks::split_tree(tree, &ThreadPool::of_this_machine(), take)?;
                wrap_in_directory(named, name, take)
            }
        }
    }
}

fn wrap_in_directory(
    named: ContentRoot,
    name: &str,
    take: &Take<'_>,
) -> Result<ContentRoot, Failure> {
    let mut directory = DirectoryBuilder::new();
    let wrong = |error: objects::Error| Failure::usage(error.to_string());
    let entry = Entry { name: name.into(), cid: named.cid, size_bytes: named.dag_bytes };
    directory.push(entry).map_err(wrong)?;
    let mut block: Option<Block> = None;
    let keep = |made: Block| {
        block = Some(made);
        Ok::<(), objects::Error>(())
    };
    let root = directory.finish(keep).map_err(wrong)?;
    block.into_iter().try_for_each(take)?;
    Ok(ContentRoot { cid: root.cid, dag_bytes: root.dag_size_bytes, ..named })
}

/// The name of a path. If it ends in `..` or similar, the name of the directory that it leads to.
fn own_name(path: &Path) -> Result<String, Failure> {
    let full = path.canonicalize().map_err(|error| Failure::file(path, &error))?;
    let found = path.file_name().or_else(|| full.file_name()).unwrap_or_default();
    let name = file_name(found.as_encoded_bytes())
        .map_err(|error| Failure::usage(format!("{}: {error}", text::path(path))))?;
    Ok(name.to_string())
}
