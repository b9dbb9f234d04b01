//! Tests of `polity cluster` and node maintenance against the fake network. The tests of `node`
//! check what happens to the state.

use super::{polity::Fault, world::World};
use crate::local_node::background;
use api::{Quota, backup};
use client::exit::Exit;
use std::{fs, os::unix::fs::PermissionsExt};

#[test]
fn a_backup_is_complete_and_only_readable_by_its_owner() {
    let world = World::new();
    let path = world.path("home.backup");
    let line = format!("cluster backup -o {}", path.display());
    assert_eq!(world.run_polity(&line), Exit::Success);
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let network = world.polity.genesis.network();
    let head = backup::check(&mut fs::File::open(&path).unwrap(), network).unwrap();
    assert_eq!((head.payload.index, head.payload.members.len()), (1_234, 3));
    let bytes = fs::read(&path).unwrap();
    assert_eq!(world.run_polity(&line), Exit::Usage, "nothing is written over");
    assert_eq!(fs::read(&path).unwrap(), bytes);
    let drafts = fs::read_dir(path.parent().unwrap()).unwrap();
    let is_draft = |name: String| name.starts_with(".draft-");
    assert!(!drafts.flatten().any(|entry| is_draft(entry.file_name().into_string().unwrap())));
}

#[test]
fn with_yes_there_is_no_question() {
    let world = World::new();
    assert_eq!(world.run_polity("cluster recover --yes"), Exit::Success);
    assert_eq!(world.run_polity("cluster recover --yes --json"), Exit::Success);
    world.write("home.backup", b"copy");
    let restore = format!("cluster restore {} --yes", world.text("home.backup"));
    assert_eq!(world.run_polity(&restore), Exit::Success);
    let none = format!("cluster restore {} --yes", world.text("none"));
    assert_eq!(world.run_polity(&none), Exit::Refused);
}

#[test]
fn a_member_leaves_no_pending_jobs_while_the_others_continue() {
    let world = World::with(Fault::KeepsRunning, 4);
    world.write("in/a", b"a");
    assert_eq!(world.run_polity("run @program.wasm --each @in/a --detach"), Exit::Success);
    let left = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(background::pending_work(&world.data)).unwrap().jobs
    };
    assert_eq!(left(), 0);
    // Without the other members, the job would wait for this node.
    for node in world.polity.nodes.iter().map(identity::SecretKey::public).skip(1) {
        world.run_polity(&format!("cluster remove {node}"));
    }
    assert_eq!(left(), 1);
}

#[test]
fn draining_a_node_outside_the_cluster_does_not_wait() {
    let world = World::new();
    let nodes: Vec<_> = world.polity.genesis.founders.iter().map(|f| f.payload.node).collect();
    assert_eq!(world.run_polity(&format!("node drain {}", nodes[3])), Exit::Success);
    // No node has a key that begins or ends like this.
    assert_eq!(world.run_polity("node drain zzzz"), Exit::Usage);
    assert_eq!(world.run_polity(&format!("cluster transfer …{}", nodes[1].short())), Exit::Success);
}

#[test]
fn a_removed_machine_can_be_added_again_by_its_key() {
    let world = World::new();
    let members = || world.polity.removed().len();
    let key = world.polity.nodes[1].public();
    assert_eq!(world.run_polity(&format!("cluster remove {key}")), Exit::Success);
    assert_eq!(members(), 1);
    // A machine that is not a member can only be removed by its whole key.
    assert_eq!(world.run_polity("cluster remove nobody"), Exit::Usage);
    let other = identity::SecretKey::from_seed([77; 32]).public();
    assert_eq!(world.run_polity(&format!("cluster remove {other}")), Exit::Success);
    for node in [key, other] {
        assert_eq!(world.run_polity(&format!("cluster add {node}")), Exit::Success);
    }
    assert_eq!(members(), 0);
}

#[test]
fn an_owners_quota_can_be_set_and_reset() {
    let world = World::new();
    let owner = world.polity.genesis.founders[1].by;
    assert_eq!(world.run_polity("cluster quota"), Exit::Success);
    assert_eq!(
        world.run_polity(&format!("cluster quota {owner} --jobs 2 --tasks 1000")),
        Exit::Success
    );
    let quota = Quota { jobs: 2, tasks: 1_000, replicas: 65_536 };
    assert_eq!(world.polity.quotas(), [(owner, quota)].into());
    // Limits that the command does not name stay as they are.
    assert_eq!(world.run_polity(&format!("cluster quota {owner} --replicas 8")), Exit::Success);
    let quota = Quota { replicas: 8, ..quota };
    assert_eq!(world.polity.quotas(), [(owner, quota)].into());
    assert_eq!(world.run_polity(&format!("cluster quota {owner} --json")), Exit::Success);
    assert_eq!(world.polity.quotas(), [(owner, quota)].into());
    assert_eq!(world.run_polity(&format!("cluster quota {owner} --default")), Exit::Success);
    assert!(world.polity.quotas().is_empty());
    for wrong in ["--jobs 2", "nobody --jobs 2"] {
        assert_eq!(world.run_polity(&format!("cluster quota {wrong}")), Exit::Usage, "{wrong}");
    }
}

#[test]
fn capacity_can_be_reserved_and_released() {
    let world = World::new();
    let founder = &world.polity.genesis.founders[1];
    let (owner, node) = (founder.by, founder.payload.node);
    let line = format!(
        "cluster reserve nightly --owner {owner} --node {node} --cpus 2 --memory 1G --in 6h --for 2h"
    );
    assert_eq!(world.run_polity(&line), Exit::Success);
    let kept = world.polity.reservations()["nightly"].clone();
    assert_eq!((kept.owner, kept.cpus, kept.memory_bytes, kept.gpus), (owner, 2, 1 << 30, 0));
    assert_eq!(kept.nodes, [node].into());
    assert_eq!(kept.until.since_ms(kept.from), 7_200_000);
    assert_eq!(world.run_polity("cluster reserve"), Exit::Success);
    // Without --node and --owner, the reservation is for the node that answers and its owner.
    assert_eq!(world.run_polity("cluster reserve now --gpus 1 --for 1h"), Exit::Success);
    let asked = world.polity.nodes[0].public();
    let kept = world.polity.reservations()["now"].clone();
    let founders = &world.polity.genesis.founders;
    let own = founders.iter().find(|founder| founder.payload.node == asked).unwrap();
    assert_eq!((kept.owner, kept.nodes), (own.by, [asked].into()));
    assert_eq!(world.run_polity("cluster reserve nightly --none"), Exit::Success);
    assert_ne!(world.run_polity("cluster reserve nightly --none"), Exit::Success, "it is gone");
    assert_eq!(world.polity.reservations().len(), 1);
    for wrong in ["x --cpus 1", "--cpus 1 --for 1h", "x --none --for 1h"] {
        assert_eq!(world.run_polity(&format!("cluster reserve {wrong}")), Exit::Usage, "{wrong}");
    }
}
