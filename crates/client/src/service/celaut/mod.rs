//! CEL-AUT packages, `.celaut.bee`. Their schema changes often and their id is a hash of their
//! bytes, so an imported package is kept as it was, and exported from that.

mod export;
mod framing;
mod messages;

pub use export::export;

use super::{
    Packed,
    platform::processor,
    tree::{Tree, plain_item},
};
use crate::{
    content::{
        blocks::{Take, split_stream},
        send::send_missing,
    },
    failure::Failure,
    text, whole_file,
};
use api::{
    NodeApi,
    request::{call, list::GetBlock},
};
use data_encoding::HEXLOWER;
use identity::canonical;
use messages::{Branch, Filesystem, Item, KeyValue};
use objects::{Block, Cid, Codec, FileWalker};
use prost::Message;
use protocol::service::{
    BoxProgram, ImageItem, Imported, ItemContent, Program, Resources, Service, Slot, Transport,
};
use std::{collections::BTreeMap, path::Path, sync::Arc};

/// Protobuf limits a message to 2 GiB.
const PACKAGE_BYTES: u64 = 2 << 30;
/// A node converts a package in memory, beside its other work.
const STORED_PACKAGE_BYTES: u64 = 512 << 20;
/// The default of `cpu_period`.
const PERIOD_US: u64 = 100_000;

/// Stores a package as a service. Also returns the ids of its blocks, in the order in which they
/// end.
///
/// # Errors
/// If it is damaged, or has a schema that this does not know.
pub async fn import(
    node: Arc<impl NodeApi>,
    path: &Path,
) -> Result<(Packed, Vec<String>), Failure> {
    let path = path.to_path_buf();
    let produce = move |take: &Take<'_>| {
        let wrong = |reason: String| {
            Failure::usage(format!("{} is not a CEL-AUT package: {reason}", text::path(&path)))
        };
        let bytes = whole_file::read_bounded(&path, PACKAGE_BYTES)
            .map_err(|error| Failure::file(&path, &error))?;
        unpack(bytes, take, &wrong)
    };
    Ok(send_missing(node, produce).await?.0)
}

/// As [`import`], for a package that the network stores as a file.
///
/// # Errors
/// Also if the file is out of reach or too large.
pub async fn import_stored(node: Arc<dyn NodeApi>, package: Cid) -> Result<Packed, Failure> {
    let wrong = move |reason: String| {
        Failure::usage(format!("{package} is not a service or a usable CEL-AUT package: {reason}"))
            .next("use 'polity service pack PATH', or 'polity service import FILE' for a large package")
    };
    let mut walker = FileWalker::new(package, STORED_PACKAGE_BYTES);
    let mut bytes = Vec::new();
    while let Some(cid) = walker.wanted() {
        let piece = walker.give(cid, call(&*node, GetBlock { cid }).await?);
        let piece = piece.map_err(|error| wrong(error.to_string()))?;
        if bytes.is_empty() && !framing::can_begin_with(&piece, STORED_PACKAGE_BYTES) {
            return Err(wrong("it has another format".into()));
        }
        bytes.extend_from_slice(&piece);
    }
    let ((packed, _), _) = send_missing(node, move |take| unpack(bytes, take, &wrong)).await?;
    Ok(packed)
}

/// Gives the blocks of a package and of its service to `take`.
fn unpack(
    bytes: Vec<u8>,
    take: &Take<'_>,
    wrong: &dyn Fn(String) -> Failure,
) -> Result<(Packed, Vec<String>), Failure> {
    let package = split_stream(&bytes[..], take)?.cid;
    let framing::Package { service, id, blocks } = framing::read(&bytes).map_err(wrong)?;
    drop(bytes);
    let mut foreign =
        messages::Service::decode(service).map_err(|error| wrong(error.to_string()))?;
    let container = foreign.container.take().ok_or_else(|| wrong("it has no container".into()))?;
    let mut tree = Tree::new(take);
    add_branches(
        &mut tree,
        "",
        Filesystem::decode(container.filesystem.clone())
            .map_err(|error| wrong(error.to_string()))?,
    )?;
    let (image, mut notes) = tree.finish()?;
    let config_path =
        container.config.as_ref().map(|it| it.path.join("/")).filter(|it| !it.is_empty());
    let imported = Imported {
        package,
        id: HEXLOWER.encode(&id),
        config_path: format!("/{}", config_path.as_deref().unwrap_or("__config__")),
    };
    let service =
        Service { imported: Some(imported), ..convert(foreign, container, image, &mut notes) };
    service.check().map_err(|error| wrong(error.to_string()))?;
    let block = Block::of(Codec::DagCbor, canonical::encode(&service));
    let packed = Packed { cid: block.cid, service, notes };
    take(block).map(|()| (packed, blocks.iter().map(|id| HEXLOWER.encode(id)).collect()))
}

fn add_branches(tree: &mut Tree<'_>, dir: &str, filesystem: Filesystem) -> Result<(), Failure> {
    for Branch { name, item, xattrs } in filesystem.branches {
        if name.contains('/') || matches!(&*name, "" | "." | "..") {
            return Err(Failure::usage(format!(
                "the package has a file named '{}'",
                text::escape(&name)
            )));
        }
        let path = format!("{dir}/{name}");
        let number = |key: &str| {
            str::from_utf8(xattrs.iter().find(|it| it.key == key)?.value.as_ref()?)
                .ok()?
                .parse::<u32>()
                .ok()
        };
        // The bits of a mode that tell pipes, devices and sockets.
        if number("mode").is_some_and(|mode| [0o01, 0o02, 0o06, 0o14].contains(&(mode >> 12))) {
            tree.note("are left out, because they are devices, pipes or sockets", &path);
            continue;
        }
        let (content, below) = match item {
            Some(Item::File(bytes)) => (tree.store(&path, &bytes[..])?, None),
            Some(Item::Link(link)) => (ItemContent::Link(link.target), None),
            Some(Item::Directory(below)) => (ItemContent::Directory, Some(below)),
            None => (tree.store(&path, &[][..])?, None),
        };
        // Packages without modes expect that they can execute every file.
        let plain = plain_item(content, true);
        let mode = number("mode").unwrap_or(plain.mode);
        let uid = number("uid").unwrap_or(0);
        let gid = number("gid").unwrap_or(0);
        tree.insert(&path, ImageItem { mode, uid, gid, ..plain })?;
        below.map_or(Ok(()), |below| add_branches(tree, &path, below))?;
    }
    Ok(())
}

fn convert(
    foreign: messages::Service,
    container: messages::Container,
    image: Cid,
    notes: &mut Vec<String>,
) -> Service {
    let arch = container
        .architecture
        .iter()
        .flat_map(|it| &it.tags)
        .next()
        .map_or("", |tag| tag.rsplit('/').next().unwrap_or(tag));
    let entry = container
        .init
        .map(|init| format!("/{}", init.entry_path.join("/").trim_start_matches('/')));
    let program = BoxProgram::new(image, processor(arch).into(), entry.into_iter().collect());
    let mut service = Service { description: foreign.prose, ..Service::of(Program::Box(program)) };
    service.variables =
        container.variables.into_iter().map(|it| (it.key, Some(String::new()))).collect();
    (service.least, service.most) = least_and_most(container.resources.unwrap_or_default());
    for slot in foreign.api.into_iter().flat_map(|api| api.slots) {
        let is_udp = slot.transport.is_some_and(|it| it.tags.iter().any(|tag| tag == "udp"));
        let protocol = slot
            .protocols
            .into_iter()
            .next_back()
            .and_then(|it| it.tags.into_iter().next())
            .unwrap_or_default();
        let (transport, prefix) =
            if is_udp { (Transport::Udp, "udp") } else { (Transport::Tcp, "tcp") };
        let port = u16::try_from(slot.port).unwrap_or(0);
        service.slots.insert(
            format!("{prefix}-{port}"),
            Slot { port, transport, protocol, ..Slot::default() },
        );
    }
    for tag in foreign.networks.into_iter().flat_map(|network| network.tags) {
        match tag.parse() {
            Ok(rule) if !service.slots.is_empty() => drop(service.networks.insert(rule)),
            _ => notes.push(format!(
                "It wants the network {}, which it cannot get here.",
                text::escape(&tag)
            )),
        }
    }
    service
}

fn least_and_most(range: messages::ResourceRange) -> (Resources, Resources) {
    let [at_start, at_most] = [range.at_start, range.at_most].map(|given| {
        let given = given.unwrap_or_default();
        let period_us = given.cpu_period.filter(|period| *period > 0).unwrap_or(PERIOD_US);
        Resources {
            memory_bytes: given.mem_limit.unwrap_or(0),
            millicores: given.cpu_quota.unwrap_or(0).saturating_mul(1_000) / period_us,
            processes: 0,
            disk_bytes: given.disk_space.unwrap_or(0),
        }
    });
    let least = at_start.zip(Resources::USUAL_LEAST, u64::max);
    let most =
        at_most.zip(Resources::USUAL_MOST, |given, usual| if given == 0 { usual } else { given });
    (least, most.zip(least, u64::max))
}

/// The file in which an imported program finds its variables and its limits.
pub fn configuration(env: &BTreeMap<String, String>, limits: Resources) -> Vec<u8> {
    let variable = |(name, value): (&String, &String)| KeyValue {
        key: name.clone(),
        value: Some(value.clone().into()),
    };
    let config = Some(messages::Configuration { variables: env.iter().map(variable).collect() });
    messages::ConfigurationFile { config, resources: Some(resources_of(limits)) }.encode_to_vec()
}

fn resources_of(limits: Resources) -> messages::SystemResources {
    messages::SystemResources {
        cpu_period: Some(PERIOD_US),
        cpu_quota: Some(limits.millicores.saturating_mul(PERIOD_US / 1_000)),
        mem_limit: Some(limits.memory_bytes),
        disk_space: Some(limits.disk_bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::{ResourceRange, SystemResources};

    #[test]
    fn a_quota_needs_no_period_and_the_need_at_the_start_is_the_minimum() {
        let usual = (Resources::USUAL_LEAST, Resources::USUAL_MOST);
        assert_eq!(least_and_most(ResourceRange::default()), usual);
        let memory_bytes = 2 << 30;
        let (least, most) = least_and_most(ResourceRange {
            at_start: Some(SystemResources { mem_limit: Some(memory_bytes), ..Default::default() }),
            at_most: Some(SystemResources { cpu_quota: Some(400_000), ..Default::default() }),
        });
        assert_eq!(least, Resources { memory_bytes, ..usual.0 });
        assert_eq!(most, Resources { memory_bytes, millicores: 4_000, ..usual.1 });
    }
}
