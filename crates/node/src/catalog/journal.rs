//! The records of the catalog on disk, in the order in which they were merged.

use ::catalog::{Catalog, CheckedRecord, Config, History};
use anyhow::Context;
use api::{ApiError, Code};
use bytes::Bytes;
use identity::canonical;
use protocol::{
    Time,
    port::{Log, LogError},
};
use std::{path::PathBuf, sync::Arc};
use storage::Journal;

const HISTORY: &str = "history";
/// Records that are read or written at once.
const BATCH_RECORDS: usize = 1_024;
/// A journal with fewer superfluous records than this is not worth rewriting.
const SPARE_RECORDS: u64 = 10_000;
/// How far the stored history may lag behind. It only matters after months.
const HISTORY_LAG_MS: u64 = 3_600_000;

pub(super) struct RecordJournal {
    log: Journal,
    stored: History,
}

impl RecordJournal {
    pub(super) async fn open(
        dir: PathBuf,
        config: Config,
        now: Time,
    ) -> anyhow::Result<(Self, Catalog)> {
        let damaged = || {
            format!("{}: remove it, and the node fetches the catalog from its peers", dir.display())
        };
        let log = Journal::open(dir.clone())?;
        let stored = match log.value(HISTORY).await? {
            Some(bytes) => canonical::decode(&bytes, bytes.len()).with_context(damaged)?,
            None => {
                let history = History::new(now);
                log.set(HISTORY, canonical::encode(&history).into()).await?;
                history
            }
        };
        let (mut catalog, all) = (Catalog::new(config, stored.clone()), log.range());
        for first in all.clone().step_by(BATCH_RECORDS) {
            for bytes in log.read(first..all.end.min(first + BATCH_RECORDS as u64)).await? {
                catalog.merge(CheckedRecord::read_stored(&bytes).with_context(damaged)?);
            }
        }
        catalog.expire(now);
        Ok((Self { log, stored }, catalog))
    }

    pub(super) async fn append(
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
    pub(super) fn is_wasteful(&self, live_records: usize) -> bool {
        let all = self.log.range();
        all.end - all.start > 2 * live_records as u64 + SPARE_RECORDS
    }

    /// Replaces all records. After a crash in the middle some are there twice, which does no harm.
    pub(super) async fn rewrite(
        &mut self,
        records: &[Arc<CheckedRecord>],
        history: History,
    ) -> Result<(), ApiError> {
        let first = self.log.range().end;
        self.append(records).await?;
        self.store(history).await?;
        self.log.purge(first).await.map_err(failed)
    }

    /// Stores the history if it has moved on. The next start finds the clock in the records.
    pub(super) async fn update(&mut self, history: History) -> Result<(), ApiError> {
        let lag = history
            .current
            .since_ms(self.stored.current)
            .max(history.sent.since_ms(self.stored.sent));
        if lag > HISTORY_LAG_MS { self.store(history).await } else { Ok(()) }
    }

    async fn store(&mut self, history: History) -> Result<(), ApiError> {
        self.log.set(HISTORY, canonical::encode(&history).into()).await.map_err(failed)?;
        self.stored = history;
        Ok(())
    }
}

fn failed(error: LogError) -> ApiError {
    ApiError::new(Code::Internal, format!("the catalog cannot be stored: {error}"))
        .next("look at the disk, and start the node again: polity doctor")
}
