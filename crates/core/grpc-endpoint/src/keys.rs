//! The service `Keys`.

use crate::{
    error::{malformed, status},
    fields::{known, timestamp},
    pb::{self, key_write, keys_server::Keys, set_key_request},
    session::{Messages, RpcResult, Session},
};
use api::{
    ApiError, Code,
    kv::{
        Base64, Consistency, Guarantee, KeyInfo, KeyWrite, LockInfo, LostWrite, PrefixInfo, SetInfo,
    },
    request::list::{
        AcquireLock, ChangeSet, CommitKeys, CreatePrefix, GetKey, GetSet, ListKeys, ListPrefixes,
        ReleaseLock, RemoveKey, RemovePrefix, RenewLock, SetKey, WatchKeys,
    },
};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use protocol::kv::MAX_CHANGES;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl Keys for Session {
    type WatchKeysStream = Messages<pb::KeyUpdates>;

    async fn create_prefix(&self, request: Request<pb::Prefix>) -> RpcResult<pb::Prefix> {
        let pb::Prefix { prefix, consistency } = request.into_inner();
        let consistency = match known("consistency", consistency).map_err(status)? {
            pb::Consistency::Cluster => Consistency::Cluster,
            pb::Consistency::Ledger => Consistency::Ledger,
            pb::Consistency::Eventual => Consistency::Eventual,
            pb::Consistency::Hybrid => Consistency::Hybrid,
            pb::Consistency::Unspecified => {
                return Err(status(malformed("consistency", "it is missing")));
            }
        };
        Ok(Response::new(self.call(CreatePrefix { prefix, consistency }).await?.into()))
    }

    async fn list_prefixes(
        &self,
        request: Request<pb::ListPrefixesRequest>,
    ) -> RpcResult<pb::ListPrefixesResponse> {
        let prefixes = self.call(ListPrefixes { owner: request.into_inner().owner }).await?;
        let prefixes = prefixes.into_iter().map(Into::into).collect();
        Ok(Response::new(pb::ListPrefixesResponse { prefixes }))
    }

    async fn remove_prefix(
        &self,
        request: Request<pb::RemovePrefixRequest>,
    ) -> RpcResult<pb::RemovePrefixResponse> {
        self.call(RemovePrefix { prefix: request.into_inner().prefix }).await?;
        Ok(Response::new(pb::RemovePrefixResponse {}))
    }

    async fn get_key(&self, request: Request<pb::GetKeyRequest>) -> RpcResult<pb::Key> {
        let pb::GetKeyRequest { key, local } = request.into_inner();
        Ok(Response::new(self.call(GetKey { key, local }).await?.into()))
    }

    async fn set_key(&self, request: Request<pb::SetKeyRequest>) -> RpcResult<pb::Key> {
        let pb::SetKeyRequest { key, change, if_version, fence } = request.into_inner();
        let (base64, add) = match change {
            Some(set_key_request::Change::Value(value)) => (Some(Base64(value)), None),
            Some(set_key_request::Change::Add(number)) => (None, Some(number)),
            None => return Err(status(malformed("change", "set either 'value' or 'add'"))),
        };
        let request = SetKey { key, value: None, base64, add, if_version, fence };
        Ok(Response::new(self.call(request).await?.into()))
    }

    async fn remove_key(&self, request: Request<pb::RemoveKeyRequest>) -> RpcResult<pb::Key> {
        let pb::RemoveKeyRequest { key, if_version, fence } = request.into_inner();
        Ok(Response::new(self.call(RemoveKey { key, if_version, fence }).await?.into()))
    }

    async fn list_keys(
        &self,
        request: Request<pb::ListKeysRequest>,
    ) -> RpcResult<pb::ListKeysResponse> {
        let pb::ListKeysRequest { prefix, after, limit, local } = request.into_inner();
        let after = after.filter(|after| !after.is_empty());
        let page = self.call(ListKeys { prefix, after, limit, local }).await?;
        Ok(Response::new(pb::ListKeysResponse {
            keys: keys_of(page.keys),
            next: page.next,
            cursor: page.cursor,
            guarantee: guarantee_of(page.guarantee),
        }))
    }

    async fn watch_keys(
        &self,
        request: Request<pb::WatchKeysRequest>,
    ) -> RpcResult<Self::WatchKeysStream> {
        let pb::WatchKeysRequest { key, cursor } = request.into_inner();
        let first = WatchKeys { key, cursor, wait_ms: Some(0) };
        // Nothing queues up for a slow client: the next request starts once it has read an answer.
        let answers = stream::try_unfold((self.clone(), first), |(session, request)| async move {
            let key = request.key.clone();
            let updates = session.call(request).await?;
            let next = WatchKeys { key, cursor: Some(updates.cursor.clone()), wait_ms: None };
            Ok::<_, Status>(Some((updates, (session, next))))
        });
        let messages = answers.map_ok(|updates| pb::KeyUpdates {
            keys: keys_of(updates.keys),
            cursor: updates.cursor,
            guarantee: guarantee_of(updates.guarantee),
        });
        Ok(Response::new(messages.boxed()))
    }

    async fn commit_keys(
        &self,
        request: Request<pb::CommitKeysRequest>,
    ) -> RpcResult<pb::CommitKeysResponse> {
        let changes = request.into_inner().changes;
        // An empty change has two bytes in a message, and over a hundred in memory.
        if changes.len() > MAX_CHANGES {
            let message = format!("a commit has at most {MAX_CHANGES} keys");
            return Err(status(ApiError::new(Code::TooLarge, message)));
        }
        let changes = changes.into_iter().map(write_of).collect();
        let commit = self.call(CommitKeys { changes }).await?;
        Ok(Response::new(pb::CommitKeysResponse {
            keys: keys_of(commit.keys),
            guarantee: guarantee_of(commit.guarantee),
            height: commit.height.map(|height| height.0),
            pending: commit.pending,
        }))
    }

    async fn acquire_lock(&self, request: Request<pb::AcquireLockRequest>) -> RpcResult<pb::Lock> {
        let pb::AcquireLockRequest { key, holder, lease_ms, wait_ms } = request.into_inner();
        Ok(Response::new(self.call(AcquireLock { key, holder, lease_ms, wait_ms }).await?.into()))
    }

    async fn renew_lock(&self, request: Request<pb::RenewLockRequest>) -> RpcResult<pb::Lock> {
        let pb::RenewLockRequest { key, fence, lease_ms } = request.into_inner();
        Ok(Response::new(self.call(RenewLock { key, fence, lease_ms }).await?.into()))
    }

    async fn release_lock(
        &self,
        request: Request<pb::ReleaseLockRequest>,
    ) -> RpcResult<pb::ReleaseLockResponse> {
        let pb::ReleaseLockRequest { key, fence } = request.into_inner();
        self.call(ReleaseLock { key, fence }).await?;
        Ok(Response::new(pb::ReleaseLockResponse {}))
    }

    async fn get_set(&self, request: Request<pb::GetSetRequest>) -> RpcResult<pb::SetMembers> {
        Ok(Response::new(self.call(GetSet { key: request.into_inner().key }).await?.into()))
    }

    async fn change_set(
        &self,
        request: Request<pb::ChangeSetRequest>,
    ) -> RpcResult<pb::SetMembers> {
        let pb::ChangeSetRequest { key, add, remove } = request.into_inner();
        Ok(Response::new(self.call(ChangeSet { key, add, remove }).await?.into()))
    }
}

fn write_of(pb::KeyWrite { key, change, if_version, fence }: pb::KeyWrite) -> KeyWrite {
    let write = KeyWrite { key, if_version, fence, ..KeyWrite::default() };
    match change {
        Some(key_write::Change::Value(value)) => KeyWrite { base64: Some(Base64(value)), ..write },
        Some(key_write::Change::Add(number)) => KeyWrite { add: Some(number), ..write },
        Some(key_write::Change::Remove(remove)) => KeyWrite { remove, ..write },
        None => write,
    }
}

fn keys_of(keys: Vec<KeyInfo>) -> Vec<pb::Key> {
    keys.into_iter().map(Into::into).collect()
}

fn value_of(text: Option<String>, base64: Option<Base64>) -> Option<Bytes> {
    text.map(Bytes::from).or(base64.map(|bytes| bytes.0))
}

fn consistency_of(consistency: Consistency) -> i32 {
    i32::from(match consistency {
        Consistency::Cluster => pb::Consistency::Cluster,
        Consistency::Ledger => pb::Consistency::Ledger,
        Consistency::Eventual => pb::Consistency::Eventual,
        Consistency::Hybrid => pb::Consistency::Hybrid,
    })
}

fn guarantee_of(guarantee: Guarantee) -> i32 {
    i32::from(match guarantee {
        Guarantee::Linearizable => pb::Guarantee::Linearizable,
        Guarantee::Sequential => pb::Guarantee::Sequential,
        Guarantee::Eventual => pb::Guarantee::Eventual,
        Guarantee::Provisional => pb::Guarantee::Provisional,
    })
}

impl From<PrefixInfo> for pb::Prefix {
    fn from(info: PrefixInfo) -> Self {
        Self { prefix: info.prefix, consistency: consistency_of(info.consistency) }
    }
}

impl From<KeyInfo> for pb::Key {
    fn from(info: KeyInfo) -> Self {
        Self {
            key: info.key,
            value: value_of(info.value, info.base64),
            version: info.version,
            consistency: consistency_of(info.consistency),
            guarantee: guarantee_of(info.guarantee),
            lost: info.lost.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<LostWrite> for pb::LostWrite {
    fn from(lost: LostWrite) -> Self {
        Self {
            value: value_of(lost.value, lost.base64),
            node: lost.node.to_string(),
            time: Some(timestamp(lost.time)),
        }
    }
}

impl From<LockInfo> for pb::Lock {
    fn from(info: LockInfo) -> Self {
        Self {
            key: info.key,
            fence: info.fence,
            expires: Some(timestamp(info.expires)),
            consistency: consistency_of(info.consistency),
            guarantee: guarantee_of(info.guarantee),
        }
    }
}

impl From<SetInfo> for pb::SetMembers {
    fn from(info: SetInfo) -> Self {
        Self { key: info.key, members: info.members, guarantee: guarantee_of(info.guarantee) }
    }
}
