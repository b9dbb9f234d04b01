//! The index, listings, conditions and directories, against a sorted map.

use crate::{
    directory::directory,
    flush::{UPLOAD_LIFETIME_MS, abandoned},
    keys,
    tree::Trees,
    view::View,
    write::Write,
};
use api::{
    buckets::{BucketError, Listed, WriteCondition},
    request::list::ListObjects,
};
use bytes::Bytes;
use concurrency::lock;
use futures::{FutureExt, future::ready};
use objects::{Cid, Codec};
use protocol::Time;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex},
};
use work::buckets::Record;

struct TestBucket {
    view: View,
    blocks: Arc<Mutex<HashMap<Cid, Bytes>>>,
}

impl TestBucket {
    fn with(objects: &[&str]) -> Self {
        let empty = Trees::empty();
        let blocks = Arc::new(Mutex::new(HashMap::from([(empty.cid, empty.bytes)])));
        let stored = blocks.clone();
        let trees = Arc::new(Trees::new(move |cid| ready(Ok(lock(&stored)[&cid].clone())).boxed()));
        let changes = objects.iter().map(|key| (keys::object(key), Some(record(0)))).collect();
        Self { view: View { trees, root: Some(empty.cid), changes }, blocks }
    }

    /// Returns the size of the new blocks.
    async fn flush(&mut self) -> usize {
        let changes: Vec<_> = std::mem::take(&mut self.view.changes).into_iter().collect();
        let (root, new) = self.view.trees.update(self.view.root.unwrap(), &changes).await.unwrap();
        self.view.root = Some(root);
        let bytes = new.iter().map(|block| block.bytes.len()).sum();
        lock(&self.blocks).extend(new.into_iter().map(|block| (block.cid, block.bytes)));
        bytes
    }

    async fn list_all(&self, mut request: ListObjects) -> Vec<String> {
        let mut all = Vec::new();
        loop {
            let page = self.view.list(&request).await.unwrap();
            let mut names = page.prefixes;
            names.extend(page.objects.into_iter().map(|object| object.key));
            names.sort();
            let is_full = names.len() == request.limit as usize;
            all.extend(names);
            let Some(next) = page.next else { return all };
            assert!(is_full && next > request.after);
            request.after = next;
        }
    }
}

fn record(time: u64) -> Record {
    let (cid, etag, attributes) = (Cid::of(Codec::Raw, &[]), time.to_string(), Vec::new());
    Record { cid, size_bytes: 0, dag_size_bytes: 0, etag, modified: Time(time), attributes }
}

#[tokio::test]
async fn reads_and_paged_listings_agree_with_a_sorted_map() {
    let mut state = 1_u64;
    let mut random = |below: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % below
    };
    // Long keys make the tree deep. The others are at the edges of Unicode's ranges.
    let long = "x".repeat(250);
    let pieces = ["a", "/", "\0", "é", "\u{d7ff}", "\u{e000}", "\u{10ffff}", &long, &long];
    let (mut bucket, mut model) = (TestBucket::with(&[]), BTreeMap::new());
    for round in 0..24 {
        for _ in 0..random(500) {
            let key: String =
                (0..=random(8).min(3)).map(|_| pieces[random(pieces.len())]).collect();
            let stored = keys::object(&key);
            assert_eq!(bucket.view.get(&stored).await.unwrap(), model.remove(&key));
            let new = (random(24) >= round).then(|| record(round as u64));
            model.extend(new.clone().map(|record| (key, record)));
            bucket.view.changes.insert(stored, new);
        }
        for delimiter in ["", pieces[random(7)], "a/"] {
            let prefix = ["", pieces[random(7)]][random(2)];
            let shown = |key: &String| {
                let at =
                    key.strip_prefix(prefix)?.find(delimiter).filter(|_| !delimiter.is_empty());
                Some(
                    key[..at.map_or(key.len(), |at| prefix.len() + at + delimiter.len())]
                        .to_string(),
                )
            };
            let expected: BTreeSet<_> = model.keys().filter_map(shown).collect();
            let (prefix, delimiter, limit) =
                (prefix.into(), delimiter.into(), 1 + random(9) as u32);
            let request = ListObjects { prefix, delimiter, limit, ..ListObjects::default() };
            assert_eq!(bucket.list_all(request).await, Vec::from_iter(expected));
        }
        bucket.flush().await;
    }
    bucket.view.changes.extend(model.keys().map(|key| (keys::object(key), None)));
    bucket.flush().await;
    assert_eq!(bucket.view.root, Some(Trees::empty().cid));
}

#[tokio::test]
async fn a_write_replaces_only_the_nodes_above_its_key() {
    let mut bucket = TestBucket::with(&[]);
    bucket.view.changes.extend((0..20_000).map(|n| (format!("o{n:08}"), Some(record(n)))));
    assert!(bucket.flush().await > 1 << 20);
    bucket.view.changes.insert("o00009000x".into(), Some(record(1)));
    assert!(bucket.flush().await < 24 << 10);
}

#[tokio::test]
async fn the_stored_form_of_a_leaf_is_unchanged() {
    let mut bucket = TestBucket::with(&["k"]);
    bucket.flush().await;
    let expected = [
        &b"\xa1\x74polity bucket leaf 1\x81\x82\x62ok\xa5\x61c\xd8\x2a\x58\x25\0"[..],
        &record(0).cid.to_bytes(),
        b"\x61d\0\x61e\x610\x61m\0\x61s\0",
    ];
    assert_eq!(lock(&bucket.blocks)[&bucket.view.root.unwrap()], expected.concat());
}

#[tokio::test]
async fn a_failed_condition_names_its_cause() {
    let bucket = TestBucket::with(&["old"]);
    for (key, condition, expected) in [
        ("new", WriteCondition::Absent, None),
        ("old", WriteCondition::Absent, Some(BucketError::PreconditionFailed)),
        ("old", WriteCondition::Etag("0".into()), None),
        ("old", WriteCondition::Etag("1".into()), Some(BucketError::PreconditionFailed)),
        ("new", WriteCondition::Present, Some(BucketError::NoSuchKey)),
    ] {
        let changes = vec![(keys::object(key), None)];
        let write = Write { changes, condition: Some(condition), ..Write::default() };
        let error = write.decide(&bucket.view).await.err();
        assert_eq!(error.map(|error| BucketError::of(&error).unwrap().0), expected);
    }
}

#[tokio::test]
async fn uploads_expire_with_their_parts_unless_one_is_recent() {
    let (mut bucket, id) = (TestBucket::with(&[]), |n: u32| format!("{n:032x}"));
    for n in 0..2_000 {
        bucket.view.changes.insert(keys::upload("k", &id(n)).unwrap(), Some(record(0)));
        bucket.view.changes.insert(keys::part(&id(n), 1), Some(record(u64::from(n % 1_000 == 7))));
    }
    let mut uploads = keys::with_prefix(keys::UPLOADS.into());
    loop {
        bucket.flush().await;
        let writes = abandoned(&bucket.view, &mut uploads, Time(UPLOAD_LIFETIME_MS)).await.unwrap();
        if writes.is_empty() {
            break;
        }
        for write in writes {
            let changes = write.decide(&bucket.view).await.unwrap();
            bucket.view.changes.extend(changes);
        }
    }
    let (mut all, mut count) = (keys::all(), 0);
    while bucket.view.next(&mut all).await.unwrap().is_some() {
        count += 1;
    }
    assert_eq!(count, 4);
    let of = Listed::Uploads { after_upload: Some(id(7)) };
    let request = ListObjects { of, after: "k".into(), limit: 9, ..ListObjects::default() };
    let left = bucket.view.list(&request).await.unwrap().objects;
    assert_eq!(left.into_iter().map(|it| it.upload).collect::<Vec<_>>(), [Some(id(1_007))]);
}

#[tokio::test]
async fn keys_that_are_not_paths_make_no_directory() {
    for objects in [&["a", "a/b"][..], &["../a"], &["a//b"], &["/a"], &["a\0"]] {
        let error = directory(&TestBucket::with(objects).view, "").await.unwrap_err();
        assert!(error.message.contains("not all paths of files"), "{error}");
    }
    let marked = TestBucket::with(&["d/", "d/a.b", "d/a/", "d/a/c", "e"]);
    let plain = TestBucket::with(&["a.b", "a/c"]);
    assert_eq!(
        directory(&marked.view, "d/").await.unwrap(),
        directory(&plain.view, "").await.unwrap()
    );
}
