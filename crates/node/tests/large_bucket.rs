//! A cluster keeps a bucket of four times its machines' quota, with their tiers on an S3 server.

#[expect(dead_code, reason = "only the tests of connectors put objects on the server")]
#[path = "../../products/streams/dataflow/tests/connectors/servers/s3.rs"]
mod server;

use crate::{
    buckets::{Bucket, object},
    cluster::test_cluster::TestCluster,
    storage::random_bytes,
    test_network::until,
};
use api::{
    Code,
    buckets::{Attributes, BucketChange, NewObject},
    request::list::{GetTiers, LocateContent},
    tiers::ContentLocation,
};
use client::DataDir;
use objects::{Cid, Codec};
use server::{S3, TEMPORARY};
use std::{fs, path::PathBuf};

const MIB: usize = 1 << 20;
const QUOTA_BYTES: usize = 12 * MIB;
/// With such parts, the chunks of the joined object are new blocks.
const PART_BYTES: usize = 5 * MIB + 3;
/// The sizes of the objects. They add up to over four times the quota.
const SIZES: [usize; 12] =
    [MIB, 0, 7 * MIB, 1, 13 * MIB, 999, 3 * MIB + 1, 70_000, 5 * MIB, 11 * MIB, 4 * MIB, 4 * MIB];

struct Lab {
    cluster: TestCluster,
    dirs: [PathBuf; 3],
    /// The content of each acknowledged object. Its key is its position.
    written: Vec<Vec<u8>>,
}

#[test]
fn a_bucket_of_four_quotas_survives_the_loss_of_the_leader_and_outages_of_the_tiers() {
    let (dir, server) = (tempfile::tempdir().unwrap(), S3::start());
    let mut lab = Lab::start(TestCluster::with_newest_rules(dir.path()), &server);
    let leader = lab.cluster.leader();
    let (second, third) = ((leader + 1) % 3, (leader + 2) % 3);
    lab.at(leader).change(BucketChange::Create, &[]).unwrap();
    let deleted = lab.fetch_and_delete_missed_object(second, leader);

    for size_bytes in SIZES {
        lab.write(leader, size_bytes).unwrap();
    }
    assert!(lab.written.iter().map(Vec::len).sum::<usize>() >= 4 * QUOTA_BYTES);
    let killed = lab.cluster.leader();
    lab.cluster.kill(killed);
    until("another leader", || lab.at((killed + 1) % 3).range("0", 0, 0).ok());
    lab.assert_reads((killed + 1) % 3);
    lab.cluster.start(killed, &lab.dirs[killed]);
    lab.wait_for_copies();
    assert_eq!(lab.locate(second, &deleted.to_string()).hot_bytes, 0);

    // Reading object 4, which is larger than the store, leaves object 0 only in the tiers.
    (0..3).for_each(|n| lab.assert_reads_object(n, 4));
    lab.set_secret(third, "wrong");
    let refusal = (0..=QUOTA_BYTES / MIB).find_map(|_| lab.write(third, MIB).err()).unwrap();
    assert_eq!(refusal.code, Code::DiskFull);
    assert!(refusal.message.contains("the cold tier failed"), "{refusal}");
    lab.assert_reads_object(third, 0);
    lab.set_secret(third, "right");
    lab.write(third, MIB).unwrap();

    lab.write_through_slow_tier(second);
    lab.wait_for_copies();
    lab.assert_reads(killed);
    for n in 0..3 {
        assert!(lab.at(n).0.call(GetTiers {}).unwrap().hot_bytes <= QUOTA_BYTES as u64 * 17 / 16);
    }
}

impl Lab {
    fn start(mut cluster: TestCluster, server: &S3) -> Self {
        let dirs = [0, 1, 2].map(|n| cluster.node(n).data.clone());
        let mut lab = Self { cluster, dirs: dirs.clone(), written: Vec::new() };
        for (n, dir) in dirs.iter().enumerate() {
            lab.cluster.stop(n);
            fs::write(dir.join("config.toml"), format!("[storage]\nquota_bytes = {QUOTA_BYTES}\n"))
                .unwrap();
            lab.cluster.start(n, dir);
            lab.set_secret(n, "right");
            let address = server.address(&format!("private/{n}"));
            let add = format!("storage tier add cold {} --secret s3 --access-key ann", address.url);
            lab.polity(n, &format!("{add} --endpoint {} --key-file {n}.key", address.endpoint));
        }
        lab
    }

    fn at(&self, n: usize) -> Bucket {
        Bucket::at(&self.dirs[n])
    }

    fn polity(&mut self, n: usize, line: &str) -> String {
        self.cluster.node(n).polity(&Vec::from_iter(line.split(' '))).ok().out.trim().into()
    }

    fn set_secret(&self, n: usize, secret: &str) {
        DataDir::at(&self.dirs[n]).set_secret("s3", secret).unwrap();
    }

    fn locate(&self, n: usize, content: &str) -> ContentLocation {
        self.at(n).0.call(LocateContent { content: content.into() }).unwrap()
    }

    /// Writes the next object, in parts if it is large.
    fn write(&mut self, n: usize, size_bytes: usize) -> Result<(), api::ApiError> {
        let (bucket, key) = (self.at(n), self.written.len().to_string());
        let content = random_bytes(self.written.len() as u64 + 1, size_bytes);
        if size_bytes <= PART_BYTES {
            bucket.put(&key, &content, None)?;
        } else {
            let attributes = Attributes::new();
            let start =
                BucketChange::StartUpload { key: key.clone(), attributes: attributes.clone() };
            let upload = bucket.change(start, &[])?.unwrap().upload.unwrap();
            let mut parts = Vec::new();
            for (number, data) in (1..).zip(content.chunks(PART_BYTES)) {
                let (upload, part) = (upload.clone(), object(&key));
                parts.push((number, part.etag.clone()));
                bucket.change(BucketChange::PutPart { upload, number, part }, data)?;
            }
            let (etag, condition) = ("joined".into(), None);
            let end =
                BucketChange::CompleteUpload { key, upload, parts, etag, attributes, condition };
            bucket.change(end, &[])?;
        }
        self.written.push(content);
        Ok(())
    }

    /// Leaves a block on machine `n` that it has fetched, and that no name reaches.
    fn fetch_and_delete_missed_object(&mut self, n: usize, writer: usize) -> Cid {
        self.cluster.stop(n);
        self.at(writer).put("missed", b"missed", None).unwrap();
        self.cluster.start(n, &self.dirs[n]);
        until("the machine to fetch what it missed", || self.at(n).stores(b"missed").then_some(()));
        self.at(writer).delete("missed");
        Cid::of(Codec::Raw, b"missed")
    }

    /// Writes an object whose content is only in a tier that answers after other machines give up.
    fn write_through_slow_tier(&mut self, n: usize) {
        let (content, file) = (b"slow".to_vec(), self.cluster.dir.join("slow"));
        fs::write(&file, &content).unwrap();
        let cid = self.polity(n, &format!("put {}", file.display()));
        self.polity(n, &format!("storage move {cid} --to cold"));
        self.set_secret(n, &TEMPORARY.replace("echo", "sleep 7; echo"));
        let key = self.written.len().to_string();
        let objects = vec![NewObject { cid: Some(cid.parse().unwrap()), ..object(&key) }];
        self.at(n).change(BucketChange::Put { objects, condition: None }, &[]).unwrap();
        self.written.push(content);
        self.set_secret(n, "right");
    }

    fn wait_for_copies(&mut self) {
        self.cluster.wait_for_voters(3);
        let size_bytes = self.written.iter().map(Vec::len).sum::<usize>() as u64;
        for n in 0..3 {
            until("each machine to have the whole bucket", || {
                let found = self.locate(n, "data");
                (found.missing_blocks == 0 && found.bytes >= size_bytes).then_some(())
            });
        }
    }

    fn assert_reads(&self, n: usize) {
        (0..self.written.len()).for_each(|key| self.assert_reads_object(n, key));
    }

    fn assert_reads_object(&self, n: usize, key: usize) {
        let (bucket, mut read) = (self.at(n), Vec::new());
        loop {
            let piece = bucket.range(&key.to_string(), read.len() as u64, u64::MAX).unwrap();
            if piece.is_empty() {
                break;
            }
            read.extend_from_slice(&piece);
        }
        assert!(read == self.written[key], "machine {n} has changed object {key}");
    }
}
