//! The records of the catalog on disk, in the order in which they were merged.

use anyhow::Context;
use api::{ApiError, Code};
use bytes::Bytes;
use catalog::{Catalog, CheckedRecord, Config, SyncState};
use identity::{PublicKey, canonical};
use protocol::{
    Time,
    port::{Log, LogError},
};
use std::{path::PathBuf, sync::Arc};
use storage::Journal;

const STATE: &str = "sync-state";
/// Records that are read or written at once.
const BATCH_RECORDS: usize = 1_024;
/// A journal with fewer superfluous records than this is not worth rewriting.
const SPARE_RECORDS: u64 = 10_000;
/// How far the stored state may lag behind. It only matters after months.
const STATE_LAG_MS: u64 = 3_600_000;

pub(crate) struct RecordJournal {
    log: Journal,
    stored: SyncState,
}

impl RecordJournal {
    pub(crate) async fn open(
        dir: PathBuf,
        config: Config,
        now: Time,
    ) -> anyhow::Result<(Self, Catalog)> {
        let damaged = || {
            format!("{}: remove it, and the node fetches the catalog from its peers", dir.display())
        };
        let log = Journal::open(dir.clone())?;
        let stored = match log.value(STATE).await? {
            Some(bytes) => canonical::decode(&bytes, bytes.len()).with_context(damaged)?,
            None => {
                let sync_state = SyncState::new(now);
                log.set(STATE, canonical::encode(&sync_state).into()).await?;
                sync_state
            }
        };
        let mut catalog = Catalog::new(config, stored.clone());
        let all = log.range();
        for first in all.clone().step_by(BATCH_RECORDS) {
            for bytes in log.read(first..all.end.min(first + BATCH_RECORDS as u64)).await? {
                catalog.merge(CheckedRecord::read_stored(&bytes).with_context(damaged)?);
            }
        }
        catalog.expire(now);
        Ok((Self { log, stored }, catalog))
    }

    pub(crate) async fn append(
        &mut self,
        records: &[impl std::borrow::Borrow<CheckedRecord>],
    ) -> Result<(), ApiError> {
        for batch in records.chunks(BATCH_RECORDS) {
            let bytes =
                batch.iter().map(|it| Bytes::copy_from_slice(it.borrow().bytes())).collect();
            self.log.append(self.log.range().end, bytes).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Whether most records of the journal are superfluous.
    pub(crate) fn is_wasteful(&self, live_records: usize) -> bool {
        let all = self.log.range();
        all.end - all.start > 2 * live_records as u64 + SPARE_RECORDS
    }

    /// Replaces all records. After a crash in the middle some are there twice, which does no harm.
    pub(crate) async fn rewrite(
        &mut self,
        records: &[Arc<CheckedRecord>],
        sync_state: SyncState,
    ) -> Result<(), ApiError> {
        let first = self.log.range().end;
        self.append(records).await?;
        self.store(sync_state).await?;
        self.log.purge(first).await.map_err(failed)
    }

    /// Stores the state if it has moved on. The next start finds the clock in the records.
    pub(crate) async fn update(
        &mut self,
        sync_state: SyncState,
        me: &PublicKey,
    ) -> Result<(), ApiError> {
        let lag = sync_state
            .current
            .since_ms(self.stored.current)
            .max(sync_state.sent.since_ms(self.stored.sent));
        // A record that counts as unsent after a long absence would come back from its deletion.
        let has_sent =
            (self.stored.sent..sync_state.sent).contains(&sync_state.clock.of(me).time());
        if lag > STATE_LAG_MS || has_sent || sync_state.began < self.stored.began {
            self.store(sync_state).await
        } else {
            Ok(())
        }
    }

    async fn store(&mut self, sync_state: SyncState) -> Result<(), ApiError> {
        self.log.set(STATE, canonical::encode(&sync_state).into()).await.map_err(failed)?;
        self.stored = sync_state;
        Ok(())
    }
}

fn failed(error: LogError) -> ApiError {
    ApiError::new(Code::Internal, format!("the catalog cannot be stored: {error}"))
        .next("look at the disk, and start the node again: polity doctor")
}
