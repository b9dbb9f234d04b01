//! The devices that commands can name: nodes with their labels, and edge devices.

use super::COMMAND_GRACE_MS;
use crate::{Ledger, Quota, Refusal, handle::order::check_issued, trie::Expires};
use identity::{Digest, PublicKey, Signed};
use protocol::{
    Time,
    fleet::{DeviceInfo, EdgeVoucher, Labels, NodeLabels},
};
use serde::{Deserialize, Serialize};

static NO_LABELS: Labels = Labels::new();

/// The memory of an edge device without the texts of its labels.
const EDGE_BYTES: u64 = 1_000;
/// The memory of a label without its text.
const LABEL_BYTES: usize = 100;

fn memory_bytes(labels: &Labels) -> u64 {
    labels.iter().map(|(name, value)| (LABEL_BYTES + name.len() + value.len()) as u64).sum()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EdgeRecord {
    owner: PublicKey,
    voucher: Signed<EdgeVoucher>,
    /// A removed device stays until no earlier voucher can be replayed, and no receipt needs it.
    kept_until: Time,
}

impl Expires for EdgeRecord {
    fn expires(&self) -> Time {
        self.kept_until
    }
}

impl Expires for NodeLabels {
    fn expires(&self) -> Time {
        Time(u64::MAX)
    }
}

impl Ledger {
    /// The last statement of a node about its labels.
    pub fn node_labels(&self, node: &PublicKey) -> Option<&NodeLabels> {
        self.fleet.labels.get(&Digest(node.0))
    }

    /// The last statement of an owner about an edge device, which may be its removal.
    pub fn edge_voucher(&self, device: &PublicKey) -> Option<&Signed<EdgeVoucher>> {
        self.fleet.edges.get(&Digest(device.0)).map(|record| &record.voucher)
    }

    pub fn device(&self, device: &PublicKey) -> Option<DeviceInfo> {
        let (owner, labels) = self.owner_and_labels(device)?;
        let voucher = self.edge_voucher(device).filter(|_| !self.was_node(device));
        let via = voucher.and_then(|voucher| voucher.payload.node);
        Some(DeviceInfo { device: *device, owner, labels: labels.clone(), via, online: None })
    }

    /// All nodes, then all edge devices.
    pub fn devices(&self) -> impl Iterator<Item = DeviceInfo> {
        let edges = self.fleet.edges.iter().map(|(_, record)| &record.voucher.payload.device);
        let edges = edges.filter(|device| !self.was_node(device));
        self.roster.nodes().map(|(node, _)| node).chain(edges).filter_map(|key| self.device(key))
    }

    pub(super) fn owner_and_labels(&self, device: &PublicKey) -> Option<(PublicKey, &Labels)> {
        // A node has consented to its owner, so a voucher for the same key does not count.
        if self.was_node(device) {
            let labels = self.node_labels(device).map_or(&NO_LABELS, |signed| &signed.labels);
            return Some((self.roster.node(device)?.owner, labels));
        }
        let EdgeRecord { owner, voucher, .. } = self.fleet.edges.get(&Digest(device.0))?;
        let is_present = voucher.payload.node.is_some() && !self.roster.is_expelled(owner);
        is_present.then_some((*owner, &voucher.payload.labels))
    }

    fn was_node(&self, key: &PublicKey) -> bool {
        self.owner_ever(key).is_ok()
    }

    pub(super) fn set_labels(
        &mut self,
        signed: &Signed<NodeLabels>,
        time: Time,
    ) -> Result<(), Refusal> {
        let owner = self.owner_of(&signed.by)?;
        let last = self.node_labels(&signed.by).map_or(0, |last| last.number);
        if signed.payload.number != last + 1 {
            return Err(Refusal::Outdated);
        }
        let stored = self.node_labels(&signed.by).map_or(0, |last| memory_bytes(&last.labels));
        let added = memory_bytes(&signed.payload.labels).saturating_sub(stored);
        let account = self.account_of_node(&signed.by, &owner);
        self.charge(account, &[(Quota::DeviceBytes, added)], time)?;
        self.fleet.labels.insert(Digest(signed.by.0), signed.payload.clone());
        Ok(())
    }

    pub(super) fn set_edge(
        &mut self,
        voucher: &Signed<EdgeVoucher>,
        time: Time,
    ) -> Result<(), Refusal> {
        let EdgeVoucher { device, node, issued, .. } = voucher.payload;
        let owner = self.owner_signing_with(&voucher.by)?;
        check_issued(self, issued, time)?;
        let expires = issued.after_ms(EdgeVoucher::LIFETIME_MS);
        if expires < time {
            return Err(Refusal::Expired { expires, time });
        }
        if self.was_node(&device) {
            return Err(Refusal::Admitted(device));
        }
        if let Some(node) = node
            && self.represented_owner(&node)? != owner
        {
            return Err(Refusal::NotTheOwner { by: owner, node });
        }
        match self.fleet.edges.get(&Digest(device.0)) {
            Some(last) if last.owner != owner => {
                return Err(Refusal::NotTheOwner { by: owner, node: device });
            }
            Some(last) if last.voucher.payload.issued >= issued => return Err(Refusal::Outdated),
            None if node.is_none() => return Err(Refusal::NotADevice(device)),
            _ => {}
        }
        let size = |it: &Signed<EdgeVoucher>| EDGE_BYTES + memory_bytes(&it.payload.labels);
        let added = size(voucher).saturating_sub(self.edge_voucher(&device).map_or(0, size));
        self.charge(self.account(&owner), &[(Quota::DeviceBytes, added)], time)?;
        let kept_until = match node {
            Some(_) => Time(u64::MAX),
            // With one owner, `issued` can be far ahead of the block.
            None => {
                time.max(issued).after_ms(self.params.job_lifetime_ms).after_ms(COMMAND_GRACE_MS)
            }
        };
        let record = EdgeRecord { owner, voucher: voucher.clone(), kept_until };
        self.fleet.edges.insert(Digest(device.0), record);
        Ok(())
    }
}
