//! `polity service import` and `polity service export`

use super::{Node, get, pack};
use crate::{
    context::Context, lookup::service_lookup, options::local_path, terminal::out::Out,
    verifying::trusted_networks::load_pins,
};
use api::Code;
use client::{
    exit::Exit,
    failure::Failure,
    opinions::{self, CheckedOpinion},
    service::{self, Packed, celaut},
    text, text_file, whole_file,
};
use identity::canonical;
use objects::{Block, Codec};
use protocol::service::{InstancePath, Service};
use serde_json::json;
use snapshot::{RestoreOptions, Snapshot, Unlock};
use std::{
    collections::BTreeMap,
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
};

const DESCRIPTION_BYTES: u64 = 8 << 20;

const AFTER_EXPORT: &str = "\
The file extension selects the format: .celaut.bee is a CEL-AUT package,
and .json and .cbor are the description, which names its content by CID.
'polity export CID' writes the service with all its content. Opinions need
.json or .cbor, unless the service came as a CEL-AUT package.

Examples:
  polity service export bafy… -o shop.celaut.bee
  polity service export shop --opinions -o shop.json
  polity service export shop --state 0/db.0 -o data";

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct ImportArgs {
    /// A file that ends in .celaut.bee, .json or .cbor
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Also give it this name in the catalog
    #[arg(long, value_name = "NAME[@VERSION]")]
    name: Option<String>,
    /// The network that the opinions in FILE.opinions must come from: its genesis file or its hash
    #[arg(long, value_name = "FILE|HASH")]
    genesis: Option<String>,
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
    /// Also write the members' signed opinions about it to PATH.opinions, which 'import' checks
    #[arg(long, conflicts_with = "state")]
    opinions: bool,
}

pub(super) struct ImportedFile {
    pub(super) packed: Packed,
    /// The ids of a package's blocks.
    blocks: Vec<String>,
    opinions: Vec<CheckedOpinion>,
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
    ImportArgs { file, name, genesis }: ImportArgs,
    node: &Node,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    let out = context.out;
    let ImportedFile { packed, blocks, opinions } =
        read(&file, genesis.as_deref(), node, context).await?;
    pack::keep(node, packed.cid, name).await.map_err(|failure| match failure.code {
        Some(Code::ObjectUnavailable) => failure.next(
            "unless a connected node has the content, get it from the sender as a CAR file, and \
             first run: polity import FILE.car",
        ),
        _ => failure,
    })?;
    pack::print_notes(&packed, out);
    packed
        .service
        .imported
        .iter()
        .for_each(|it| out.print_message(format!("Its id in CEL-AUT is {}", it.id)));
    let report = json!({
        "cid": packed.cid, "service": packed.service, "blocks": blocks, "opinions": opinions,
    });
    out.data(&report, || packed.cid.to_string())?;
    Ok(Exit::Success)
}

/// Stores the service in a file, and checks and shows the opinions beside it.
pub(super) async fn read(
    file: &Path,
    genesis: Option<&str>,
    node: &Node,
    context: &Context<'_>,
) -> Result<ImportedFile, Failure> {
    let wrong = |reason: String| {
        Failure::usage(format!("{} is not a service: {}", text::path(file), text::escape(&reason)))
    };
    let bytes = match format_of(file)? {
        ServiceFormat::Package => None,
        ServiceFormat::Cbor => Some(
            whole_file::read_bounded(file, DESCRIPTION_BYTES)
                .map_err(|error| Failure::file(file, &error))?,
        ),
        ServiceFormat::Json => {
            let service: Service = serde_json::from_str(&text_file::read(file, DESCRIPTION_BYTES)?)
                .map_err(|error| wrong(error.to_string()))?;
            Some(canonical::encode(&service))
        }
    };
    let (packed, blocks) = match bytes {
        None => celaut::import(node.clone(), file).await?,
        Some(bytes) => {
            let service = Service::decode(&bytes).map_err(|error| wrong(error.to_string()))?;
            let cid = service::store_block(node.clone(), Block::of(Codec::DagCbor, bytes)).await?;
            (Packed { cid, service, notes: Vec::new() }, Vec::new())
        }
    };
    let dir = opinions::dir_beside(file);
    if genesis.is_some() && !dir.is_dir() {
        return Err(Failure::usage(format!("there is no directory {}", text::path(&dir)))
            .next("put the sender's opinions there, or leave out --genesis"));
    }
    let opinions = match dir.is_dir() {
        true => {
            let mut pins = load_pins(genesis, context)?;
            // Packages usually come from another network.
            pins.refuse_others = genesis.is_some();
            opinions::check(&dir, packed.cid, &pins)?
        }
        false => Vec::new(),
    };
    print_opinions(&opinions, context.out);
    Ok(ImportedFile { packed, blocks, opinions })
}

fn print_opinions(opinions: &[CheckedOpinion], out: Out) {
    if !opinions.is_empty() {
        out.print_message("It comes with these opinions. Others may be missing or newer.");
    }
    for CheckedOpinion { opinion, name, is_pinned, caveats, .. } in opinions {
        let status = if *is_pinned { "signed" } else { "UNCONFIRMED" };
        let time = text::format_time(opinion.time);
        let author = format!("{} …{}", text::escape(name), opinion.by.short());
        out.print_message(format!("  {status}: {} of 3, {time}, by {author}", opinion.grade));
        caveats.iter().for_each(|caveat| out.print_message(format!("    {caveat}")));
    }
    if opinions.iter().any(|opinion| !opinion.is_pinned) {
        out.print_advice(
            "Anybody can make up a network and its owners. Ask a member for its hash, and run: \
             polity service import FILE --genesis HASH",
        );
    }
}

pub(super) async fn export(
    ExportArgs { service, output, state, opinions }: ExportArgs,
    node: &Node,
    out: Out,
) -> Result<Exit, Failure> {
    let opinions_dir = opinions.then(|| opinions::dir_beside(&output));
    let mut targets = [&output].into_iter().chain(&opinions_dir);
    if let Some(taken) = targets.find(|path| path.symlink_metadata().is_ok()) {
        return Err(Failure::usage(format!("{} exists", text::path(taken)))
            .next("name another place with -o"));
    }
    let mut report = json!({ "path": output.to_string_lossy() });
    match state {
        Some(instance) => export_state(&service, instance, &output, node, out).await?,
        None => {
            let format = format_of(&output)?;
            let (cid, service, _) = service_lookup::find(node, &service).await?;
            let mut proofs = BTreeMap::new();
            if opinions {
                check_keeps_cid(&service, format)?;
                proofs = opinions::prove_all(&**node, cid).await?;
            }
            export_file(&service, format, &output, node).await?;
            if let Some(dir) = &opinions_dir {
                opinions::write(dir, &proofs)?;
                let count = text::plural(proofs.len(), "opinion");
                out.print_message(format!("Wrote {count} to {}.", text::path(dir)));
                report["opinions"] = json!(proofs.len());
            }
            if !matches!(format, ServiceFormat::Package) {
                out.print_advice(format!(
                    "Another network also needs its content: polity export {cid} -o FILE.car"
                ));
            }
        }
    }
    out.data(&report, || text::path(&output))?;
    Ok(Exit::Success)
}

/// Opinions are about a CID, and a package holds only what CEL-AUT's format can express.
fn check_keeps_cid(service: &Service, format: ServiceFormat) -> Result<(), Failure> {
    let is_as_imported = service.imported.is_some() && service.run_args().is_empty();
    if is_as_imported || !matches!(format, ServiceFormat::Package) {
        return Ok(());
    }
    Err(Failure::usage(
        "as a CEL-AUT package, this service gets another CID than its opinions name",
    )
    .next("export it as .json, and its content with: polity export CID"))
}

async fn export_file(
    service: &Service,
    format: ServiceFormat,
    path: &Path,
    node: &Node,
) -> Result<(), Failure> {
    let failed = |error| Failure::file(path, &error);
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o666);
    let mut file = tempfile::Builder::new()
        .permissions(mode)
        .tempfile_in(disk::parent_dir(path))
        .map_err(failed)?;
    let mut write = |bytes: &[u8]| file.write_all(bytes).map_err(failed);
    match format {
        ServiceFormat::Package => celaut::export(&**node, service, write).await?,
        ServiceFormat::Json => write(format!("{:#}\n", json!(service)).as_bytes())?,
        ServiceFormat::Cbor => write(&canonical::encode(service))?,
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
