//! The metrics of this owner's devices, and of the commands to them.

use crate::{Fleet, has_ended};
use concurrency::lock;
use identity::PublicKey;
use ledger::Ledger;
use node_core::metrics::MetricsText;
use protocol::{
    Job,
    fleet::{Halt, PauseCause},
};

pub(crate) fn text(fleet: &Fleet) -> String {
    let (ledger, mut text) = (fleet.home().chain.ledger(), MetricsText::default());
    if let Some(owner) = ledger.roster().owner_of(&fleet.context.me()) {
        write_devices(&mut text, fleet, &ledger, owner);
        write_commands(&mut text, &ledger, owner, fleet.context.me());
    }
    text.into_string()
}

fn write_devices(text: &mut MetricsText, fleet: &Fleet, ledger: &Ledger, owner: PublicKey) {
    // Hundreds of cluster workers would all dial each other.
    let counts_nodes = !fleet.home().cluster.is_worker();
    let (me, edges_online) = (fleet.context.me(), lock(&fleet.edges_online).clone());
    // Offline and online.
    let (mut nodes, mut edges) = ([0_u64; 2], [0_u64; 2]);
    for info in ledger.devices().filter(|info| info.owner == owner) {
        if info.via == Some(me) {
            edges[usize::from(edges_online.contains(&info.device))] += 1;
        } else if info.via.is_none() && counts_nodes {
            nodes[usize::from(fleet.context.seems_online(&info.device))] += 1;
        }
    }
    let name = "polity_devices";
    text.header(name, "This owner's nodes, and the edge devices of this node", "gauge");
    for (kind, [offline, online]) in [("node", nodes), ("edge", edges)] {
        text.line(name, &[("kind", kind), ("state", "online")], online);
        text.line(name, &[("kind", kind), ("state", "offline")], offline);
    }
}

/// Counts the commands that this owner gave, and those whose home is this node.
fn write_commands(text: &mut MetricsText, ledger: &Ledger, owner: PublicKey, me: PublicKey) {
    let [mut running, mut paused, mut halted, mut pending, mut failed] = [0_u64; 5];
    for command in ledger.commands() {
        if Job::submitter(&command.order) != owner && command.order.payload.home != me {
            continue;
        }
        failed += u64::from(command.rollout.failed);
        if has_ended(command, ledger) {
            continue;
        }
        match command.rollout.halt {
            None => running += 1,
            Some(Halt::Paused(PauseCause::Requested)) => paused += 1,
            Some(_) => halted += 1,
        }
        let devices = command.order.payload.command.as_ref().map_or(0, |it| it.device_count());
        pending += u64::from(devices.saturating_sub(command.rollout.recorded));
    }
    let states = [("running", running), ("paused", paused), ("halted", halted)];
    text.gauges("polity_commands", "Commands to devices that have not ended", "state", states);
    text.gauge("polity_command_pending_devices", "Devices that they still wait for", pending);
    let help = "Failures on devices, in all commands that the ledger keeps";
    text.gauge("polity_command_failed_devices", help, failed);
}
