//! Turns the records of services into the assignments of each host.

use super::{HostView, placement};
use identity::PublicKey;
use protocol::service::{
    Deployment, HostEpoch, Instance, InstancePath, ServiceRecord,
    message::{Assignment, Assignments, Relative},
};
use std::collections::BTreeMap;

/// Adds the instances of a service to the assignments of their hosts. `secret` gives the value of a
/// secret by its name; a host starts no instance that lacks one.
pub fn assignments(
    name: &str,
    record: &ServiceRecord,
    hosts: &BTreeMap<PublicKey, HostView>,
    secret: &mut impl FnMut(&str) -> Option<String>,
    all: &mut BTreeMap<PublicKey, Assignments>,
) {
    for deployment in record.deployments() {
        for (path, instance) in &deployment.instances {
            let Some(HostEpoch { node, epoch }) = instance.host else { continue };
            let component = &deployment.components[&path.component()];
            // A host that has lost its directories must not go back to the state that it began
            // with.
            let last = record.states.get(path).copied().filter(|_| component.has_state);
            let variables = component.secrets.iter();
            let secrets = variables
                .filter_map(|it| Some((it.clone(), secret(deployment.settings.secrets.get(it)?)?)));
            all.entry(node).or_default().instances.push(Assignment {
                id: record.instance_id(epoch),
                name: name.into(),
                path: path.clone(),
                order: deployment.order.clone(),
                settings: deployment.settings.clone(),
                state: last.or(instance.restored),
                secrets: secrets.collect(),
                relatives: relatives(deployment, path, epoch),
                stop: instance.is_stopping,
            });
        }
    }
    for node in standbys(&record.current, hosts) {
        all.entry(node).or_default().standby.insert(record.current.order.payload.program);
    }
}

fn relatives(
    deployment: &Deployment,
    path: &InstancePath,
    epoch: u64,
) -> BTreeMap<InstancePath, Relative> {
    let is_relative = |(other, instance): &(&InstancePath, &Instance)| {
        let is_child =
            instance.parent_run.is_some_and(|run| run.epoch == epoch) && !instance.is_stopping;
        is_child || path.parent().as_ref() == Some(other)
    };
    let relative = |instance: &Instance| Relative {
        host: instance.host,
        parent_start: instance.parent_run.map(|run| run.start),
        phase: instance.status.phase,
        reason: instance.status.reason.clone(),
        restored: instance.restored.map(|state| state.taken),
    };
    deployment
        .instances
        .iter()
        .filter(is_relative)
        .map(|(path, it)| (path.clone(), relative(it)))
        .collect()
}

/// The hosts of a service with boxes, and one more that could take over: one that has unpacked it,
/// if there is any.
fn standbys(deployment: &Deployment, hosts: &BTreeMap<PublicKey, HostView>) -> Vec<PublicKey> {
    let Some(component) =
        deployment.components.get("").filter(|component| component.arch.is_some())
    else {
        return Vec::new();
    };
    let mut nodes: Vec<_> =
        deployment.instances.values().filter_map(|it| Some(it.host?.node)).collect();
    let rank = |(node, host): (&PublicKey, &HostView)| {
        let capacity = placement::check(deployment, component, node, host).ok()?;
        Some((!capacity.unpacked.contains(&deployment.order.payload.program), !host.is_home, *node))
    };
    let other = hosts
        .iter()
        .filter(|(node, _)| !nodes.is_empty() && !nodes.contains(node))
        .filter_map(rank)
        .min();
    nodes.extend(other.map(|(.., node)| node));
    nodes
}
