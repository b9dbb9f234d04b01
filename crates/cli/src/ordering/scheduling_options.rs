//! Options for when and where a job runs: its priority and deadline, and the requirements for
//! nodes. `run`, `rerun` and job files share them.

use crate::lookup::{device_names::DeviceNames, node_groups, owner_lookup};
use api::NodeInfo;
use client::{
    failure::Failure,
    job::{deadline::Deadline, eligibility::NodeSelection},
    local_time, text,
};
use identity::PublicKey;
use protocol::{Class, Priority, Scheduling, accounts::Amount, fleet::Labels, trust::Grade};
use std::collections::BTreeSet;

/// When and where a job runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "When and where they run")]
pub(crate) struct SchedulingOptions {
    /// Priority: critical, high, normal, low or background. Default: normal
    #[arg(long, value_name = "P")]
    pub(crate) priority: Option<Priority>,
    /// When the job should be done: 30m, 2h, 2026-11-22T08:00+01:00. A time without a zone is in
    /// UTC. Among jobs of equal priority, the earliest deadline goes first
    #[arg(long, value_name = "T")]
    pub(crate) deadline: Option<Deadline>,
    /// Use only nodes with this label
    #[arg(long, value_name = "NAME=VALUE", value_parser = label)]
    pub(crate) label: Vec<(String, String)>,
    /// Use only nodes with this processor: x86_64, aarch64
    #[arg(long, value_name = "A")]
    pub(crate) arch: Option<String>,
    /// Processor cores reserved for each task. Default: tasks share the cores, and a Linux task
    /// sees one
    #[arg(long, value_name = "N")]
    pub(crate) cpus: Option<u16>,
    /// GPUs reserved for each task. Default: 0
    #[arg(long, value_name = "N")]
    pub(crate) gpus: Option<u16>,
    /// Free disk space that a node must have: 512M, 10G
    #[arg(long, value_name = "B", value_parser = text::parse_size)]
    pub(crate) disk: Option<u64>,
    /// Use only nodes of this owner, by name or key
    #[arg(long, value_name = "O")]
    pub(crate) owner: Vec<String>,
    /// Use only this node: its name, its key, or either end of the key
    #[arg(long, value_name = "N")]
    pub(crate) node: Vec<String>,
    /// Use only the nodes that are in this group now, such as local-x86_64 or local; see
    /// 'polity node list --groups'
    #[arg(long, value_name = "G")]
    pub(crate) group: Vec<String>,
    /// Use only nodes with a round trip of at most this many milliseconds
    #[arg(long, value_name = "MS", value_parser = text::parse_ms)]
    pub(crate) near: Option<u32>,
    /// Who runs the tasks: public (all owners), internal (you and the owners given with --owner),
    /// restricted (your nodes with the label restricted=yes). Auditors, validators and members that
    /// know a CID can still read the data; --private prevents that. Default: public
    #[arg(long, value_name = "C")]
    pub(crate) class: Option<Class>,
    /// Use only nodes that you trust at least this much, from 0 to 3. Strangers have 1, and your
    /// own nodes 3; see 'polity trust list'
    #[arg(long, value_name = "N")]
    pub(crate) min_trust: Option<Grade>,
    /// Use only nodes whose TPM proves boot values that you pinned
    #[arg(long)]
    pub(crate) measured_boot: bool,
    /// What you pay other owners for a billion units of fuel. Nodes with a higher price decline
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    pub(crate) price: Option<Amount>,
    /// Stop the job at this cost, and keep its results so far. Needs --price
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    pub(crate) budget: Option<Amount>,
    /// The values for options that are not given.
    #[arg(skip)]
    pub(crate) defaults: Scheduling,
}

/// Parses `zone=north`.
pub(crate) fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() && !value.is_empty() => {
            Ok((name.into(), value.into()))
        }
        _ => Err(format!("'{text}' is not a label; write NAME=VALUE, such as zone=north")),
    }
}

/// The labels of several options `--label`.
pub(crate) fn distinct_labels(given: &[(String, String)]) -> Result<Labels, Failure> {
    let labels: Labels = given.iter().cloned().collect();
    if let Some((name, _)) = given.iter().find(|(name, value)| labels[name] != *value) {
        let message = format!("--label gives {} two values; a device has one", text::escape(name));
        return Err(Failure::usage(message));
    }
    protocol::check_labels(&labels).map_err(|error| Failure::usage(error.to_string()))?;
    Ok(labels)
}

impl SchedulingOptions {
    /// Describes priority and deadline for the user, if they are not the default.
    pub(crate) fn queue_text(&self) -> Option<String> {
        let defaults =
            Some(self.defaults.priority).filter(|priority| *priority != Priority::default());
        let priority = self.priority.or(defaults).map(|priority| format!("priority {priority}"));
        let deadline = self.deadline.map(|deadline| match deadline {
            Deadline::In(_) => format!("deadline in {deadline}"),
            Deadline::At(time) => format!("deadline {}", local_time::format(time)),
        });
        let parts: Vec<_> = priority.into_iter().chain(deadline).collect();
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    /// Whether there are requirements for nodes, so that the list of nodes is needed.
    pub(crate) fn has_requirements(&self) -> bool {
        let priority = self.priority;
        let deadline = self.deadline;
        let without_requirements =
            Self { priority, deadline, defaults: self.defaults.clone(), ..Self::default() };
        *self != without_requirements
            || self.defaults.needs != protocol::NodeRequirements::default()
    }

    /// The scheduling part of an order, without the deadline, which depends on the time of signing.
    ///
    /// # Errors
    /// A name that matches no owner or node, or several.
    pub(crate) fn scheduling(
        &self,
        nodes: &[NodeInfo],
        names: &DeviceNames,
    ) -> Result<Scheduling, Failure> {
        let defaults = self.defaults.needs.clone();
        let or = |now: BTreeSet<PublicKey>, before| if now.is_empty() { before } else { now };
        let owners = self.owner.iter().map(|text| owner(text, nodes)).collect::<Result<_, _>>()?;
        let mut named: BTreeSet<_> =
            self.node.iter().map(|text| node(text, nodes, names)).collect::<Result<_, _>>()?;
        for group in &self.group {
            named.extend(node_groups::members(group, nodes)?);
        }
        let needs = protocol::NodeRequirements {
            labels: match self.label.as_slice() {
                [] => defaults.labels,
                labels => labels.iter().cloned().collect(),
            },
            arch: self.arch.clone().or(defaults.arch),
            cpus: self.cpus.unwrap_or(defaults.cpus),
            gpus: self.gpus.unwrap_or(defaults.gpus),
            disk_bytes: self.disk.unwrap_or(defaults.disk_bytes),
            owners: or(owners, defaults.owners),
            nodes: or(named, defaults.nodes),
            min_trust: self.min_trust.or(defaults.min_trust),
            measured_boot: self.measured_boot || defaults.measured_boot,
            near_ms: self.near.or(defaults.near_ms),
            class: self.class.unwrap_or(defaults.class),
        };
        let priority = self.priority.unwrap_or(self.defaults.priority);
        let price = self.price.or(self.defaults.price);
        let budget = self.budget.or(self.defaults.budget);
        if budget.is_some() && price.is_none() {
            return Err(Failure::usage(
                "--budget needs --price, because a job without a price costs nothing",
            ));
        }
        Ok(Scheduling { priority, needs, price, budget, ..Scheduling::default() })
    }

    pub(crate) fn node_selection(&self) -> NodeSelection {
        match (self.node.is_empty(), self.group.is_empty()) {
            (false, true) => NodeSelection::ByName,
            (false, false) => NodeSelection::ByNameOrGroup,
            (true, false) => NodeSelection::ByGroup,
            (true, true) => NodeSelection::Inherited,
        }
    }
}

/// Finds the owner of one of `nodes` by name or key.
pub(crate) fn owner(text: &str, nodes: &[NodeInfo]) -> Result<PublicKey, Failure> {
    owner_lookup::find(text, &owner_lookup::names(nodes))
}

/// Finds a node by name or key. A complete key is accepted even if no node has it.
pub(crate) fn node(
    text: &str,
    nodes: &[NodeInfo],
    names: &DeviceNames,
) -> Result<PublicKey, Failure> {
    text.parse().or_else(|_| names.find_node(text, nodes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_only_options_that_were_given() {
        let selection = |node: &[&str], group: &[&str]| {
            let options = SchedulingOptions {
                node: node.iter().map(|name| name.to_string()).collect(),
                group: group.iter().map(|name| name.to_string()).collect(),
                ..SchedulingOptions::default()
            };
            options.node_selection()
        };
        assert_eq!(selection(&["a"], &[]), NodeSelection::ByName);
        assert_eq!(selection(&[], &["remote"]), NodeSelection::ByGroup);
        assert_eq!(selection(&["a"], &["remote"]), NodeSelection::ByNameOrGroup);
        assert_eq!(selection(&[], &[]), NodeSelection::Inherited);
    }
}
