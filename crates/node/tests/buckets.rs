//! Buckets on real nodes: durability, conditions, collection, and jobs that read and make objects.

use crate::{
    background_node::Machine,
    cluster::test_cluster::TestCluster,
    storage::TestNetwork,
    test_network::{Node, api_client::ApiClient, until},
};
use api::{
    ApiError, Code,
    buckets::{
        Attributes, BUCKET_FIELD, BucketChange, BucketError, NewObject, ObjectInfo, WriteCondition,
    },
    request::list::{
        ChangeBucket, GetName, GetObject, HasBlocks, ListBuckets, RemoveName, SetName,
    },
};
use bytes::Bytes;
use objects::{Cid, Codec};
use std::{fs, path::Path, thread};

const DONE: &str = r#"(module
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "\08\00\00\00\04\00\00\00done")
  (func (export "_start") (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 16)))))"#;

/// The bucket `data` of a node.
pub(crate) struct Bucket(pub(crate) ApiClient);

pub(crate) type Changed = Result<Option<ObjectInfo>, ApiError>;

impl Bucket {
    pub(crate) fn at(dir: &Path) -> Self {
        Self(ApiClient::of(dir))
    }

    pub(crate) fn change(&self, change: BucketChange, data: &[u8]) -> Changed {
        self.0.call(ChangeBucket { bucket: "data".into(), change, data: data.to_vec().into() })
    }

    pub(crate) fn put(&self, key: &str, data: &[u8], condition: Option<WriteCondition>) -> Changed {
        self.change(BucketChange::Put { objects: vec![object(key)], condition }, data)
    }

    pub(crate) fn delete(&self, key: &str) {
        self.change(BucketChange::Delete { keys: vec![key.into()], condition: None }, &[]).unwrap();
    }

    pub(crate) fn range(&self, key: &str, offset: u64, length: u64) -> Result<Bytes, ApiError> {
        let (bucket, key) = ("data".into(), key.into());
        Ok(self.0.call(GetObject { bucket, key, upload: None, offset, length })?.data)
    }

    fn get(&self, key: &str) -> Bytes {
        self.range(key, 0, u64::MAX).unwrap()
    }

    pub(crate) fn stores(&self, content: &[u8]) -> bool {
        self.0.call(HasBlocks { cids: vec![Cid::of(Codec::Raw, content)] }).unwrap() == [true]
    }
}

pub(crate) fn object(key: &str) -> NewObject {
    NewObject { key: key.into(), etag: "e".into(), ..NewObject::default() }
}

#[track_caller]
fn cause<T: std::fmt::Debug>(result: Result<T, ApiError>) -> BucketError {
    let error = result.unwrap_err();
    BucketError::of(&error).unwrap_or_else(|| panic!("{error}")).0
}

fn content(bytes: usize) -> Vec<u8> {
    Vec::from_iter(0..251).repeat(bytes / 251 + 1)[..bytes].to_vec()
}

fn created(machine: &Machine) -> Bucket {
    machine.polity(&["storage", "pins"]).ok();
    let bucket = Bucket::at(&machine.embedded());
    bucket.change(BucketChange::Create, &[]).unwrap();
    bucket
}

#[test]
fn objects_and_parts_survive_a_kill_and_collections() {
    let machine = Machine::new();
    let (bucket, dir) = (created(&machine), machine.embedded());
    let collect = || drop(machine.polity(&["storage", "gc", "--grace", "0s"]).ok());
    assert_eq!(
        cause(bucket.change(BucketChange::Create, &[])),
        BucketError::BucketAlreadyOwnedByYou
    );
    let taken = bucket.0.call(SetName { name: "data".into(), ..SetName::default() });
    assert_eq!(taken.unwrap_err().code, Code::Duplicate);
    let odd = format!("{:é<517}", "/a b@+%//?");
    assert_eq!(cause(bucket.put(&format!("{odd}x"), b"", None)), BucketError::KeyTooLongError);

    let (large, attributes) = (content(7 << 20), Attributes::from([("type".into(), "t".into())]));
    let start = BucketChange::StartUpload { key: "large".into(), attributes: attributes.clone() };
    let upload = bucket.change(start, &[]).unwrap().unwrap().upload.unwrap();
    for (number, data) in (1..).zip(large.chunks((5 << 20) + 3)) {
        let part = BucketChange::PutPart { upload: upload.clone(), number, part: object("large") };
        bucket.change(part, data).unwrap();
    }
    let keys: Vec<_> = (0..100).map(|n| format!("key {n}")).collect();
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let bucket = Bucket::at(&dir);
            keys.iter().for_each(|key| drop(bucket.put(key, key.as_bytes(), None).unwrap()));
        });
        while !writer.is_finished() {
            collect();
        }
    });
    bucket.put(&odd, b"\0last", None).unwrap();
    machine.kill();
    collect();

    let bucket = Bucket::at(&dir);
    assert_eq!(bucket.get(&odd), "\0last");
    keys.iter().for_each(|key| assert_eq!(bucket.get(key), key));
    let complete = |numbers: [u32; 2]| {
        let (key, upload, etag) = ("large".into(), upload.clone(), "e-2".into());
        let (parts, attributes) = (numbers.map(|it| (it, "e".into())).into(), Attributes::new());
        let change =
            BucketChange::CompleteUpload { key, upload, parts, etag, attributes, condition: None };
        bucket.change(change, &[])
    };
    assert_eq!(cause(complete([1, 3])), BucketError::InvalidPart);
    assert_eq!(cause(complete([2, 1])), BucketError::InvalidPartOrder);
    let joined = complete([1, 2]).unwrap().unwrap();
    assert_eq!(cause(complete([1, 2])), BucketError::NoSuchUpload);
    assert_eq!(
        (joined.cid, joined.attributes),
        (objects::file(&large.clone().into()).0.cid, attributes)
    );
    bucket.delete(&odd);
    collect();
    assert!(!bucket.stores(b"\0last") && !bucket.stores(&large[5 << 20..][..3]));
    assert!(bucket.range("large", 999, 6 << 20).unwrap() == large[999..][..6 << 20]);

    assert_eq!(cause(bucket.change(BucketChange::Remove, &[])), BucketError::BucketNotEmpty);
    bucket.delete("large");
    bucket.change(BucketChange::Delete { keys, condition: None }, &[]).unwrap();
    bucket.change(BucketChange::Remove, &[]).unwrap();
    assert_eq!(cause(bucket.range("large", 0, 0)), BucketError::NoSuchBucket);
    bucket.change(BucketChange::Create, &[]).unwrap();
    assert_eq!(cause(bucket.range("large", 0, 0)), BucketError::NoSuchKey);
}

#[test]
fn a_job_reads_a_prefix_and_its_results_are_objects() {
    let machine = Machine::new();
    let bucket = created(&machine);
    let polity = |line: &str| machine.polity(&line.split(' ').collect::<Vec<_>>()).ok().out;
    let read = |path: &str| fs::read_to_string(machine.path("project").join(path)).unwrap();
    for key in ["raw/a.csv", "raw/b.txt", "raw/old/a.csv", "rawer/c.csv", "lib/x"] {
        bucket.put(key, key.as_bytes(), None).unwrap();
    }
    for key in ["raw/.d.csv", "lib/.zarray", "lib/.git/HEAD"] {
        bucket.put(key, b"hidden", None).unwrap();
    }
    bucket.put("raw/large.csv", &content(3 << 19), None).unwrap();
    fs::write(machine.path("project/done.wasm"), wat::parse_str(DONE).unwrap()).unwrap();
    polity(
        "run done.wasm --each s3://data/raw/**/*.csv --input s3://data/lib --save j.toml --dry-run",
    );
    polity("run ./j.toml -o out");
    let job = read("out/.polity/job");
    let table = bucket.0.receipt(job.trim().parse().unwrap()).body.table;
    let mut names: Vec<_> = table.inputs().map(|input| input.name.clone()).collect();
    names.sort();
    assert_eq!(names, ["a.csv", "large.csv", "lib/.zarray", "lib/x", "old_a.csv"]);
    polity(&format!("get s3://polity-jobs/{} -o results", job.trim()));
    assert_eq!(read("results/.polity/stdout/old_a.csv"), "done");
    polity("verify results");

    polity("get s3://data/raw -o copy");
    assert_eq!(read("copy/old/a.csv"), "raw/old/a.csv");
    polity("name set named copy");
    polity("run done.wasm --each named/*.txt -o second");
    assert_eq!(read("second/.polity/stdout/b.txt"), "done");

    // A name and the blocks below it are all that a restore brings back.
    polity("storage gc");
    let entry = bucket.0.call(GetName { name: "data".into(), with_path: false }).unwrap().entry;
    let (cid, metadata) = (entry.cid, entry.metadata);
    bucket
        .0
        .call(SetName { name: "restored".into(), cid, metadata, ..SetName::default() })
        .unwrap();
    polity("get s3://restored/lib/x");
    assert_eq!(read("x"), "lib/x");
    // With the same time of creation, the name of a copy in another cluster could replace the original.
    let all = bucket.0.call(ListBuckets {}).unwrap();
    assert!(all[0].created < all[1].created);
}

#[test]
fn a_sync_reports_a_bucket_whose_name_another_cluster_has_taken() {
    let mut network = TestNetwork::up(1, |_| String::new());
    let tier = network.path("cold");
    fs::create_dir(&tier).unwrap();
    let node = &*network.node(0);
    node.polity(&["storage", "tier", "add", "cold", tier.to_str().unwrap()]).ok();
    let bucket = Bucket::at(&node.data);
    bucket.change(BucketChange::Create, &[]).unwrap();
    let sync = || node.polity(&["storage", "tier", "sync", "cold"]);
    let mut entry = bucket.0.call(GetName { name: "data".into(), with_path: false }).unwrap().entry;
    entry.metadata[BUCKET_FIELD]["created"] = (1_u64 << 50).into();
    // A flush may write the name again between these steps.
    until("the sync to report the name", || {
        let (name, cid, metadata) = ("data".into(), entry.cid, entry.metadata.clone());
        bucket.0.call(RemoveName { name: "data".into() }).unwrap();
        bucket.0.call(SetName { name, cid, metadata, ..SetName::default() }).ok()?;
        (sync().code != Some(0)).then_some(())
    });
    assert!(sync().err.contains("another copy of the bucket"));
    until("the warning", || node.log().contains("the tiers miss the writes").then_some(()));
    node.polity(&["name", "remove", "data"]).ok();
    sync().ok();
}

#[test]
fn deleting_an_object_makes_room_in_a_full_store() {
    let mut network = TestNetwork::up(1, |_| "[storage]\nquota_bytes = 2000000\n".into());
    let node = &*network.node(0);
    let bucket = Bucket::at(&node.data);
    bucket.change(BucketChange::Create, &[]).unwrap();
    let collect = || drop(node.polity(&["storage", "gc", "--grace", "0s"]).ok());
    bucket.put("first", &content(1 << 20), None).unwrap();
    collect();
    for bits in (0..20).rev() {
        let put = bucket.put(&bits.to_string(), &content(1 << bits), None);
        assert!(put.is_ok() || put.unwrap_err().code == Code::DiskFull);
    }
    assert_eq!(bucket.put("more", &content(9_999), None).unwrap_err().code, Code::DiskFull);
    bucket.delete("first");
    let refusal = until("the deleted object to count as unused", || {
        let message = bucket.put("more", &content(9_999), None).unwrap_err().message;
        message.contains("unused content takes 1.0 MiB").then_some(message)
    });
    assert!(refusal.contains("--grace 0s"), "{refusal}");
    let checks = node.polity(&["doctor", "--json"]).out;
    assert!(checks.contains("Unused content takes 1.0 MiB"), "{checks}");
    collect();
    bucket.put("more", &content(9_999), None).unwrap();
}

#[test]
fn a_full_store_frees_old_garbage_for_the_write_that_needs_the_room() {
    let config = "[storage]\nquota_bytes = 1000000\n[maintenance]\ngrace_ms = 0\n";
    let mut network = TestNetwork::up(1, |_| config.into());
    let bucket = Bucket::at(&network.node(0).data);
    bucket.change(BucketChange::Create, &[]).unwrap();
    for night in 0..5 {
        let data = vec![night; 400_000];
        bucket.put("nightly", &data, None).unwrap();
        assert!(bucket.get("nightly") == data);
    }
}

#[test]
fn a_cluster_decides_conditions_once_and_survives_the_loss_of_a_machine() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::with_newest_rules(dir.path());
    cluster.wait_for_voters(3);
    let dirs = [0, 1, 2].map(|n| cluster.node(n).data.clone());
    let at = |n: usize| Bucket::at(&dirs[n % 3]);
    at(1).change(BucketChange::Create, &[]).unwrap();
    for key in ["a", "b", "c", "d", "e"] {
        let lock = |n: u8| at(n.into()).put(key, &[n], Some(WriteCondition::Absent)).map(|_| n);
        let results = thread::scope(|scope| {
            [0, 1, 2, 3, 4, 5].map(|n| scope.spawn(move || lock(n))).map(|it| it.join().unwrap())
        });
        let (won, lost): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
        let winners: Vec<_> = won.into_iter().flatten().collect();
        (0..3).for_each(|n| assert_eq!(at(n).get(key), winners));
        lost.into_iter().for_each(|it| assert_eq!(cause(it), BucketError::PreconditionFailed));
    }

    let (leader, large) = (cluster.leader(), content(3 << 19));
    at(leader).put("old", b"old", None).unwrap();
    cluster.node(leader).polity(&["storage", "gc"]).ok();
    at(leader).put("large", &large, None).unwrap();
    cluster.kill(leader);
    let next = cluster.leader();
    at(next).put("later", b"later", None).unwrap();
    assert_eq!(at(next).get("old"), "old");
    at(next).delete("old");
    for n in cluster.running() {
        cluster.node(n).polity(&["storage", "gc", "--grace", "0s"]).ok();
    }
    assert!(at(next).get("large") == large);
    until("the deleted object to be collected", || {
        cluster.node(next).polity(&["storage", "gc", "--grace", "0s"]).ok();
        (!at(next).stores(b"old")).then_some(())
    });
    cluster.start(leader, &dirs[leader]);
    until("the machine to fetch what it missed", || at(leader).stores(b"later").then_some(()));

    an_object_comes_from_another_machine_while_its_tier_is_away(cluster.node(next));
}

fn an_object_comes_from_another_machine_while_its_tier_is_away(node: &Node) {
    let (bucket, tier) = (Bucket::at(&node.data), node.data.with_file_name("cold"));
    let cid = bucket.put("key", b"content", None).unwrap().unwrap().cid.to_string();
    fs::create_dir(&tier).unwrap();
    node.polity(&["storage", "tier", "add", "cold", tier.to_str().unwrap()]).ok();
    node.polity(&["storage", "move", &cid, "--to", "cold"]).ok();
    fs::rename(&tier, tier.with_file_name("away")).unwrap();
    assert_eq!(bucket.get("key"), "content");
}
