//! Writes a service as a package.

use super::{
    PACKAGE_BYTES, framing,
    messages::{
        self, Api, Branch, Container, Filesystem, Init, Item, KeyValue, Link, ResourceRange, Tags,
    },
    resources_of,
};
use crate::{
    failure::Failure,
    service::{read_file, read_whole},
};
use api::{
    NodeApi,
    request::{call, list::GetBlock},
};
use identity::canonical;
use objects::{Cid, NODE_BYTES};
use prost::Message;
use protocol::service::{Image, ImageItem, ItemContent, Service, Slot, Transport, check_items};
use serde::de::DeserializeOwned;

/// Gives the bytes of the package to `take`. Those of an imported service are the ones that were
/// imported.
///
/// # Errors
/// If the service has something that a package cannot express.
pub async fn export(
    node: &impl NodeApi,
    service: &Service,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if let Some(imported) = &service.imported {
        return read_file(node, imported.package, |piece| take(&piece)).await;
    }
    if service.expectations().is_some() {
        return Err(Failure::usage("a CEL-AUT package cannot have [cost] or [expects]")
            .next("remove them from service.toml, or export it as .json"));
    }
    let has_more = !service.children.is_empty() || !service.state.is_empty();
    let program = service.as_box().filter(|it| {
        !has_more
            && it.uid == 0
            && it.run_args.is_empty()
            && it.entry.len() == 1
            && it.entry[0].starts_with('/')
    });
    let program = program.ok_or_else(|| {
        Failure::usage(
            "a CEL-AUT package needs a box that runs as root, has no children or state \
             directories, and whose entry is one absolute path",
        )
        .next("export it with all its content as: polity export CID")
    })?;
    let tags = |tag: &str| Tags { tags: vec![tag.into()] };
    let slot = |slot: &Slot| messages::Slot {
        port: slot.port.into(),
        transport: Some(tags(if slot.transport == Transport::Udp { "udp" } else { "tcp" })),
        protocols: (!slot.protocol.is_empty()).then(|| tags(&slot.protocol)).into_iter().collect(),
    };
    let arch = [("x86_64", "amd64"), ("aarch64", "arm64")]
        .into_iter()
        .find(|(ours, _)| *ours == program.arch)
        .map_or(&*program.arch, |it| it.1);
    let container = Container {
        architecture: Some(tags(&format!("linux/{arch}"))),
        filesystem: filesystem(node, program.image).await?.encode_to_vec().into(),
        init: Some(Init {
            entry_path: program.entry[0].split('/').skip(1).map(String::from).collect(),
        }),
        resources: Some(ResourceRange {
            at_start: Some(resources_of(service.least)),
            at_most: Some(resources_of(service.most)),
        }),
        config: None,
        variables: service
            .variables
            .keys()
            .map(|name| KeyValue { key: name.clone(), value: None })
            .collect(),
    };
    let foreign = messages::Service {
        prose: service.description.clone(),
        container: Some(container),
        api: Some(Api { slots: service.slots.values().map(slot).collect() }),
        networks: service.networks.iter().map(|rule| tags(&rule.to_string())).collect(),
    };
    framing::write(foreign.encode_to_vec().into()).try_for_each(|record| take(&record))
}

async fn read_value<T: DeserializeOwned>(node: &impl NodeApi, cid: Cid) -> Result<T, Failure> {
    canonical::parse(&call(node, GetBlock { cid }).await?, NODE_BYTES)
        .map_err(|error| Failure::usage(format!("its image cannot be read: {error}")))
}

async fn filesystem(node: &impl NodeApi, image: Cid) -> Result<Filesystem, Failure> {
    let Image { pages, size_bytes } = read_value(node, image).await?;
    let mut items = Vec::new();
    if size_bytes >= PACKAGE_BYTES {
        return Err(Failure::usage("a CEL-AUT package must be smaller than 2 GiB"));
    }
    for page in pages {
        items.extend(read_value::<Vec<ImageItem>>(node, page).await?);
    }
    check_items(&items)
        .map_err(|error| Failure::usage(format!("its image cannot be read: {error}")))?;
    let mut top = Filesystem::default();
    for ImageItem { path, content, mode, uid, gid, .. } in items {
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", &path));
        let (kind, item) = match content {
            ItemContent::Directory => (0o040_000, Item::Directory(Filesystem::default())),
            ItemContent::File(cid, _) => (0o100_000, Item::File(read_whole(node, cid).await?)),
            ItemContent::Link(target) => (
                0o120_000,
                Item::Link(Link { target: absolute(parent, &target), path: format!("/{path}") }),
            ),
        };
        let numbers = [
            ("device.is_block", 0),
            ("device.major", 0),
            ("device.minor", 0),
            ("gid", gid),
            ("mode", kind | mode),
            ("mtime_ns", 0),
            ("uid", uid),
        ];
        let xattrs = numbers
            .map(|(key, number)| KeyValue {
                key: key.into(),
                value: Some(number.to_string().into()),
            })
            .into();
        // The directory of an item is the last one at each depth.
        let dir = path.matches('/').fold(&mut top, |dir, _| {
            match dir.branches.last_mut().and_then(|it| it.item.as_mut()) {
                Some(Item::Directory(below)) => below,
                _ => unreachable!("the order of the items was checked"),
            }
        });
        dir.branches.push(Branch { name: name.into(), item: Some(item), xattrs });
    }
    Ok(top)
}

/// The target of a link in a directory, from the root.
fn absolute(dir: &str, target: &str) -> String {
    let mut names = Vec::new();
    for name in dir.split('/').filter(|_| !target.starts_with('/')).chain(target.split('/')) {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}
