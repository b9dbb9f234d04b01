//! Tests the REST handlers of the store with the real client.

use super::{
    assert_fails,
    fake::{FakeNode, TestServer, blob},
    request, send_raw,
};
use api::{
    ApiError, Blocks, Code, HolderInfo, MaintenanceEvents, MaintenanceReport, MaintenanceTask,
    PinInfo, PinMode, Progress, ProtectedObjectInfo, Received, Reply, StorageApi, StoreStats,
    blobs_of, path,
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use identity::PublicKey;
use objects::{Block, Cid, Codec, car};
use protocol::{Time, durability::Tolerance};

/// The label, and the position after which the list of pins begins.
type PinsRequest = (Option<String>, Option<(String, Cid)>);

/// Requests that the fake node received.
#[derive(Default)]
pub(crate) struct Recorded {
    pub(crate) blocks: Vec<(Cid, Bytes)>,
    pub(crate) unpinned: Vec<(String, Cid)>,
    pub(crate) chores: Vec<MaintenanceTask>,
    pub(crate) asked: Vec<PinsRequest>,
    pub(crate) changes: Vec<api::ClusterChange>,
    pub(crate) appended: Vec<api::request::list::AppendLines>,
}

fn pin() -> PinInfo {
    PinInfo {
        label: "user".into(),
        root: root(),
        mode: PinMode::Recursive,
        name: Some("a & b".into()),
        since: Time(7),
    }
}

fn root() -> Cid {
    Cid::of(Codec::Raw, &blob())
}

fn stock() -> StoreStats {
    StoreStats { blobs: 1, bytes: 2, scrubbed: Some(Time(3)), ..StoreStats::default() }
}

fn whereabouts(object: Cid) -> ProtectedObjectInfo {
    let node = PublicKey([1; 32]);
    ProtectedObjectInfo {
        object,
        manifest: object,
        maker: node,
        durability: "4+2".parse().unwrap(),
        blocks: 1,
        bytes: 2,
        sequence: 3,
        holders: vec![HolderInfo {
            node,
            owner_name: "lab".into(),
            slots: vec![0, 5],
            shards: 2,
            bytes: 4,
            present: 1,
            absent: 1,
            unreachable: Some("gone".into()),
        }],
        unreadable: 0,
        tolerance: Some(Tolerance { owners: 1, nodes: 2 }),
    }
}

fn going() -> Progress {
    Progress::Going { blocks: 1, bytes: 10, of_bytes: Some(20) }
}

fn done() -> Progress {
    Progress::Done(MaintenanceReport::Repaired { healed: 1, missing: vec![root()] })
}

impl StorageApi for FakeNode {
    fn put_private(&self, _upload: String, blocks: Blocks) -> Reply<'_, ()> {
        self.put(blocks).map(|received| received.map(drop)).boxed()
    }

    fn put(&self, mut blocks: Blocks) -> Reply<'_, Received> {
        async move {
            let mut received = Received::default();
            while let Some(block) = blocks.next().await {
                let (cid, bytes) = block?;
                let checked = cid.check(&bytes);
                checked.map_err(|error| ApiError::new(Code::ContentMismatch, error.to_string()))?;
                received.blocks += 1;
                received.bytes += bytes.len() as u64;
                self.recorded.lock().unwrap().blocks.push((cid, bytes));
            }
            Ok(received)
        }
        .boxed()
    }

    fn maintain(&self, chore: MaintenanceTask) -> Reply<'_, MaintenanceEvents> {
        let received = match chore {
            MaintenanceTask::Verify => vec![Ok(going())],
            MaintenanceTask::Repair => vec![Ok(going()), Ok(done())],
            _ => vec![Err(ApiError::new(Code::Busy, "another one").next("wait"))],
        };
        self.recorded.lock().unwrap().chores.push(chore);
        async { Ok(stream::iter(received).boxed()) }.boxed()
    }
}

impl FakeNode {
    pub(crate) fn pins(
        &self,
        label: Option<String>,
        after: Option<(String, Cid)>,
    ) -> Reply<'_, Vec<PinInfo>> {
        self.recorded.lock().unwrap().asked.push((label, after));
        async { Ok(vec![pin()]) }.boxed()
    }

    pub(crate) fn unpin(&self, label: String, root: Cid) -> Reply<'_, ()> {
        self.recorded.lock().unwrap().unpinned.push((label, root));
        async { Ok(()) }.boxed()
    }

    pub(crate) fn store_stats(&self) -> Reply<'_, StoreStats> {
        async { Ok(stock()) }.boxed()
    }

    pub(crate) fn locate(&self, object: Cid) -> Reply<'_, Vec<ProtectedObjectInfo>> {
        async move { Ok(vec![whereabouts(object)]) }.boxed()
    }
}

fn blocks() -> Vec<(Cid, Bytes)> {
    let large = Bytes::from(vec![7; 3 << 20]);
    [blob(), large, Bytes::new()].into_iter().map(|b| (Cid::of(Codec::Raw, &b), b)).collect()
}

#[tokio::test]
async fn uploaded_blocks_arrive_unchanged() {
    let server = TestServer::start().await;
    let received = server.client().put(blobs_of(blocks())).await.unwrap();
    assert_eq!(server.node.recorded.lock().unwrap().blocks, blocks());
    let bytes = blocks().iter().map(|(_, bytes)| bytes.len() as u64).sum();
    assert_eq!(received, Received { blocks: 3, bytes });
    assert_eq!(server.client().put(blobs_of(Vec::new())).await, Ok(Received::default()));
}

#[tokio::test]
async fn an_upload_that_is_cut_or_forged_is_refused() {
    let server = TestServer::start().await;
    let block = Block { cid: root(), bytes: blob() };
    let whole = [car::header(&[]), car::section(&block)].concat();
    let put = |body: &[u8]| request("POST", path::PUT_PATH, body);
    let cut = send_raw(server.addr(), &put(&whole[..whole.len() - 1])).await;
    assert_fails(&cut, 400, Code::Malformed);
    let mut forged = whole.clone();
    *forged.last_mut().unwrap() ^= 1;
    assert_fails(&send_raw(server.addr(), &put(&forged)).await, 400, Code::ContentMismatch);
    assert_fails(&send_raw(server.addr(), &put(b"no car")).await, 400, Code::Malformed);
    assert!(server.node.recorded.lock().unwrap().blocks.is_empty());
    let failure = ApiError::new(Code::Refused, "a.csv: it changed while it was read");
    let source = stream::iter(vec![Err(failure.clone())]).boxed();
    assert_eq!(server.client().put(source).await, Err(failure));
}

#[tokio::test]
async fn pins_are_listed_by_label_and_position_and_removed() {
    let server = TestServer::start().await;
    let client = server.client();
    assert_eq!(client.pins(None, None).await, Ok(vec![pin()]));
    let position = ("job/é?&=".to_string(), root());
    assert_eq!(client.pins(Some("a b".into()), Some(position.clone())).await, Ok(vec![pin()]));
    client.unpin("a/b&c=d".into(), root()).await.unwrap();
    let recorded = server.node.recorded.lock().unwrap();
    assert_eq!(recorded.asked, [(None, None), (Some("a b".into()), Some(position))]);
    assert_eq!(recorded.unpinned, [("a/b&c=d".into(), root())]);
}

#[tokio::test]
async fn a_position_between_pins_needs_label_and_root() {
    let server = TestServer::start().await;
    let asked = request("GET", &format!("{}?after_label=x", path::PINS_PATH), b"");
    assert_fails(&send_raw(server.addr(), &asked).await, 400, Code::Malformed);
}

#[tokio::test]
async fn maintenance_reports_progress_and_whether_it_was_cut() {
    let server = TestServer::start().await;
    let client = server.client();
    assert_eq!(client.store_stats().await, Ok(stock()));
    assert_eq!(client.locate(root()).await, Ok(vec![whereabouts(root())]));
    let received: Vec<_> = client.maintain(MaintenanceTask::Repair).await.unwrap().collect().await;
    assert_eq!(received, [Ok(going()), Ok(done())]);
    let received: Vec<_> = client.maintain(MaintenanceTask::Verify).await.unwrap().collect().await;
    assert_eq!(received[0], Ok(going()));
    assert_eq!(received[1].as_ref().unwrap_err().code, Code::Cut);
    let asked = [
        MaintenanceTask::Collect { dry_run: true, grace_ms: Some(5) },
        MaintenanceTask::Pin { root: root(), mode: PinMode::Direct, name: None, from: Vec::new() },
        MaintenanceTask::Fetch {
            root: root(),
            mode: PinMode::Recursive,
            from: vec!["/x/p2p/y".into()],
        },
        MaintenanceTask::Protect { root: root(), durability: "x3".parse().unwrap() },
    ];
    for chore in asked.clone() {
        let received: Vec<_> = client.maintain(chore).await.unwrap().collect().await;
        assert_eq!(received, [Err(ApiError::new(Code::Busy, "another one").next("wait"))]);
    }
    assert_eq!(server.node.recorded.lock().unwrap().chores[2..], asked);
}
