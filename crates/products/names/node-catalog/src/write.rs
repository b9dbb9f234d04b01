//! Writes records: signs those of this node's owner, and forwards the others to a node of theirs.

use crate::{CatalogReplica, refused, sync::Connection};
use api::{ApiError, Code};
use bytes::Bytes;
use catalog::{CheckedRecord, EntryKey};
use futures::StreamExt;
use identity::PublicKey;
use node_core::chain::any_online;
use protocol::{
    catalog::{
        Entry, Record,
        sync::{ForwardedWrite, SyncReply, SyncRequest},
    },
    fleet::{GrantChain, Permission},
    printable,
};
use std::sync::Arc;

/// Nodes of the owner that are tried for one write.
const FORWARD_ATTEMPTS: usize = 3;

/// A write before it has a number.
pub struct PendingWrite {
    pub(crate) key: EntryKey,
    /// A deletion has none.
    pub(crate) entry: Option<Entry>,
    pub(crate) holder: Option<PublicKey>,
    pub(crate) only_if_absent: bool,
}

impl PendingWrite {
    /// A write of the owner itself.
    pub fn new(key: EntryKey, entry: Option<Entry>) -> Self {
        Self { key, entry, holder: None, only_if_absent: false }
    }
}

impl CatalogReplica {
    /// Writes one record, here or on a node of its owner.
    pub async fn write(&self, change: PendingWrite) -> Result<CheckedRecord, ApiError> {
        if change.key.owner == self.owner()? {
            return self.replace(change).await;
        }
        self.forward(change).await
    }

    /// Signs and stores records of this node's owner: all of them, or none.
    pub async fn write_all(
        &self,
        changes: Vec<PendingWrite>,
    ) -> Result<Vec<CheckedRecord>, ApiError> {
        let journal = self.journal.clone().lock_owned().await;
        let records = changes.into_iter().map(|change| self.sign(change));
        let records = records.collect::<Result<Vec<_>, _>>()?;
        self.commit(journal, records.clone()).await?;
        records.iter().for_each(|record| self.publish(Bytes::copy_from_slice(record.bytes())));
        Ok(records)
    }

    /// Checks that the catalog would take a write.
    pub(crate) fn check(&self, change: PendingWrite) -> Result<(), ApiError> {
        let owner = self.owner()?;
        if change.key.owner != owner {
            self.held_grant(&change.key)?;
        }
        self.sign(PendingWrite { key: EntryKey { owner, ..change.key }, ..change }).map(drop)
    }

    fn sign(&self, change: PendingWrite) -> Result<CheckedRecord, ApiError> {
        let me = self.home().key.public();
        let now = self.home().clock.now();
        let ledger = self.home().chain.ledger();
        let mut catalog = self.lock();
        if change.only_if_absent && catalog.entry(&change.key).is_some() {
            return Err(exists(&change.key));
        }
        let number = catalog.next_number(&me, &change.key, now);
        let PendingWrite { key: EntryKey { owner, name, version }, entry, holder, .. } = change;
        let record = Record { owner, name, version, number, holder, entry };
        let record =
            CheckedRecord::sign(record, ledger.network(), &self.home().key).map_err(refused)?;
        let writer = ledger.catalog_writer(&me);
        // The number follows that of the name's last record, which may be ahead of this clock.
        let now = now.max(number.time());
        catalog.admits(&record, writer, |a, b| ledger.share_quotas(a, b), now).map_err(refused)?;
        Ok(record)
    }

    async fn forward(&self, change: PendingWrite) -> Result<CheckedRecord, ApiError> {
        let PendingWrite { key, entry, only_if_absent, .. } = change;
        let grant = self.held_grant(&key)?;
        let name = key.name.clone();
        let version = key.version.clone();
        let write = ForwardedWrite { grant, name, version, entry, only_if_absent };
        let request = SyncRequest::Write(Box::new(write));
        let ledger = self.home().chain.ledger();
        let mut nodes: Vec<_> = ledger.roster().nodes().map(|(node, _)| *node).collect();
        nodes.retain(|node| ledger.roster().represented_owner(node) == Some(key.owner));
        let mut nodes = any_online(&*self.context.objects.streams, nodes).take(FORWARD_ATTEMPTS);
        let mut problem = "none can be reached".to_string();
        while let Some(node) = nodes.next().await {
            let asked = async {
                Connection::open(&*self.context.objects.streams, node).await?.ask(&request).await
            };
            match asked.await {
                Ok(SyncReply::Written(bytes)) => return self.take_written(bytes, &key).await,
                Ok(SyncReply::Exists) => return Err(exists(&key)),
                Ok(SyncReply::Refused(reason)) => {
                    let message = format!(
                        "the node of the name's owner refuses: {}",
                        printable(&reason, 300)
                    );
                    return Err(ApiError::new(Code::Refused, message));
                }
                Ok(_) => problem = "it broke the protocol".into(),
                Err(error) => problem = error.to_string(),
            }
        }
        let message = format!("a node of the name's owner must sign this, and {problem}");
        Err(ApiError::new(Code::Unavailable, message)
            .next("see which nodes are online: polity node list"))
    }

    /// Merges the record that another node has signed on request.
    async fn take_written(&self, bytes: Bytes, key: &EntryKey) -> Result<CheckedRecord, ApiError> {
        self.merge_all(vec![bytes.clone()], |_| true).await?.remove(0).map_err(refused)?;
        let record = CheckedRecord::read_stored(&bytes).map_err(refused)?;
        let other = || ApiError::new(Code::Refused, "the owner's node has written another name");
        Some(record).filter(|record| *record.key == *key).ok_or_else(other)
    }

    /// A grant in this node's directory with which its owner may write a name of another one.
    fn held_grant(&self, key: &EntryKey) -> Result<GrantChain, ApiError> {
        let grants = self.context.data.grants().map_err(node_core::errors::internal)?;
        let me = self.owner()?;
        let mut problem = format!("you hold no grant to write {}", key.name);
        for chain in grants.into_iter().rev() {
            match self.check_grant(&chain, me, key) {
                Ok(true) => return Ok(chain),
                Ok(false) => {}
                Err(refusal) => problem = refusal.to_string(),
            }
        }
        Err(ApiError::new(Code::Refused, format!("the name is another owner's: {problem}")).next(
            format!("ask that owner for the output of: polity grant {me} --may write:{}", key.name),
        ))
    }

    /// Whether a chain is meant to let `holder` write a key.
    ///
    /// # Errors
    /// If it is, but does not hold now.
    fn check_grant(
        &self,
        chain: &GrantChain,
        holder: PublicKey,
        key: &EntryKey,
    ) -> Result<bool, ledger::Refusal> {
        let ledger = self.home().chain.ledger();
        let grant = &chain.last().payload;
        let is_meant = !key.name.is_reserved()
            && ledger.principal(&chain.root_key()) == key.owner
            && ledger.principal(&grant.holder) == holder
            && grant.allows(&Permission::Write(key.name.clone()));
        if is_meant {
            self.context.check_grants(chain)?;
            chain.check(ledger.network())?;
        }
        Ok(is_meant)
    }

    /// Writes for the owner of a peer, if its grant holds now.
    pub(crate) async fn write_for(&self, peer: PublicKey, write: ForwardedWrite) -> SyncReply {
        let written = async {
            let ForwardedWrite { grant, name, version, entry, only_if_absent } = write;
            let key = EntryKey { owner: self.owner()?, name, version };
            let holder = self.home().chain.ledger().roster().represented_owner(&peer);
            let allowed = holder.map_or(Ok(false), |holder| self.check_grant(&grant, holder, &key));
            let refuse = |reason: String| ApiError::new(Code::Refused, reason);
            if !allowed.map_err(|refusal| refuse(refusal.to_string()))? {
                return Err(refuse("the grant does not allow this write".into()));
            }
            self.replace(PendingWrite { key, entry, holder, only_if_absent }).await
        };
        match written.await {
            Ok(record) => SyncReply::Written(Bytes::copy_from_slice(record.bytes())),
            Err(error) if error.code == Code::Duplicate => SyncReply::Exists,
            Err(error) => SyncReply::Refused(error.message),
        }
    }

    /// Writes records of this node again, with new numbers.
    pub(crate) async fn rewrite_records(
        &self,
        records: Vec<Arc<CheckedRecord>>,
    ) -> Result<(), ApiError> {
        let change = |record: Arc<CheckedRecord>| PendingWrite {
            holder: record.holder,
            ..PendingWrite::new((*record.key).clone(), record.decode().entry)
        };
        self.write_all(records.into_iter().map(change).collect()).await.map(drop)
    }
}

fn exists(key: &EntryKey) -> ApiError {
    let version = key.version.as_ref().map(|version| format!("@{version}")).unwrap_or_default();
    ApiError::new(Code::Duplicate, format!("{}{version} exists already", key.name))
}
