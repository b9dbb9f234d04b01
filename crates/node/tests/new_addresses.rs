//! Machines that all get other addresses at once find each other again.

use crate::test_network::{
    Node, fast_blocks, found_listening, namespace::Namespace, until_parties,
};

/// Gives two machines on one cable addresses in this network.
fn address(machines: &[Namespace; 2], network: u8) {
    for (machine, n) in machines.iter().zip(1..) {
        machine.prefix().shell(&format!(
            "ip address flush dev lan; ip address add 192.168.{network}.{n}/24 dev lan"
        ));
    }
}

#[test]
fn nodes_that_all_get_new_addresses_find_each_other_while_they_run_and_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let one = Namespace::network();
    let machines = [one.network_beside(), one];
    let cable = format!("ip link add lan type veth peer name lan netns {}", machines[0].pid());
    machines[1].prefix().shell(&cable);
    machines.iter().for_each(|machine| drop(machine.prefix().shell("ip link set lan up")));
    address(&machines, 1);

    let founded_at: Vec<_> =
        (1..=2).map(|n| vec![format!("/ip4/192.168.1.{n}/udp/4870/quic-v1")]).collect();
    let homes = found_listening(dir.path(), &founded_at, 1, fast_blocks());
    let genesis = dir.path().join("genesis.polity").to_string_lossy().into_owned();
    let up = |given: &[&str]| -> Vec<Node> {
        let nodes = machines.iter().zip(&homes);
        nodes.map(|(machine, home)| Node::up_with(machine.prefix(), home, given, None)).collect()
    };
    let mut nodes = up(&["--genesis", &genesis, "--listen", "4870"]);
    until_parties(&mut nodes, 2);

    address(&machines, 2);
    // Only a new connection can bring a later block of the validator to the other node.
    nodes[1].until_height(nodes[0].height() + 2);
    until_parties(&mut nodes, 2);

    nodes.into_iter().for_each(|node| drop(node.stop()));
    address(&machines, 3);
    until_parties(&mut up(&["--listen", "4870"]), 2);
}
