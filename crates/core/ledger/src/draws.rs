//! A draw lasts as long as its job, but does not shield its executors from later sanctions.
//!
//! A busy ledger cannot keep all beacons for that long, so homes draw with a few of them.

use crate::{Effect, Ledger, Refusal, roster_history::RosterChange};
use identity::{Digest, PublicKey, Signed};
use protocol::{Checkpoints, Height, Job, Time};
use std::collections::BTreeSet;

/// The first rules under which this file applies.
pub(crate) const DRAW_RULES: u32 = 9;
/// While the roster does not change, homes take a new beacon after this many blocks.
const DRAW_INTERVAL_BLOCKS: u64 = 256;
/// How long the last results of a removed node may take to reach the ledger.
const REMOVAL_GRACE_MS: u64 = 600_000;

impl Ledger {
    /// The block and the beacon with which a home draws a job that is not sealed. That block has
    /// the current roster.
    pub fn next_draw(&self) -> (Height, Digest) {
        let tip = self.tip.height;
        let interval_start = Height(tip.0 - tip.0 % DRAW_INTERVAL_BLOCKS);
        let height = self.roster_since().max(interval_start);
        match self.beacon_at(height) {
            Some(beacon) if self.rules() >= DRAW_RULES => (height, *beacon),
            _ => (tip, self.tip.beacon),
        }
    }

    /// Whether a draw from [`Self::next_draw`] stays valid until its job expires.
    pub fn keeps_draw(&self, drawn: Height) -> bool {
        self.rules() >= DRAW_RULES && self.beacon_at(drawn).is_some()
    }

    /// Adds the beacon of the block that begins, and drops those that no live job needs.
    pub(crate) fn add_beacon(&mut self, beacon: Digest) {
        let dropped = self.beacons.push(beacon);
        if self.rules() < DRAW_RULES {
            return;
        }
        self.beacons.prune(self.tip.time);
        let sparse_from = *self.beacons.sparse_from.get_or_insert(self.tip.height);
        let Some(mut beacons) = dropped else { return };
        let used: BTreeSet<_> = self.orders.draws().chain(self.roster_changes.heights()).collect();
        beacons.retain(|(height, _)| {
            // Under older rules a home may have drawn with any beacon.
            let has_older_rules = *height < sparse_from;
            let begins_interval = height.0.is_multiple_of(DRAW_INTERVAL_BLOCKS);
            has_older_rules || begins_interval || used.contains(height)
        });
        let issued = self.tip.time.after_ms(self.params.clock_drift_ms);
        let longest_ms = self.params.job_lifetime_ms.saturating_mul(Checkpoints::LIFETIMES);
        let expires = issued.after_ms(longest_ms);
        self.beacons.keep_until(expires.after_ms(self.params.verdict_ms), beacons);
    }

    /// Keeps the owners of validators in the draw while others of their parties are sanctioned.
    /// Otherwise an invitee could lie on purpose to keep its sponsor from witnessing.
    pub(crate) fn spare_validator_owners(&mut self, effects: &mut Vec<Effect>) {
        if self.rules() < DRAW_RULES {
            return;
        }
        let roster = self.roster();
        let barred = roster.barred_parties();
        let owners = self.validators().iter().filter_map(|node| roster.owner_of(node));
        let spared: BTreeSet<_> = owners
            .filter(|owner| barred.contains(&roster.party(owner)) && !self.is_barred(owner))
            .collect();
        if spared != *roster.spared() {
            let height = self.tip.height;
            self.change_roster(height, RosterChange::SetSpared(spared));
            effects.push(Effect::RosterChanged { height });
        }
    }

    /// Checks that the result of a node still counts at `time`, whichever block drew the node.
    pub(crate) fn check_standing(
        &self,
        order: &Signed<Job>,
        node: &PublicKey,
        time: Time,
    ) -> Result<(), Refusal> {
        if self.rules() < DRAW_RULES {
            return Ok(());
        }
        let roster = self.roster();
        let owner = self.owner_ever(node)?;
        let party = roster.party(&owner);
        let mut barred = roster.owners().filter(|(_, record)| record.barred.is_some());
        let is_barred =
            !roster.is_spared(&owner) && barred.any(|(other, _)| roster.party(other) == party);
        let is_recent = |removed: Time| {
            order.payload.issued <= removed && time <= removed.after_ms(REMOVAL_GRACE_MS)
        };
        let has_just_left = || self.removed_at(node).is_some_and(is_recent);
        // Slurm workers leave all the time, and a submitter can admit any key as its own node.
        let is_own_node = owner == Job::submitter(order);
        let is_member = roster.node(node).is_some() || is_own_node || has_just_left();
        if is_barred || roster.is_expelled(&owner) || !is_member {
            return Err(Refusal::Excluded(*node));
        }
        Ok(())
    }
}
