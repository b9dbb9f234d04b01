//! What the leader decides about a service, from what its hosts report.

use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed};
use objects::{Cid, Codec};
use protocol::{
    Job, Kind, Limits, Placement, Time, Verification,
    service::{
        Component, Deployment, HostEpoch, InstancePath, Phase, SavedState, ServiceRecord, Settings,
        Status, message::HostCapacity,
    },
};
use std::collections::BTreeMap;
use work::service::{HostView, advance, assignments};

const EXPIRES: Time = Time(1_000);

/// A service with a child `db`, which has state, and three hosts of three owners.
struct Scene {
    record: ServiceRecord,
    hosts: BTreeMap<PublicKey, HostView>,
}

fn node(number: u8) -> PublicKey {
    PublicKey([number; 32])
}

impl Scene {
    fn new(wanted: u16) -> Self {
        let network = NetworkId(Digest([1; 32]));
        let cid = Cid::of(Codec::DagCbor, b"service");
        let job = Job {
            network,
            home: node(1),
            program: cid,
            table: cid,
            tasks: 1,
            engine: Digest::default(),
            seed: Digest::default(),
            limits: Limits::default(),
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            issued: Time(0),
            expires: EXPIRES,
            nonce: Digest::default(),
            terms: Default::default(),
            kind: Kind::Service,
            owner: None,
            command: None,
        };
        let component = |has_state| Component {
            arch: Some("x86_64".into()),
            count: 1,
            has_state,
            ..Component::default()
        };
        let order = Signed::new(job, network, &SecretKey::from_seed([1; 32]));
        let components = [(String::new(), component(false)), ("db".into(), component(true))].into();
        let current = Deployment {
            order,
            settings: Settings::default(),
            components,
            instances: BTreeMap::new(),
            refusals: BTreeMap::new(),
        };
        let record = ServiceRecord { wanted, ..ServiceRecord::new(7, current) };
        let host = |number: u8| {
            let capacity = Some(HostCapacity { arch: "x86_64".into(), ..HostCapacity::default() });
            let owner = node(10 + number);
            let rtt_ms = number.into();
            let instances = BTreeMap::new();
            (
                node(number),
                HostView {
                    owner,
                    is_home: number == 1,
                    silent_ms: 0,
                    is_excused: false,
                    rtt_ms,
                    is_excluded: false,
                    judgement: Default::default(),
                    poll_error: None,
                    features: None,
                    capacity,
                    instances,
                },
            )
        };
        let mut scene = Self { record, hosts: (1..=3).map(host).collect() };
        scene.step();
        scene
    }

    /// Advances, and returns each instance with the number of its host.
    fn step(&mut self) -> String {
        advance(&mut self.record, &mut self.hosts, Time(1));
        let instances = self.record.current.instances.iter();
        let all: Vec<_> = instances
            .map(|(path, it)| format!("{path}@{}", it.host.map_or(0, |it| it.node.0[0])))
            .collect();
        all.join(" ")
    }

    fn report(&mut self, path: &str, status: Status) -> String {
        let HostEpoch { node, epoch } =
            self.record.current.instances[&InstancePath(path.into())].host.unwrap();
        self.hosts.get_mut(&node).unwrap().instances.insert(self.record.instance_id(epoch), status);
        self.step()
    }

    fn silence(&mut self, number: u8, silent_ms: u64) -> String {
        self.hosts.get_mut(&node(number)).unwrap().silent_ms = silent_ms;
        self.step()
    }
}

fn asking_for(children: &[&str]) -> Status {
    Status {
        phase: Phase::Running,
        starts: 1,
        children: children.iter().map(|it| it.to_string()).collect(),
        ..Status::default()
    }
}

#[test]
fn replicas_go_to_different_owners_and_only_declared_children_to_their_parent() {
    let mut scene = Scene::new(2);
    assert_eq!(
        scene.report(
            "1",
            asking_for(&["db.0", "db.1", "db.00", "db", "other.0", "db.0/db.0", ".0"])
        ),
        "0@1 1@2 1/db.0@2"
    );
    let mut all = BTreeMap::new();
    assignments("s", &scene.record, &scene.hosts, &mut |_| None, &mut all);
    assert_eq!(
        all.values().map(|it| (it.instances.len(), it.standby.len())).collect::<Vec<_>>(),
        [(1, 1), (2, 1), (0, 1)]
    );
}

#[test]
fn an_instance_moves_only_after_its_lease_and_only_if_another_node_can_take_it() {
    let mut scene = Scene::new(1);
    scene.report("0", asking_for(&["db.0"]));
    assert_eq!(scene.silence(1, 4_400), "0@1 0/db.0@1");
    [2, 3].into_iter().for_each(|number| drop(scene.silence(number, 9_000)));
    assert_eq!(scene.silence(1, 9_000), "0@1 0/db.0@1");
    assert_eq!(scene.silence(3, 0), "0@3");
}

#[test]
fn a_child_with_state_ends_only_when_the_home_has_its_last_snapshot() {
    let mut scene = Scene::new(1);
    scene.report("0", asking_for(&["db.0"]));
    let saved = SavedState { root: Cid::of(Codec::DagCbor, b"state"), taken: Time(1) };
    // The parent has restarted, and asks for the child again.
    scene.report("0", Status { starts: 2, ..asking_for(&["db.0"]) });
    scene.report(
        "0/db.0",
        Status { phase: Phase::Stopped, saved: Some(saved), ..Status::default() },
    );
    let path = InstancePath("0/db.0".into());
    assert!(scene.record.current.instances[&path].is_stopping);
    scene.record.states.insert(path.clone(), saved);
    scene.step();
    let child = &scene.record.current.instances[&path];
    assert_eq!(
        (child.is_stopping, child.restored, child.host),
        (false, Some(saved), Some(HostEpoch { node: node(1), epoch: 3 }))
    );
}

#[test]
fn a_host_that_refuses_is_passed_over_and_an_expired_order_runs_nothing() {
    let mut scene = Scene::new(1);
    assert_eq!(scene.report("0", Status { phase: Phase::Refused, ..Status::default() }), "0@2");
    advance(&mut scene.record, &mut scene.hosts, EXPIRES);
    assert!(scene.record.current.instances.is_empty());
}

fn snapshot() -> SavedState {
    SavedState { root: Cid::of(Codec::DagCbor, b"state"), taken: Time(1) }
}

#[test]
fn a_host_that_refuses_keeps_the_instance_until_the_home_has_its_state() {
    let mut scene = Scene::new(1);
    scene.report("0", asking_for(&["db.0"]));
    let refused = Status { phase: Phase::Refused, saved: Some(snapshot()), ..Status::default() };
    assert_eq!(scene.report("0/db.0", refused), "0@1 0/db.0@1");
    scene.record.states.insert(InstancePath("0/db.0".into()), snapshot());
    assert_eq!(scene.step(), "0@1 0/db.0@2");
}

#[test]
fn an_instance_leaves_a_cordoned_node_if_another_one_can_take_it() {
    let mut scene = Scene::new(1);
    scene.hosts.values_mut().for_each(|host| host.is_excluded = true);
    assert_eq!(scene.report("0", asking_for(&[])), "0@1");
    scene.hosts.get_mut(&node(3)).unwrap().is_excluded = false;
    assert_eq!(scene.step(), "0@3");
}

#[test]
fn an_update_with_state_starts_after_the_old_version_and_gives_way_if_it_fails() {
    let mut scene = Scene::new(1);
    let update = Deployment { instances: BTreeMap::new(), ..scene.record.current.clone() };
    scene.record.next = Some(update);
    assert_eq!(scene.step(), "");
    let id = scene.record.instance_id(scene.record.epochs);
    let failing = Status { phase: Phase::Failing, reason: "oops".into(), ..Status::default() };
    scene.hosts.get_mut(&node(1)).unwrap().instances.insert(id, failing);
    scene.step();
    assert_eq!(scene.record.failed_update.as_deref(), Some("instance 0: oops"));
    assert_eq!(scene.step(), "0@1");
}

#[test]
fn a_home_that_is_cut_off_moves_no_state() {
    let mut scene = Scene::new(2);
    scene.report("1", asking_for(&["db.0"]));
    scene.hosts.get_mut(&node(2)).unwrap().is_excused = true;
    assert_eq!(scene.silence(2, 3_600_000), "0@1 1@2 1/db.0@2");
    scene.hosts.get_mut(&node(2)).unwrap().is_excused = false;
    assert_eq!(scene.step(), "0@1 1@3");
}

#[test]
fn a_home_that_is_cut_off_gives_up_no_update() {
    let mut scene = Scene::new(2);
    let update = Deployment { instances: BTreeMap::new(), ..scene.record.current.clone() };
    scene.record.next = Some(update);
    scene.step();
    scene.hosts.get_mut(&node(2)).unwrap().is_excused = true;
    scene.silence(2, 3_600_000);
    let instance = &scene.record.next.as_ref().unwrap().instances[&InstancePath::root(1)];
    assert_eq!(instance.status.phase, Phase::Unreachable);
}
