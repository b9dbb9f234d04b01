//! The schedule: one catalog record, whose writer replaces `owner.key` when that file is old enough.
//!
//! The rename that ends a rotation also resets the age, so a crash neither repeats nor skips one.

use super::{FIRST_RETRY_MS, KeyRotation};
use crate::own_records;
use api::{ApiError, KeySchedule, NodeApi};
use client::{failure::Failure, owner_key::KeyChanger};
use concurrency::{block_in_place, lock};
use identity::{Digest, PublicKey};
use node_core::errors::{internal, refused};
use protocol::{DAY_MS, Invitation, ROTATION_RULES, Time, limits::KEPT_INVITATIONS};
use serde::{Deserialize, Serialize};
use std::{ops::RangeInclusive, sync::Arc};

const NAME: &str = ".key-schedule";
const PERIODS_MS: RangeInclusive<u64> = DAY_MS..=3_650 * DAY_MS;
/// Changes that the schedule leaves for revocations and recovery keys.
const RESERVED_CHANGES: usize = 32;
const CHECK_MS: u64 = 3_600_000;

#[derive(Serialize, Deserialize)]
struct Period {
    every_ms: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Schedule {
    pub(super) node: PublicKey,
    every_ms: u64,
}

impl KeyRotation {
    pub(super) fn schedule(&self) -> Option<Schedule> {
        let record = own_records::read::<Period>(&self.catalog, NAME).pop()?;
        Some(Schedule { node: record.writer, every_ms: record.value.every_ms })
    }

    pub(super) fn own_schedule(&self) -> Option<Schedule> {
        self.schedule().filter(|schedule| schedule.node == self.context.me())
    }

    pub(super) async fn set_schedule(&self, every_ms: u64) -> Result<KeySchedule, ApiError> {
        if !PERIODS_MS.contains(&every_ms) {
            return Err(refused("the period must be from 1 to 3,650 days")
                .next("for example: polity key rotate --every 90d"));
        }
        let (owner, _) = self.context.owner_key()?;
        self.context.home.require_rules(ROTATION_RULES).await?;
        if self.context.home.chain.ledger().recovery_keys(&owner).is_empty() {
            let reason = "a schedule needs a recovery line, because each rotation makes your backup of owner.key obsolete";
            return Err(refused(reason).next("create one first: polity key recovery"));
        }
        self.rotations_left()?;
        own_records::write(&self.catalog, NAME, &Period { every_ms }).await?;
        *lock(&self.last_error) = None;
        let described = self.describe(Schedule { node: self.context.me(), every_ms });
        self.scheduled.notify_one();
        described
    }

    pub(super) async fn end_schedule(&self) -> Result<(), ApiError> {
        own_records::end(&self.catalog, NAME).await
    }

    pub(super) fn describe(
        &self,
        Schedule { node, every_ms }: Schedule,
    ) -> Result<KeySchedule, ApiError> {
        let left = self.rotations_left();
        let problem = match &left {
            Err(error) => Some(error.message.clone()),
            Ok(_) if node == self.context.me() => lock(&self.last_error).clone(),
            Ok(_) if self.context.home.chain.admits(&node) => None,
            Ok(_) => Some("its machine was removed; set the schedule again on another one".into()),
        };
        Ok(KeySchedule {
            node,
            every_ms,
            next: self.due()?,
            rotations_left: left.unwrap_or(0),
            problem,
        })
    }

    /// # Errors
    /// If there are none.
    fn rotations_left(&self) -> Result<u32, ApiError> {
        let left = self.context.home.chain.ledger().key_changes_left(&self.catalog.owner()?);
        if left > RESERVED_CHANGES {
            return Ok((left - RESERVED_CHANGES) as u32);
        }
        Err(refused(format!(
            "your key can change only {left} more times, and those are kept for emergencies"
        )))
    }

    /// When this machine must replace the key. A missing key is due, so that the attempt reports it.
    fn due(&self) -> Result<Option<Time>, ApiError> {
        let Some(schedule) = self.own_schedule() else { return Ok(None) };
        let written = self.context.data.owner_key_written().map_err(internal)?;
        Ok(Some(written.map_or(Time(0), |time| time.after_ms(schedule.every_ms))))
    }

    pub(super) async fn follow_schedule(
        self: Arc<Self>,
        api: Arc<dyn NodeApi>,
    ) -> anyhow::Result<()> {
        let (mut retry_ms, clock) = (FIRST_RETRY_MS, &self.context.home.clock);
        loop {
            let error = self.rotate_if_due(&*api).await.err().map(|failure| match failure.next {
                Some(next) => format!("{}; {next}", failure.message),
                None => failure.message,
            });
            let pause_ms = if let Some(error) = &error {
                tracing::warn!(error, "the scheduled key rotation failed, and will be tried again");
                retry_ms = (retry_ms * 2).min(CHECK_MS);
                retry_ms
            } else {
                retry_ms = FIRST_RETRY_MS;
                CHECK_MS
            };
            *lock(&self.last_error) = error;
            tokio::select! {
                () = self.scheduled.notified() => {}
                () = clock.pause(pause_ms), if self.own_schedule().is_some() => {}
            }
        }
    }

    /// The unused invitations that were made on this machine.
    fn open_invitations(&self) -> Result<Vec<Digest>, ApiError> {
        let ledger = self.context.home.chain.ledger();
        let stored = block_in_place(|| self.context.data.unexpired_invitations(ledger.tip().time));
        let mut open = stored.map_err(internal)?;
        open.retain(|it| {
            ledger.check_invitation_key(it).is_ok()
                && ledger
                    .check_invitation_is_open(&Invitation::sponsor(it), &it.payload.key)
                    .is_ok()
        });
        if open.len() > KEPT_INVITATIONS {
            let reason = format!("a rotation keeps at most {KEPT_INVITATIONS} unused invitations");
            return Err(
                refused(reason).next("wait until some expire, or end them all: polity key rotate")
            );
        }
        Ok(open.iter().map(Invitation::digest).collect())
    }

    async fn rotate_if_due(&self, api: &dyn NodeApi) -> Result<(), Failure> {
        let is_due =
            || self.due().map(|due| due.is_some_and(|due| due <= self.context.home.clock.now()));
        if !is_due()? {
            return Ok(());
        }
        let changer = KeyChanger::new(api, &self.context.data, None).await?;
        // A command may have replaced the key while this task waited for the lock.
        if is_due()? {
            // The last rotation must be finished too, if it was interrupted.
            if !self.context.data.has_next_owner_key() {
                self.rotations_left()?;
            }
            let keys = changer.rotate_on_schedule(self.open_invitations()?).await?;
            tracing::info!(key = %keys.present_key, "the owner's key was replaced on schedule");
        }
        Ok(())
    }
}
