//! Chooses the host of an instance. Only the home does that, so a request never goes round in a circle.

use identity::PublicKey;
use protocol::{
    Job, printable,
    service::{Deployment, InstanceId, InstancePath, Part, Status, message::Offer},
};
use std::collections::BTreeMap;

/// A host that has not answered for this long gets nothing new.
pub(super) const ANSWER_MS: u64 = 2_000;
/// Hosts whose reasons a user sees.
const SHOWN_REASONS: usize = 8;

/// What the leader knows about a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostView {
    pub owner: PublicKey,
    pub is_home: bool,
    /// The time since its last report, or since this node began to lead.
    pub silent_ms: u64,
    pub rtt_ms: u64,
    /// Its owner is barred for a lie, or the node is cordoned.
    pub is_excluded: bool,
    /// None before its first report.
    pub offer: Option<Offer>,
    pub instances: BTreeMap<InstanceId, Status>,
}

impl HostView {
    pub(super) fn reserve(&mut self, part: &Part) {
        if let Some(offer) = self.offer.as_mut().filter(|_| part.arch.is_some()) {
            offer.free_bytes = offer.free_bytes.saturating_sub(part.limits.memory_bytes);
        }
    }
}

/// The best host, or why none fits.
pub(super) fn choose(
    deployment: &Deployment,
    path: &InstancePath,
    hosts: &BTreeMap<PublicKey, HostView>,
) -> Result<PublicKey, String> {
    let part = &deployment.parts[&path.part()];
    let host_of = |path: &InstancePath| deployment.instances.get(path)?.host.map(|(node, _)| node);
    let parent = path.parent().and_then(|parent| host_of(&parent));
    let is_replica = |other: &&InstancePath| *other != path && other.part() == path.part();
    let replicas: Vec<_> =
        deployment.instances.keys().filter(is_replica).filter_map(host_of).collect();
    let rank = |(node, host, offer): &(&PublicKey, &HostView, &Offer)| {
        let of_owner = replicas
            .iter()
            .filter(|it| hosts.get(it).is_some_and(|it| it.owner == host.owner))
            .count();
        let on_node = replicas.iter().filter(|it| it == node).count();
        // In quarters of its memory, so that small differences do not outweigh the distance.
        let load = 4
            - (offer.free_bytes.min(offer.memory_bytes) / offer.memory_bytes.div_ceil(4).max(1))
                .min(3);
        let must_unpack =
            part.arch.is_some() && !offer.unpacked.contains(&deployment.order.payload.program);
        (parent != Some(**node), of_owner, on_node, must_unpack, load, !host.is_home, host.rtt_ms)
    };
    let checked =
        hosts.iter().map(|(node, host)| (node, host, check(deployment, part, node, host)));
    let fitting = checked.clone().filter_map(|(node, host, offer)| Some((node, host, offer.ok()?)));
    fitting.min_by_key(rank).map(|(node, ..)| *node).ok_or_else(|| {
        let reason = |(node, _, offer): (&PublicKey, _, Result<_, String>)| {
            Some(format!("{} {}", node.short(), offer.err()?))
        };
        let reasons: Vec<_> = checked.filter_map(reason).take(SHOWN_REASONS).collect();
        format!("no node can run it: {}", reasons.join("; "))
    })
}

/// The offer of a host that can run a part, or why it cannot.
pub(super) fn check<'a>(
    deployment: &Deployment,
    part: &Part,
    node: &PublicKey,
    host: &'a HostView,
) -> Result<&'a Offer, String> {
    let unless = |holds: bool, reason: &str| if holds { Ok(()) } else { Err(reason.to_string()) };
    let quoted = |reason: &String| Err(printable(reason, 300));
    let needs = &deployment.order.payload.terms.needs;
    let is_named = needs.owners.contains(&host.owner) || needs.nodes.contains(node);
    unless(needs.nodes.is_empty() || needs.nodes.contains(node), "is not among --node")?;
    unless(needs.owners.is_empty() || needs.owners.contains(&host.owner), "is not of --owner")?;
    let may_know = is_named || host.owner == Job::submitter(&deployment.order);
    unless(may_know || part.secrets.is_empty(), "gets secrets only if --owner or --node names it")?;
    unless(!host.is_excluded, "is cordoned, or its owner is barred")?;
    let offer =
        host.offer.as_ref().filter(|_| host.silent_ms < ANSWER_MS).ok_or("does not answer")?;
    offer.refuses.as_ref().map_or(Ok(()), quoted)?;
    if let Some((name, value)) =
        needs.labels.iter().find(|(name, value)| offer.labels.get(*name) != Some(value))
    {
        return Err(format!("lacks the label {name}={value}"));
    }
    if let Some(arch) = &part.arch {
        offer.refuses_boxes.as_ref().map_or(Ok(()), quoted)?;
        unless(
            *arch == offer.arch,
            &format!("has the processor {}, and the box is for {arch}", printable(&offer.arch, 32)),
        )?;
        unless(part.limits.memory_bytes <= offer.free_bytes, "has too little free memory")?;
    }
    deployment.refusals.get(node).map_or(Ok(offer), |(_, reason)| Err(format!("failed: {reason}")))
}
