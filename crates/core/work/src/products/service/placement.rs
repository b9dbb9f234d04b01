//! Chooses the host of an instance. Only the home does that, so a request never goes round in a
//! circle.

use identity::PublicKey;
use protocol::{
    Job, printable,
    service::{
        Component, Deployment, Features, InstanceId, InstancePath, Status, message::HostCapacity,
    },
    trust::{Grade, Judgement, Level},
};
use std::{cmp::Reverse, collections::BTreeMap};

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
    /// An outage of the home's own link explains the silence.
    pub is_excused: bool,
    pub rtt_ms: u64,
    /// Its owner is barred for a lie, or the node is cordoned or quarantined.
    pub is_excluded: bool,
    pub judgement: Judgement,
    /// None before its first report.
    pub capacity: Option<HostCapacity>,
    /// None until it has described itself. The host checks each service itself, too.
    pub features: Option<Features>,
    /// Why its last poll has failed.
    pub poll_error: Option<String>,
    pub instances: BTreeMap<InstanceId, Status>,
}

/// Of two hosts the lower one is better. The first field counts most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_suspect: bool,
    lacks_parent: bool,
    replicas_of_owner: usize,
    replicas_on_node: usize,
    must_unpack: bool,
    /// In quarters of its memory, so that small differences do not outweigh the distance.
    load: u64,
    is_of_another_owner: bool,
    trust: Reverse<Grade>,
    rtt_ms: u64,
}

impl HostView {
    pub(super) fn reserve(&mut self, component: &Component) {
        if let Some(capacity) = self.capacity.as_mut().filter(|_| component.arch.is_some()) {
            capacity.free_bytes = capacity.free_bytes.saturating_sub(component.limits.memory_bytes);
        }
    }
}

/// The best host, or why none fits.
pub(super) fn choose(
    deployment: &Deployment,
    path: &InstancePath,
    hosts: &BTreeMap<PublicKey, HostView>,
) -> Result<PublicKey, String> {
    let component = &deployment.components[&path.component()];
    let host_of = |path: &InstancePath| deployment.instances.get(path)?.host.map(|it| it.node);
    let parent = path.parent().and_then(|parent| host_of(&parent));
    let is_replica =
        |other: &&InstancePath| *other != path && other.component() == path.component();
    let replicas: Vec<_> =
        deployment.instances.keys().filter(is_replica).filter_map(host_of).collect();
    let rank = |(node, host, capacity): &(&PublicKey, &HostView, &HostCapacity)| {
        let has_same_owner =
            |other: &&PublicKey| hosts.get(other).is_some_and(|it| it.owner == host.owner);
        let quarter_bytes = capacity.memory_bytes.div_ceil(4).max(1);
        Rank {
            is_suspect: host.judgement.level == Level::Observed
                || host.judgement.trust.grade() == Grade::DISTRUSTED,
            lacks_parent: parent != Some(**node),
            replicas_of_owner: replicas.iter().filter(has_same_owner).count(),
            replicas_on_node: replicas.iter().filter(|it| it == node).count(),
            must_unpack: component.arch.is_some()
                && !capacity.unpacked.contains(&deployment.order.payload.program),
            load: 4 - (capacity.free_bytes / quarter_bytes).min(3),
            is_of_another_owner: !host.is_home,
            trust: Reverse(host.judgement.trust.grade()),
            rtt_ms: host.rtt_ms,
        }
    };
    let checked =
        hosts.iter().map(|(node, host)| (node, host, check(deployment, component, node, host)));
    let fitting =
        checked.clone().filter_map(|(node, host, capacity)| Some((node, host, capacity.ok()?)));
    fitting.min_by_key(rank).map(|(node, ..)| *node).ok_or_else(|| {
        let reason = |(node, _, capacity): (&PublicKey, _, Result<_, String>)| {
            Some(format!("{} {}", node.short(), capacity.err()?))
        };
        let reasons: Vec<_> = checked.filter_map(reason).take(SHOWN_REASONS).collect();
        format!("no node can run it: {}", reasons.join("; "))
    })
}

/// The capacity of a host that can run a component, or why it cannot.
pub(super) fn check<'a>(
    deployment: &Deployment,
    component: &Component,
    node: &PublicKey,
    host: &'a HostView,
) -> Result<&'a HostCapacity, String> {
    let unless = |holds: bool, reason: &str| if holds { Ok(()) } else { Err(reason.to_string()) };
    let quoted = |reason: &String| Err(printable(reason, 300));
    let needs = &deployment.order.payload.terms.needs;
    let is_named = needs.owners.contains(&host.owner) || needs.nodes.contains(node);
    unless(needs.nodes.is_empty() || needs.nodes.contains(node), "is not among --node")?;
    let submitter = Job::submitter(&deployment.order);
    unless(needs.excludes_owner(&submitter, &host.owner).is_none(), "is not of --owner")?;
    let may_know = is_named || host.owner == submitter;
    unless(
        may_know || component.secrets.is_empty(),
        "gets secrets only if --owner or --node names it",
    )?;
    unless(needs.gpus == 0 || host.owner == submitter, "gives GPUs only to its own owner")?;
    unless(!host.is_excluded, "is cordoned or quarantined, or its owner is barred")?;
    unless(host.judgement.ineligibility(needs).is_none(), "is not trusted enough")?;
    unless(!needs.measured_boot, "proves its boot only for jobs, not for services")?;
    let Some(capacity) = host.capacity.as_ref().filter(|_| host.silent_ms < ANSWER_MS) else {
        let detail = host.poll_error.as_ref().map(|error| format!(" ({})", printable(error, 300)));
        return Err(format!("does not answer{}", detail.unwrap_or_default()));
    };
    capacity.refuses.as_ref().map_or(Ok(()), quoted)?;
    if let Some((name, value)) =
        needs.labels.iter().find(|(name, value)| capacity.labels.get(*name) != Some(value))
    {
        return Err(format!("lacks the label {name}={value}"));
    }
    if let Some(features) = &host.features {
        // A host reads the descriptions of all components, whichever it runs.
        for expects in deployment.components.values().filter_map(|it| it.expects.as_ref()) {
            features.negotiate(expects)?;
        }
    }
    if let Some(arch) = &component.arch {
        capacity.refuses_boxes.as_ref().map_or(Ok(()), quoted)?;
        unless(
            *arch == capacity.arch,
            &format!(
                "has the processor {}, and the box is for {arch}",
                printable(&capacity.arch, 32)
            ),
        )?;
        unless(component.limits.memory_bytes <= capacity.free_bytes, "has too little free memory")?;
    }
    deployment.refusals.get(node).map_or(Ok(capacity), |it| Err(format!("failed: {}", it.reason)))
}
