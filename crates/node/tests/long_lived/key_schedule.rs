//! A key that is replaced on a schedule, and the machines that follow it.

use super::{catch_up, key, run, start, start_new, verify};
use crate::test_network::{Node, api_client::ApiClient, assert_refused, probe_config, until};
use api::{
    KeySchedule,
    request::list::{ChangeKey, GetKeySchedule},
};
use client::data::DataDir;
use identity::{Digest, PublicKey, SecretKey, Sign, Signed, canonical};
use protocol::{
    KeyChange, KeyPurpose, Params,
    port::{Protocol, Streams, read_frame, write_frame},
};
use std::{
    fs::{self, File},
    io::ErrorKind,
    path::Path,
    time::UNIX_EPOCH,
};

const EVERY: [&str; 4] = ["key", "rotate", "--every", "90d"];

fn stored_key(data: &Path) -> Option<PublicKey> {
    DataDir::at(data).owner_key().unwrap().map(|key| key.public())
}

fn schedule(node: &Node) -> Option<KeySchedule> {
    ApiClient::of(&node.data).call(GetKeySchedule {}).unwrap()
}

fn make_due(data: &Path) {
    File::open(data.join("owner.key")).unwrap().set_modified(UNIX_EPOCH).unwrap();
}

fn rotate_on_schedule(node: &Node) {
    let before = stored_key(&node.data);
    make_due(&node.data);
    node.polity(&EVERY).ok();
    until("the scheduled rotation", || (stored_key(&node.data) != before).then_some(()));
}

fn restart(data: &Path) -> Node {
    let mut node = Node::up(data, &[], None);
    until("the node to answer", || node.status());
    node
}

#[derive(serde::Serialize, serde::Deserialize)]
struct KeyRequest {
    from: PublicKey,
    to: PublicKey,
}

impl Sign for KeyRequest {
    const DOMAIN: &'static str = "request for the owner's key";
}

/// Whether a node gives its key to a stopped machine, for each of these signers and claimed senders.
#[tokio::main]
async fn gives_key(
    status: api::Status,
    machine: &DataDir,
    requests: &[(&SecretKey, PublicKey)],
) -> Vec<bool> {
    let (network, _service) =
        network::start(probe_config(), &machine.node_key().unwrap().unwrap(), status.network)
            .unwrap();
    network.know(status.node, status.addresses);
    let mut answers = Vec::new();
    for &(signer, from) in requests {
        let request = Signed::new(KeyRequest { from, to: status.node }, status.network, signer);
        let mut stream = network.open(status.node, Protocol("/polity/owner-key/1")).await.unwrap();
        // A node without a schedule closes the stream before it reads the request.
        if let Err(error) = write_frame(&mut stream, &canonical::encode(&request)).await {
            assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{error}");
        }
        answers.push(matches!(read_frame(&mut stream, 1 << 10).await, Ok(Some(_))));
    }
    answers
}

#[test]
fn a_scheduled_rotation_survives_kills_and_cuts_nobody_off() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut nodes = start(dir, (2, 1), Params::default(), "");
    let (node, validator) = (nodes.remove(1), nodes.remove(0));
    let (data, first) = (node.data.clone(), stored_key(&node.data));
    let (file, next) = (data.join("owner.key"), data.join("owner-next.key"));
    assert_refused(node.polity(&EVERY), "needs a recovery line");
    node.polity(&["key", "recovery"]).ok();
    assert_refused(node.polity(&["key", "rotate", "--every", "90s"]), "3,650 days");
    let invitation = node.polity(&["invite", "--mine"]).ok().out;
    let genesis = dir.join("genesis.polity");
    let args = ["--genesis", genesis.to_str().unwrap(), "--owner-key", file.to_str().unwrap()];
    let mut laptop = start_new(&dir.join("laptop"), &args, None);
    laptop.ready(2);
    laptop.polity(&EVERY).ok();
    until("the schedule", || schedule(&node));
    node.polity(&EVERY).ok();
    until("the schedule to move", || schedule(&laptop).filter(|it| it.next.is_none()));
    let left = schedule(&node).unwrap().rotations_left;
    assert_eq!(stored_key(&data), first);

    // The node dies with the next key on its disk, before the ledger has it.
    let (laptop, validator) = (laptop.kill(), validator.kill());
    fs::copy(&file, dir.join("first.key")).unwrap();
    make_due(&data);
    node.polity(&EVERY).ok();
    let pending = until("the next key", || fs::read(&next).ok());
    node.kill();
    let (_validator, node) = (restart(&validator), restart(&data));
    let finish = |node: &Node| {
        until("the rotation", || (fs::read(&file).unwrap() == pending).then_some(()));
        assert_eq!(schedule(node).unwrap().rotations_left, left - 1);
    };
    finish(&node);
    // It dies after the ledger has the key, before the rename.
    node.kill();
    fs::rename(&file, &next).unwrap();
    fs::rename(dir.join("first.key"), &file).unwrap();
    make_due(&data);
    let node = restart(&data);
    finish(&node);

    // The laptop misses two rotations.
    rotate_on_schedule(&node);
    let laptop = restart(&laptop);
    let mut keyless = start_new(&dir.join("keyless"), &["--join", "-"], Some(&invitation));
    keyless.ready(2);
    until("the laptop's key", || (stored_key(&laptop.data) == stored_key(&data)).then_some(()));
    assert_eq!(DataDir::at(&laptop.data).authority().unwrap().map(|it| it.origin), first);
    run(&laptop, "out").ok();
    verify(dir, "out");
    assert_eq!(schedule(&laptop).unwrap().node.to_string(), key(&node));
    laptop.polity(&["key", "schedule", "--remove"]).ok();
    until("the end of the schedule", || schedule(&node).is_none().then_some(()));

    node.polity(&["key", "rotate"]).ok();
    catch_up(&laptop, &node);
    assert_refused(run(&laptop, "replaced"), "was replaced");
    assert_eq!(stored_key(&keyless.data), None);

    let laptop = DataDir::at(laptop.stop());
    let [replaced, retired] =
        [&laptop, &DataDir::at(&data)].map(|it| it.owner_key().unwrap().unwrap());
    rotate_on_schedule(&node);
    let (status, own) = (ApiClient::of(&data).status(), laptop.node_key().unwrap().unwrap());
    let me = own.public();
    let requests = [(&retired, me), (&replaced, me), (&own, me), (&retired, status.node)];
    assert_eq!(gives_key(status.clone(), &laptop, &requests), [true, false, false, false]);
    node.polity(&["key", "schedule", "--remove"]).ok();
    assert_eq!(gives_key(status.clone(), &laptop, &requests[..1]), [false]);
    node.polity(&EVERY).ok();
    node.polity(&["cluster", "remove", &me.to_string()]).ok();
    assert_eq!(gives_key(status, &laptop, &requests[..1]), [false]);
}

#[test]
fn a_schedule_leaves_the_last_changes_for_emergencies() {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), (1, 1), Params::default(), "")[0];
    let line = node.polity(&["key", "recovery"]).ok().out;
    fs::write(dir.path().join("line"), &line).unwrap();
    let recovery: api::RecoveryLine = line.trim().parse().unwrap();
    let status = ApiClient::of(&node.data).status();
    // Changes of a recovery key apply in any order, so many fit into one block.
    let change = |thread: u8| {
        let client = ApiClient::of(&node.data);
        for number in 0..9 {
            let new = SecretKey::from_seed(Digest::of("test", &[&[thread, number]]).0);
            let change = KeyChange::sign(
                status.owner,
                KeyPurpose::Rotation,
                &new,
                status.network,
                &recovery.0,
            );
            client.call(ChangeKey { change: Box::new(change) }).unwrap();
        }
    };
    std::thread::scope(|scope| (0..53).for_each(|n| drop(scope.spawn(move || change(n)))));
    node.polity(&["key", "rotate", "--recovery", "line"]).ok();
    node.polity(&EVERY).ok();
    assert_eq!(schedule(node).unwrap().rotations_left, 1);
    rotate_on_schedule(node);
    assert_refused(node.polity(&EVERY), "only 32 more times");
    assert!(node.polity(&["doctor", "--json"]).out.contains("schedule is stuck"));
    node.polity(&["key", "rotate", "--revoke"]).ok();
}
