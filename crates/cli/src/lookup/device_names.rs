//! Finds nodes and edge devices by their label `name`, or by their key.

use super::id_lookup::{ItemNames, NODES, find_id};
use api::{
    NodeApi, NodeInfo,
    request::{call_if_supported, list::ListDevices},
};
use client::{failure::Failure, text};
use identity::PublicKey;
use protocol::fleet::DeviceInfo;
use std::collections::{BTreeMap, BTreeSet};

const DEVICES: ItemNames = ItemNames {
    singular: "device",
    plural: "devices",
    list_command: "polity node list, polity edge list",
};
/// Tables show this label beside the key of a device, and it can stand for the key.
pub(crate) const NAME_LABEL: &str = "name";

/// The names of the devices that have one. They are on the ledger, so offline devices keep them.
#[derive(Default)]
pub(crate) struct DeviceNames(BTreeMap<PublicKey, String>);

impl DeviceNames {
    pub(crate) async fn fetch(node: &impl NodeApi) -> Result<Self, Failure> {
        let devices = call_if_supported(node, ListDevices {}).await?;
        Ok(devices.map(|devices| Self::new(&devices)).unwrap_or_default())
    }

    pub(crate) fn new(devices: &[DeviceInfo]) -> Self {
        let name = |it: &DeviceInfo| Some((it.device, it.labels.get(NAME_LABEL)?.clone()));
        Self(devices.iter().filter_map(name).collect())
    }

    pub(crate) fn find(
        &self,
        text: &str,
        devices: impl Iterator<Item = PublicKey> + Clone,
    ) -> Result<PublicKey, Failure> {
        self.find_among(text, &DEVICES, devices)
    }

    /// Also accepts the name of an owner that has one node, which `node list` shows as NAME.
    pub(crate) fn find_node(&self, text: &str, nodes: &[NodeInfo]) -> Result<PublicKey, Failure> {
        let found = self.find_among(text, &NODES, nodes.iter().map(|info| info.node));
        let is_device = nodes.iter().any(|info| self.get(&info.node) == Some(text));
        if found.is_ok() || is_device || text.is_empty() || text.parse::<PublicKey>().is_ok() {
            return found;
        }
        let owned: Vec<_> = nodes.iter().filter(|info| info.owner_name == text).collect();
        match owned.as_slice() {
            [] => found,
            [only] => Ok(only.node),
            several => {
                let (name, count) = (text::escape(text), several.len());
                Err(Failure::usage(format!("{count} nodes have an owner called '{name}'"))
                    .next("give the key of one of them; see NODE in: polity node list"))
            }
        }
    }

    /// The one of `keys` that has this name, or that begins or ends like this.
    pub(crate) fn find_among(
        &self,
        text: &str,
        kind: &ItemNames,
        keys: impl Iterator<Item = PublicKey> + Clone,
    ) -> Result<PublicKey, Failure> {
        let by_key = find_id(text, kind, keys.clone());
        let mut found: BTreeSet<_> = keys.filter(|key| self.get(key) == Some(text)).collect();
        if found.is_empty() || text.parse::<PublicKey>().is_ok() {
            return by_key;
        }
        // A device chooses its own name, which must never stand in for a part of another's key.
        found.extend(by_key.ok());
        found.pop_first().filter(|_| found.is_empty()).ok_or_else(|| {
            Failure::usage(format!("'{}' matches several {}", text::escape(text), kind.plural))
                .next(format!("give the key instead; list them with: {}", kind.list_command))
        })
    }

    pub(crate) fn get(&self, device: &PublicKey) -> Option<&str> {
        self.0.get(device).map(String::as_str)
    }

    /// The end of the key, and the name.
    pub(crate) fn of(&self, device: &PublicKey) -> String {
        match self.get(device) {
            Some(name) => format!("{} {name}", device.short()),
            None => device.short(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::tests::world::World;
    use futures::FutureExt;

    #[test]
    fn the_name_of_an_owner_stands_for_its_only_node() {
        let world = World::new();
        let mut nodes = world.polity.nodes().now_or_never().unwrap().unwrap();
        let names = DeviceNames::default();
        nodes[0].owner_name = "Lab Z".into();
        assert_eq!(names.find_node("Lab Z", &nodes), Ok(nodes[0].node));
        nodes[1].owner_name = "Lab Z".into();
        let refusal = names.find_node("Lab Z", &nodes).unwrap_err();
        assert_eq!(refusal.message, "2 nodes have an owner called 'Lab Z'");
        nodes[1].owner_name = nodes[0].node.short();
        assert_eq!(names.find_node(&nodes[0].node.short(), &nodes), Ok(nodes[0].node));
    }

    #[test]
    fn a_name_stands_neither_for_two_devices_nor_for_the_key_of_another() {
        let keys = [1, 2, 3, 4, 5].map(|n| identity::SecretKey::from_seed([n; 32]).public());
        let names = ["a".into(), "b".into(), "b".into(), keys[0].short(), keys[0].to_string()];
        let names = DeviceNames(keys.into_iter().zip(names).collect());
        let find = |text: &str| names.find(text, keys.into_iter()).ok();
        assert_eq!([find("a"), find(&keys[0].to_string())], [Some(keys[0]); 2]);
        assert_eq!([find("b"), find(&keys[0].short())], [None; 2]);
        assert_eq!(find(&keys[1].short()), Some(keys[1]));
    }
}
