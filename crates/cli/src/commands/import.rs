//! `polity import`: puts the content of a CAR file into a node's store.

use crate::{
    content::{
        bar::{Bar, rate},
        left_out, maintenance,
    },
    context::Context,
    local_node::connect,
};
use api::{MaintenanceTask, PinMode};
use client::{
    content::{blocks::Take, send},
    exit::Exit,
    failure::Failure,
    text,
};
use objects::{Cid, LeftOut, car};
use serde::Serialize;
use std::{
    io::Read,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Bytes that are read at a time.
const STEP_BYTES: usize = 1 << 20;

const AFTER: &str = "\
The command reads CAR files of version 1 and 2, and checks all content against
its CID. Your node keeps the content until 'polity unpin', and fetches what the
file lacks from other nodes.

Examples:
  polity import data.car
  ssh there polity export bafy… -o - | polity import -";

/// `polity import`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// The file; - is stdin
    #[arg(value_name = "FILE|-")]
    file: PathBuf,
    /// Let the node delete the content later, when it needs space
    #[arg(long)]
    no_pin: bool,
}

#[derive(Serialize)]
struct ImportReport {
    roots: Vec<Cid>,
    blocks: u64,
    bytes: u64,
    new_blocks: u64,
    new_bytes: u64,
    pinned: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let source = CarSource::open(&args.file)?;
    let node = Arc::new(connect::node(&context.data()?)?);
    let bar = Arc::new(Bar::new(context.out, source.bytes));
    let read_bar = bar.clone();
    let produce = move |take: &Take<'_>| source.read(&read_bar, take);
    let ((roots, others), sent) = send::send_missing(node.clone(), produce).await?;
    let time = bar.close();
    if !args.no_pin {
        for root in &roots {
            let (mode, from) = (PinMode::Recursive, Vec::new());
            let pin = MaintenanceTask::Pin { root: *root, mode, name: None, from };
            maintenance::run_quietly(&*node, pin).await?;
        }
    }
    if roots.is_empty() && others.count == 0 {
        context
            .out
            .print_message("the file names no root, so the node may delete its content later");
    }
    let report = ImportReport {
        pinned: !args.no_pin && !roots.is_empty(),
        roots,
        blocks: sent.blocks,
        bytes: sent.bytes,
        new_blocks: sent.new_blocks,
        new_bytes: sent.new_bytes,
    };
    context.out.print_message(format!(
        "{}; {} new, {}",
        rate(sent.bytes, time),
        text::plural(sent.new_blocks as usize, "block"),
        text::format_size(sent.new_bytes)
    ));
    context.out.data(&report, || {
        report.roots.iter().map(|root| format!("{root}\n")).collect::<String>()
    })?;
    Ok(left_out::report(&others, context.out))
}

/// The CAR file, or stdin.
struct CarSource {
    stream: Box<dyn Read + Send>,
    path: PathBuf,
    bytes: Option<u64>,
}

impl CarSource {
    fn open(path: &Path) -> Result<Self, Failure> {
        if path == Path::new("-") {
            let stream = Box::new(std::io::stdin());
            return Ok(Self { stream, path: "stdin".into(), bytes: None });
        }
        let failed = |error: std::io::Error| Failure::file(path, &error);
        let file = client::job::content::open_file(path).map_err(failed)?;
        let bytes = Some(file.metadata().map_err(failed)?.len());
        Ok(Self { stream: Box::new(file) as Box<dyn Read + Send>, path: path.into(), bytes })
    }

    /// Passes every block to `take`, and returns the roots and what was left out.
    fn read(mut self, bar: &Bar, take: &Take<'_>) -> Result<(Vec<Cid>, LeftOut), Failure> {
        let path = self.path.clone();
        let wrong = |error: objects::Error| {
            Failure::new(Exit::Unverified, format!("{}: {error}", text::path(&path)))
                .next("the node has kept the part before the error; get the file again")
        };
        let mut reader = car::Reader::new();
        let mut roots = Vec::new();
        let mut buffer = vec![0; STEP_BYTES];
        loop {
            let read = match self.stream.read(&mut buffer) {
                Ok(0) => break,
                Ok(read) => read,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(Failure::file(&self.path, &error)),
            };
            reader.push(&buffer[..read]);
            bar.add(read as u64);
            while let Some(part) = reader.next_part().map_err(wrong)? {
                match part {
                    car::Part::Roots(found) => roots = found,
                    car::Part::Block(block) => take(block)?,
                }
            }
        }
        let left_out = reader.left_out().clone();
        reader.finish().map_err(wrong)?;
        Ok((roots, left_out))
    }
}
