//! Takes a service one step towards its desired state: starts and stops instances, moves those
//! whose host is lost, and completes or gives up an update.

use super::{HostView, placement};
use identity::PublicKey;
use protocol::{
    Job, Time, printable,
    service::{
        Deployment, FAILED_UPDATE, HostEpoch, HostRefusal, Instance, InstanceId, InstancePath,
        ParentRun, Phase, SavedState, ServiceRecord, Status, TREE_INSTANCES,
    },
};
use std::collections::BTreeMap;

/// The time after the end of a lease in which a host freezes its boxes.
const FENCING_MS: u64 = 500;
/// How long a host that has refused is left out.
const REFUSAL_MS: u64 = 30_000;
const REASON_CHARS: usize = 600;

struct Step<'a> {
    now: Time,
    service: u64,
    hosts: &'a mut BTreeMap<PublicKey, HostView>,
    states: &'a BTreeMap<InstancePath, SavedState>,
    ended: &'a mut BTreeMap<InstancePath, HostEpoch>,
    epochs: &'a mut u64,
}

/// `hosts` has every node that has an instance or could take one. Their free memory shrinks by what
/// this places on them.
pub fn advance(record: &mut ServiceRecord, hosts: &mut BTreeMap<PublicKey, HostView>, now: Time) {
    let ServiceRecord { id, wanted, current, next, failed_update, states, ended, epochs, .. } =
        record;
    let mut step = Step { now, service: *id, hosts, states, ended, epochs };
    // Two versions cannot share one state or GPU, so the old one stops first.
    let is_exclusive = |it: &Deployment| it.has_state() || it.order.payload.terms.needs.gpus > 0;
    let takes_turns = next.as_ref().is_some_and(|next| is_exclusive(next) || is_exclusive(current));
    step.run(current, if takes_turns { 0 } else { *wanted }, true);
    let Some(update) = next.as_mut().filter(|_| !takes_turns || current.instances.is_empty())
    else {
        return;
    };
    step.run(update, *wanted, false);
    let is_cut_off = step.hosts.values().any(|host| host.is_excused);
    let has_failed = |instance: &Instance| match instance.status.phase {
        Phase::Waiting | Phase::Unreachable => !is_cut_off,
        phase => phase.is_stuck(),
    };
    if let Some((path, stuck)) = update.instances.iter().find(|(_, instance)| has_failed(instance))
    {
        *failed_update = Some(format!("instance {path}: {}", stuck.status.reason));
        ended.extend(stuck.host.map(|host| (InstancePath(FAILED_UPDATE.into()), host)));
        *next = None;
    } else if update.instances.values().all(|it| it.status.phase == Phase::Running) {
        *current = next.take().expect("there is an update");
    }
}

impl Step<'_> {
    /// The state of an update counts only once the update is current.
    fn run(&mut self, deployment: &mut Deployment, wanted: u16, keeps_state: bool) {
        deployment.refusals.retain(|_, refusal| self.now.since_ms(refusal.time) < REFUSAL_MS);
        let paths: Vec<_> = deployment.instances.keys().cloned().collect();
        paths.iter().for_each(|path| self.observe(deployment, path, keeps_state));
        let count = if deployment.order.payload.expires > self.now { wanted } else { 0 };
        let wanted = wanted_instances(deployment, count);
        let Deployment { instances, components, .. } = deployment;
        instances.retain(|path, instance| {
            instance.is_stopping |= wanted.get(path) != Some(&instance.parent_run);
            let is_saved = instance.status.phase == Phase::Stopped
                && self.has_snapshot(path, &instance.status);
            let has_unsaved = keeps_state
                && components[&path.component()].has_state
                && instance.host.is_some()
                && !is_saved;
            let stays = !instance.is_stopping || has_unsaved;
            self.ended.extend(instance.host.filter(|_| !stays).map(|host| (path.clone(), host)));
            stays
        });
        for (path, parent_run) in wanted {
            let new = || Instance { parent_run, ..Instance::default() };
            if deployment.instances.entry(path.clone()).or_insert_with(new).host.is_none() {
                self.place(deployment, &path);
            }
        }
    }

    /// Whether the cluster has the last snapshot that a host has reported.
    fn has_snapshot(&self, path: &InstancePath, status: &Status) -> bool {
        status.saved.is_none_or(|saved| self.states.get(path) == Some(&saved))
    }

    /// Applies the host's report on an instance, or notices that the host is lost.
    fn observe(&mut self, deployment: &mut Deployment, path: &InstancePath, keeps_state: bool) {
        let Some(HostEpoch { node, epoch }) = deployment.instances[path].host else { return };
        let host = self.hosts.get(&node);
        if host.is_none_or(|it| it.silent_ms > deployment.settings.failover_ms() + FENCING_MS) {
            return self.take_from_lost_host(deployment, path, node);
        }
        let id =
            InstanceId { owner: Job::submitter(&deployment.order), service: self.service, epoch };
        let Some(reported) = host.and_then(|host| host.instances.get(&id)) else { return };
        let must_move = host.is_some_and(|it| it.is_excluded)
            && placement::choose(deployment, path, self.hosts).is_ok();
        let instance = deployment.instances.get_mut(path).expect("it was listed");
        instance.is_stopping |= must_move;
        let reason = printable(&reported.reason, REASON_CHARS);
        let is_declared = |child: &&String| {
            let child_path = path.child(child);
            let count = deployment
                .components
                .get(&child_path.component())
                .map_or(0, |component| component.count);
            !child.contains('/')
                && !child.starts_with('.')
                && child_path.number().is_some_and(|number| number < count)
        };
        let children =
            reported.children.iter().filter(is_declared).take(TREE_INSTANCES).cloned().collect();
        // After a restart, a host that refuses may have the newest state.
        if reported.phase == Phase::Refused && (!keeps_state || self.has_snapshot(path, reported)) {
            deployment
                .refusals
                .insert(node, HostRefusal { time: self.now, reason: reason.clone() });
            instance.host = None;
        }
        instance.status = Status { reason, children, ..*reported };
    }

    /// A lost host has data that no snapshot has. So the instance waits for it, unless another node
    /// can take over, or the host was removed from the network. A cut-off home moves no state.
    fn take_from_lost_host(
        &mut self,
        deployment: &mut Deployment,
        path: &InstancePath,
        node: PublicKey,
    ) {
        let other = placement::choose(deployment, path, self.hosts);
        let is_excused =
            deployment.has_state() && self.hosts.get(&node).is_some_and(|host| host.is_excused);
        let instance = deployment.instances.get_mut(path).expect("it was listed");
        if is_excused {
            instance.status.phase = Phase::Unreachable;
            instance.status.reason = format!(
                "your node cannot reach other owners; the state stays on the node {}",
                node.short()
            );
        } else if other.is_ok() || !self.hosts.contains_key(&node) {
            (instance.host, instance.status) = (None, Status::default());
        } else {
            instance.status.phase = Phase::Unreachable;
            instance.status.reason = format!(
                "its node {} does not answer, and no other one can take over",
                node.short()
            );
        }
    }

    fn place(&mut self, deployment: &mut Deployment, path: &InstancePath) {
        let chosen = placement::choose(deployment, path, self.hosts);
        let component = &deployment.components[&path.component()];
        let instance = deployment.instances.get_mut(path).expect("it is wanted");
        match chosen {
            Ok(node) => {
                *self.epochs += 1;
                instance.host = Some(HostEpoch { node, epoch: *self.epochs });
                instance.restored = self.states.get(path).copied().filter(|_| component.has_state);
                instance.status = Status { phase: Phase::Preparing, ..Status::default() };
                self.hosts.get_mut(&node).expect("it was chosen").reserve(component);
            }
            Err(reason) => instance.status = Status { reason, ..Status::default() },
        }
    }
}

/// The instances that should run, each with the run of its parent.
fn wanted_instances(
    deployment: &Deployment,
    count: u16,
) -> BTreeMap<InstancePath, Option<ParentRun>> {
    let mut wanted: BTreeMap<_, _> =
        (0..count).map(|number| (InstancePath::root(number), None)).collect();
    // A parent sorts before its children.
    for (path, instance) in &deployment.instances {
        let is_wanted = !instance.is_stopping && wanted.get(path) == Some(&instance.parent_run);
        let Some(HostEpoch { epoch, .. }) = instance.host.filter(|_| is_wanted) else { continue };
        let children = instance.status.children.iter();
        wanted.extend(children.map(|child| {
            (path.child(child), Some(ParentRun { epoch, start: instance.status.starts }))
        }));
    }
    wanted
}
