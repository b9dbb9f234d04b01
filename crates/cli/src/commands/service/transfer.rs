//! `polity service import` and `polity service export`

use super::{Node, get, pack};
use crate::{lookup::service_lookup, options::local_path, terminal::out::Out};
use client::{
    exit::Exit,
    failure::Failure,
    service::{self, Packed, celaut},
    text, text_file, whole_file,
};
use identity::canonical;
use objects::{Block, Codec};
use protocol::service::{InstancePath, Service};
use serde_json::json;
use snapshot::{RestoreOptions, Snapshot, Unlock};
use std::{
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
};

const DESCRIPTION_BYTES: u64 = 8 << 20;

const AFTER_EXPORT: &str = "\
The file extension selects the format: .celaut.bee is a CEL-AUT package,
and .json and .cbor are the description, which names its content by CID.
'polity export CID' writes the service with all its content.

Examples:
  polity service export bafy… -o shop.celaut.bee
  polity service export shop --state 0/db.0 -o data";

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct ImportArgs {
    /// A file that ends in .celaut.bee, .json or .cbor
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Also give it this name in the catalog
    #[arg(long, value_name = "NAME[@VERSION]")]
    name: Option<String>,
}

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_EXPORT)]
pub(in crate::commands) struct ExportArgs {
    /// A running service, or the CID or the name of a packed one
    #[arg(value_name = "SERVICE")]
    service: String,
    /// The file or the directory, which must not exist
    #[arg(short, long, value_name = "PATH", value_parser = local_path::parser())]
    output: PathBuf,
    /// Write the last snapshot of an instance instead
    #[arg(long, value_name = "INSTANCE", num_args = 0..=1, default_missing_value = "")]
    state: Option<String>,
}

#[derive(Clone, Copy)]
enum ServiceFormat {
    Package,
    Json,
    Cbor,
}

fn format_of(path: &Path) -> Result<ServiceFormat, Failure> {
    match path
        .extension()
        .and_then(|ending| ending.to_str())
        .map(str::to_ascii_lowercase)
        .as_deref()
    {
        Some("bee") => Ok(ServiceFormat::Package),
        Some("json") => Ok(ServiceFormat::Json),
        Some("cbor") => Ok(ServiceFormat::Cbor),
        _ => Err(Failure::usage(format!(
            "{} does not end in .celaut.bee, .json or .cbor",
            text::path(path)
        ))),
    }
}

pub(super) async fn import(
    ImportArgs { file, name }: ImportArgs,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    let wrong = |reason: String| {
        Failure::usage(format!("{} is not a service: {}", text::path(&file), text::escape(&reason)))
    };
    let bytes = match format_of(&file)? {
        ServiceFormat::Package => None,
        ServiceFormat::Cbor => Some(
            whole_file::read_bounded(&file, DESCRIPTION_BYTES)
                .map_err(|error| Failure::file(&file, &error))?,
        ),
        ServiceFormat::Json => {
            let service: Service =
                serde_json::from_str(&text_file::read(&file, DESCRIPTION_BYTES)?)
                    .map_err(|error| wrong(error.to_string()))?;
            Some(canonical::encode(&service))
        }
    };
    let (packed, blocks) = match bytes {
        None => celaut::import(node.clone(), &file).await?,
        Some(bytes) => {
            let service = Service::decode(&bytes).map_err(|error| wrong(error.to_string()))?;
            let cid = service::store_block(node.clone(), Block::of(Codec::DagCbor, bytes)).await?;
            (Packed { cid, service, notes: Vec::new() }, Vec::new())
        }
    };
    pack::keep(node, packed.cid, name).await?;
    pack::print_notes(&packed, out);
    packed
        .service
        .imported
        .iter()
        .for_each(|it| out.print_message(format!("Its id in CEL-AUT is {}", it.id)));
    out.data(&json!({ "cid": packed.cid, "service": packed.service, "blocks": blocks }), || {
        packed.cid.to_string()
    })?;
    Ok(Exit::Success)
}

pub(super) async fn export(
    ExportArgs { service, output, state }: ExportArgs,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    if output.symlink_metadata().is_ok() {
        return Err(Failure::usage(format!("{} exists", text::path(&output)))
            .next("name another place with -o"));
    }
    match state {
        Some(instance) => export_state(&service, instance, &output, node, out).await?,
        None => export_file(&service, &output, node).await?,
    }
    out.data(&json!({ "path": output.to_string_lossy() }), || text::path(&output))?;
    Ok(Exit::Success)
}

async fn export_file(name: &str, path: &Path, node: &Node) -> Result<(), Failure> {
    let format = format_of(path)?;
    let failed = |error| Failure::file(path, &error);
    let (_, service, _) = service_lookup::find(node, name).await?;
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o666);
    let mut file = tempfile::Builder::new()
        .permissions(mode)
        .tempfile_in(disk::parent_dir(path))
        .map_err(failed)?;
    let mut write = |bytes: &[u8]| file.write_all(bytes).map_err(failed);
    match format {
        ServiceFormat::Package => celaut::export(&**node, &service, write).await?,
        ServiceFormat::Json => write(format!("{:#}\n", json!(service)).as_bytes())?,
        ServiceFormat::Cbor => write(&canonical::encode(&service))?,
    }
    file.as_file().sync_all().map_err(failed)?;
    file.persist_noclobber(path).map(drop).map_err(|error| failed(error.error))
}

async fn export_state(
    name: &str,
    instance: String,
    dir: &Path,
    node: &Node,
    out: Out,
) -> Result<(), Failure> {
    let states = get(node, name).await?.states;
    let only = states.values().next().filter(|_| states.len() == 1 && instance.is_empty());
    let Some(state) = only.or(states.get(&InstancePath(instance))) else {
        let known: Vec<_> = states.keys().map(ToString::to_string).collect();
        return Err(match known.is_empty() {
            true => Failure::usage(format!("{name} has no snapshot")),
            false => Failure::usage("--state needs an instance that has a snapshot")
                .next(format!("these have one: {}", known.join(", "))),
        });
    };
    let node = node.clone() as snapshot::Node;
    let options =
        RestoreOptions { target: dir.join(""), only: Vec::new(), force: false, trusted: false };
    let restore = async {
        let snapshot = Snapshot::open(&node, state.root, &Unlock::Nothing).await?;
        snapshot::restore(snapshot, options, Arc::new(|_, _| {})).await
    };
    let restored = snapshot::while_kept(&node, state.root, restore).await?;
    out.print_message(format!("The snapshot is from {}.", state.taken));
    let problem = |it: &snapshot::Problem| {
        Failure::new(Exit::Unverified, format!("{}: {}", text::escape(&it.path), it.reason))
    };
    restored.problems.first().map_or(Ok(()), |it| Err(problem(it)))
}
