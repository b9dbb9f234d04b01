//! Answers a box's requests about the keys of its service.
//!
//! The host passes each request to the leader of the owner's cluster, and gets no credential. The leader
//! checks that its record has this instance on that host, and puts `services/NAME/` before every key.
//! The owner consents by creating exactly that prefix.

use crate::{Services, wire::REQUEST_TIMEOUT};
use anyhow::Context;
use api::{
    ApiError, Code,
    kv::{Consistency, KeyWrite},
    request::{
        HttpRequest, Request, call,
        list::{
            AcquireLock, CommitKeys, GetKey, ListHolds, ListKeys, ListPrefixes, ReleaseLock,
            RemoveKey, RenewLock, SetKey, WatchKeys,
        },
    },
};
use bytes::Bytes;
use cluster::Leading;
use concurrency::{StreamLimits, lock};
use identity::{PublicKey, canonical};
use node_core::errors::{internal, refused};
use protocol::{
    port::{Incoming, Protocol, Stream, StreamError, read_frame, write_frame},
    service::{HostEpoch, InstanceId, message::MESSAGE_BYTES},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use snapshot::Node;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};
use tokio::{sync::Semaphore, time::timeout};

const KEYS: Protocol = Protocol("/polity/service-keys/1");
/// Maximum size of the path, the query and the body of a request together.
pub(crate) const REQUEST_BYTES: usize = 512 << 10;
const FRAME_BYTES: usize = REQUEST_BYTES + 1024;
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 1_024, strangers: 0, per_peer: 256 };
/// Requests from this host to one leader. Further ones wait.
const REQUESTS_PER_LEADER: usize = 96;
/// Open requests of all instances of one service. Further ones are refused.
const REQUESTS_PER_SERVICE: usize = 64;
/// Longer than a leader takes for any request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(100);
/// The locks of an instance that has moved or ended stay at most this long.
const MAX_LEASE_MS: u64 = 600_000;
/// What a key counts besides its name and its value, so that the quota also bounds their number.
const KEY_OVERHEAD_BYTES: usize = 128;
/// The longest text of a counter.
const COUNTER_BYTES: usize = 20;

/// An HTTP request of a box, as its host passes it on.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeyRequest {
    pub(crate) service: String,
    pub(crate) instance: InstanceId,
    pub(crate) method: String,
    /// After `/v1/kv/`.
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) body: Bytes,
}

type Answer = Result<Value, ApiError>;

/// The services that have open requests, by their ids.
#[derive(Default)]
pub(crate) struct KeyUsers(Mutex<BTreeMap<u64, Weak<KeyUser>>>);

struct KeyUser {
    requests: Semaphore,
    /// Held from the check of the quota until the write has ended.
    writing: tokio::sync::Mutex<()>,
}

/// The keys of one service.
struct ServiceKeys<'a> {
    node: &'a Node,
    prefix: String,
    quota_bytes: usize,
    max_locks: usize,
}

impl KeyRequest {
    fn decode<R: Request>(&self) -> Result<R, ApiError> {
        HttpRequest::decode(Vec::new(), &self.query, &self.body)
    }
}

impl KeyUsers {
    fn of(&self, service: u64) -> Arc<KeyUser> {
        let mut all = lock(&self.0);
        all.retain(|_, user| user.strong_count() > 0);
        let user = all.get(&service).and_then(Weak::upgrade).unwrap_or_else(|| {
            let requests = Semaphore::new(REQUESTS_PER_SERVICE);
            Arc::new(KeyUser { requests, writing: tokio::sync::Mutex::new(()) })
        });
        all.insert(service, Arc::downgrade(&user));
        user
    }
}

impl Services {
    /// Passes a request to the leader of the service's cluster, once.
    pub(crate) async fn ask_for_keys(
        &self,
        node: &Node,
        leader: PublicKey,
        request: &KeyRequest,
    ) -> Answer {
        if leader == self.me() {
            return self.answer_about_keys(node, leader, request).await;
        }
        let open = async {
            let permit = self.outgoing.permit(leader, REQUESTS_PER_LEADER).await?;
            anyhow::Ok((permit, self.home().streams.open(leader, KEYS).await?))
        };
        let opened = timeout(REQUEST_TIMEOUT, open).await.context("it takes too long").flatten();
        let (_permit, mut stream) = opened.map_err(|error| {
            let message = format!("the owner's cluster cannot be reached: {error:#}");
            ApiError::new(Code::Unavailable, message)
                .next("try again; if it stays, the owner's nodes may need an update")
        })?;
        let exchange = async {
            write_frame(&mut stream, &canonical::encode(request)).await?;
            let reply = read_frame(&mut stream, MESSAGE_BYTES).await?;
            anyhow::Ok(serde_json::from_slice::<Answer>(&reply.context("it closed the stream")?)?)
        };
        let answer = timeout(ANSWER_TIMEOUT, exchange).await.context("it takes too long").flatten();
        answer.unwrap_or_else(|error| {
            let message = format!("the owner's cluster did not answer: {error:#}");
            Err(match request.method.as_str() {
                "GET" => ApiError::new(Code::Unavailable, message).next("try again"),
                _ => ApiError::new(Code::OutcomeUnknown, message)
                    .next("read the key, or repeat the write with its version as a condition"),
            })
        })
    }

    pub(crate) fn serve_keys(
        self,
        node: Node,
    ) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
        let (chain, streams) = (self.home().chain.clone(), self.home().streams.clone());
        chain.serve_peers(streams, KEYS, STREAM_LIMITS, move |Incoming { peer, stream }| {
            let (services, node) = (self.clone(), node.clone());
            async move { services.serve_key_stream(&node, peer, stream).await }
        })
    }

    async fn serve_key_stream(
        &self,
        node: &Node,
        host: PublicKey,
        mut stream: Stream,
    ) -> anyhow::Result<()> {
        let frame = timeout(REQUEST_TIMEOUT, read_frame(&mut stream, FRAME_BYTES)).await??;
        let request: KeyRequest =
            canonical::parse(&frame.context("it sent nothing")?, FRAME_BYTES)?;
        let answer = serde_json::to_vec(&self.answer_about_keys(node, host, &request).await)?;
        timeout(REQUEST_TIMEOUT, write_frame(&mut stream, &answer)).await??;
        Ok(timeout(REQUEST_TIMEOUT, futures::AsyncWriteExt::close(&mut stream)).await??)
    }

    async fn answer_about_keys(
        &self,
        node: &Node,
        host: PublicKey,
        request: &KeyRequest,
    ) -> Answer {
        self.check_instance(host, request).await?;
        let user = self.key_users.of(request.instance.service);
        let _permit = user.requests.try_acquire().map_err(|_| too_many_requests())?;
        let keys = ServiceKeys::of(node, &request.service).await?;
        // A request that has waited is checked again, because the instance may have moved meanwhile.
        match (request.method.as_str(), request.path.as_str()) {
            ("GET", "key") => {
                let it: GetKey = request.decode()?;
                keys.relative(call(&**node, GetKey { key: keys.full(&it.key), ..it }).await?)
            }
            ("GET", "keys") => {
                let mut it: ListKeys = request.decode()?;
                it.prefix = keys.full(&it.prefix);
                it.after = it.after.map(|after| keys.full(&after));
                keys.relative(call(&**node, it).await?)
            }
            ("GET", "changes") => {
                let it: WatchKeys = request.decode()?;
                let updates = call(&**node, WatchKeys { key: keys.full(&it.key), ..it }).await?;
                self.check_instance(host, request).await?;
                keys.relative(updates)
            }
            ("POST", "key" | "commits") => {
                let turn = timeout(REQUEST_TIMEOUT, user.writing.lock()).await;
                let _writing = turn.map_err(|_| too_many_requests())?;
                self.check_instance(host, request).await?;
                match request.path.as_str() {
                    "key" => keys.set(request.decode()?).await,
                    _ => keys.commit(request.decode()?).await,
                }
            }
            ("DELETE", "key") => {
                let it: RemoveKey = request.decode()?;
                keys.relative(call(&**node, RemoveKey { key: keys.full(&it.key), ..it }).await?)
            }
            ("POST", "locks") => {
                let it: AcquireLock = request.decode()?;
                check_lease(it.lease_ms)?;
                keys.check_locks().await?;
                let held = call(&**node, AcquireLock { key: keys.full(&it.key), ..it }).await?;
                if let Err(error) = self.check_instance(host, request).await {
                    call(&**node, ReleaseLock { key: held.key, fence: held.fence }).await?;
                    return Err(error);
                }
                keys.relative(held)
            }
            ("POST", "locks/renewals") => {
                let it: RenewLock = request.decode()?;
                check_lease(it.lease_ms)?;
                keys.relative(call(&**node, RenewLock { key: keys.full(&it.key), ..it }).await?)
            }
            ("DELETE", "locks") => {
                let it: ReleaseLock = request.decode()?;
                call(&**node, ReleaseLock { key: keys.full(&it.key), ..it }).await?;
                Ok(Value::Null)
            }
            _ => Err(ApiError::new(Code::Unsupported, "a box has no such request about keys")
                .next("use key, keys, changes, commits or locks below /v1/kv/")),
        }
    }

    /// Checks that the instance runs on this host now. Only the leader answers, so that one node sees
    /// all writes of a service.
    async fn check_instance(&self, host: PublicKey, request: &KeyRequest) -> Result<(), ApiError> {
        if !matches!(self.home().cluster.watch_leadership().now(), Leading::Yes(_)) {
            let message = "the owner's cluster is changing its leader";
            return Err(ApiError::new(Code::Unavailable, message).next("try again"));
        }
        let is_there = match self.record(&request.service).await {
            Ok(record) => {
                let instances = record.deployments().flat_map(|it| it.instances.values());
                let places = instances.filter_map(|it| it.host);
                is_placed(request.instance, host, record.instance_id(0), places)
            }
            Err(error) if error.code == Code::NotFound => false,
            Err(error) => return Err(error),
        };
        let message = "this instance has ended or moved, so it has no keys";
        if is_there { Ok(()) } else { Err(ApiError::new(Code::Unauthorized, message)) }
    }
}

impl<'a> ServiceKeys<'a> {
    async fn of(node: &'a Node, service: &str) -> Result<Self, ApiError> {
        let prefix = format!("services/{service}/");
        let create = format!("its owner runs: polity kv create {prefix} --consistency cluster");
        let prefixes = call(&**node, ListPrefixes::default()).await?;
        let found = prefixes.iter().find(|it| it.prefix == prefix).map(|it| it.consistency);
        let (quota_bytes, max_locks) = match found {
            Some(Consistency::Cluster) => (1 << 20, 256),
            Some(Consistency::Ledger) => (64 << 10, 16),
            // Without a quorum no node knows how much the service has stored.
            Some(other) => {
                let message = format!("{prefix} is {other}, and a box needs cluster or ledger");
                return Err(refused(message).next(format!("after removing the prefix, {create}")));
            }
            None => {
                let message = format!("the service {service} has no prefix of keys");
                return Err(ApiError::new(Code::NotFound, message).next(create));
            }
        };
        Ok(Self { node, prefix, quota_bytes, max_locks })
    }

    fn full(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    /// An answer as JSON, with the keys as the box calls them.
    fn relative(&self, answer: impl Serialize) -> Answer {
        let mut answer = serde_json::to_value(answer).map_err(internal)?;
        let strip = |field: Option<&mut Value>| {
            if let Some(Value::String(key)) = field
                && let Some(rest) = key.strip_prefix(self.prefix.as_str())
            {
                *key = rest.to_string();
            }
        };
        strip(answer.get_mut("key"));
        strip(answer.get_mut("next"));
        for entry in answer.get_mut("keys").and_then(Value::as_array_mut).into_iter().flatten() {
            strip(entry.get_mut("key"));
        }
        Ok(answer)
    }

    async fn set(&self, mut request: SetKey) -> Answer {
        request.key = self.full(&request.key);
        let SetKey { key, value, base64, add, .. } = request.clone();
        self.check_quota(&[KeyWrite { key, value, base64, add, ..KeyWrite::default() }]).await?;
        self.relative(call(&**self.node, request).await?)
    }

    async fn commit(&self, mut request: CommitKeys) -> Answer {
        for change in &mut request.changes {
            change.key = self.full(&change.key);
        }
        self.check_quota(&request.changes).await?;
        self.relative(call(&**self.node, request).await?)
    }

    /// The leader's own copy has every write that it has answered.
    async fn check_quota(&self, changes: &[KeyWrite]) -> Result<(), ApiError> {
        let (mut sizes, mut after) = (BTreeMap::new(), None);
        loop {
            let list = ListKeys { prefix: self.prefix.clone(), after, limit: None, local: true };
            let page = call(&**self.node, list).await?;
            for entry in page.keys {
                let size = entry.bytes().map_or(0, <[u8]>::len);
                sizes.insert(entry.key, size);
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        if fits(sizes, changes, self.quota_bytes) {
            return Ok(());
        }
        let message = format!("the keys of a service may take {} KiB", self.quota_bytes >> 10);
        Err(ApiError::new(Code::TooLarge, message)
            .next("remove keys, or keep large data in the service's state"))
    }

    /// Requests that are already waiting can exceed the limit, by at most [`REQUESTS_PER_SERVICE`].
    async fn check_locks(&self) -> Result<(), ApiError> {
        let holds = call(&**self.node, ListHolds {}).await?;
        let own = holds.iter().filter(|it| it.keys.iter().any(|key| key.starts_with(&self.prefix)));
        if own.count() < self.max_locks {
            return Ok(());
        }
        Err(ApiError::new(Code::Busy, format!("a service may hold {} locks", self.max_locks))
            .next("release a lock, or wait for the end of its lease"))
    }
}

/// Whether an instance is on this host. `service` is the id of any instance of the recorded service.
fn is_placed(
    instance: InstanceId,
    host: PublicKey,
    service: InstanceId,
    mut places: impl Iterator<Item = HostEpoch>,
) -> bool {
    let epoch = instance.epoch;
    instance == InstanceId { epoch, ..service }
        && places.any(|it| it == HostEpoch { node: host, epoch })
}

/// Whether the keys stay within the quota, or at least do not grow. `sizes` has those of the values.
fn fits(mut sizes: BTreeMap<String, usize>, changes: &[KeyWrite], quota_bytes: usize) -> bool {
    let total = |sizes: &BTreeMap<String, usize>| -> usize {
        sizes.iter().map(|(key, size)| key.len() + size + KEY_OVERHEAD_BYTES).sum()
    };
    let before = total(&sizes);
    for change in changes {
        let text = change.value.as_ref().map(String::len);
        let bytes = change.base64.as_ref().map(|it| it.0.len());
        if let Some(size) = text.or(bytes).or(change.add.map(|_| COUNTER_BYTES)) {
            sizes.insert(change.key.clone(), size);
        } else if change.remove {
            sizes.remove(&change.key);
        }
    }
    total(&sizes) <= quota_bytes.max(before)
}

fn check_lease(lease_ms: Option<u64>) -> Result<(), ApiError> {
    if lease_ms.is_none_or(|it| it <= MAX_LEASE_MS) {
        return Ok(());
    }
    Err(ApiError::new(Code::Malformed, format!("a box's lease lasts at most {MAX_LEASE_MS} ms"))
        .next("take a shorter lease, and renew it"))
}

fn too_many_requests() -> ApiError {
    ApiError::new(Code::Busy, "the service has too many open requests about keys").next("try again")
}

#[cfg(test)]
mod tests {
    use super::{KEY_OVERHEAD_BYTES, fits, is_placed};
    use api::kv::KeyWrite;
    use identity::PublicKey;
    use protocol::service::{HostEpoch, InstanceId};
    use std::collections::BTreeMap;

    #[test]
    fn only_the_present_host_of_an_instance_has_its_keys() {
        let [owner, host, other] = [1, 2, 3].map(|byte| PublicKey([byte; 32]));
        let instance = InstanceId { owner, service: 7, epoch: 2 };
        let check = |claimed: InstanceId, sender: PublicKey| {
            let places = [HostEpoch { node: host, epoch: 2 }, HostEpoch { node: other, epoch: 3 }];
            is_placed(claimed, sender, InstanceId { epoch: 0, ..instance }, places.into_iter())
        };
        assert!(check(instance, host));
        assert!(!check(instance, other), "the host of another instance");
        assert!(!check(InstanceId { epoch: 1, ..instance }, host), "an instance that has moved");
        assert!(!check(InstanceId { service: 6, ..instance }, host), "a removed service");
        assert!(!check(InstanceId { owner: other, ..instance }, host), "another owner's service");
    }

    #[test]
    fn a_write_fits_if_it_stays_within_the_quota_or_adds_nothing() {
        let set = |key: &str, size: usize| KeyWrite {
            key: key.into(),
            value: Some("x".repeat(size)),
            ..KeyWrite::default()
        };
        let remove = KeyWrite { key: "a".into(), remove: true, ..KeyWrite::default() };
        let stored = |size: usize| BTreeMap::from([("a".to_string(), size)]);
        let quota = KEY_OVERHEAD_BYTES + 101;
        assert!(fits(stored(1), &[set("a", 100)], quota));
        assert!(!fits(stored(1), &[set("a", 101)], quota));
        assert!(!fits(stored(1), &[set("b", 0)], quota));
        assert!(fits(stored(100), &[remove, set("b", 100)], quota));
        assert!(fits(stored(500), &[set("a", 400)], quota));
    }
}
