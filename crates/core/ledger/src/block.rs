//! Proposing and applying blocks.

use crate::{
    CheckedTx, Effect, Error, Ledger, PastEpoch, Refusal, checked::CheckResult, effort, handle,
    handle::verdict, tx_stamp::TxStamp,
};
use identity::{Digest, PublicKey, SecretKey};
use protocol::{
    Block, Header, Height, MembershipProof, PROOF_RULES, Time, Tx, beacon, limits, merkle,
    validators_digest,
};
use std::{borrow::Borrow, sync::Arc};

/// Bytes of a block that are reserved for the header and the framing.
const HEADER_BYTES: usize = 4096;

impl Ledger {
    /// Builds the next block from the candidates that apply, in their order. Also returns the
    /// candidates that will never apply.
    pub fn propose<'a>(
        &self,
        key: &SecretKey,
        now: Time,
        candidates: impl IntoIterator<Item = &'a CheckedTx>,
    ) -> (Block, Vec<(Digest, Refusal)>) {
        let (block, mut refused) = self.draft(key, now, candidates);
        refused.retain(|(_, refusal)| !refusal.is_temporary());
        (block, refused)
    }

    /// As [`Self::propose`], but also returns the candidates that may apply later.
    pub fn draft<'a>(
        &self,
        key: &SecretKey,
        now: Time,
        candidates: impl IntoIterator<Item = &'a CheckedTx>,
    ) -> (Block, Vec<(Digest, Refusal)>) {
        let (block, refused, _) = self.draft_with_state(key, now, candidates);
        (block, refused)
    }

    /// As [`Self::draft`], but also returns the state after the block.
    pub fn draft_with_state<'a>(
        &self,
        key: &SecretKey,
        now: Time,
        candidates: impl IntoIterator<Item = &'a CheckedTx>,
    ) -> (Block, Vec<(Digest, Refusal)>, Self) {
        let height = self.tip.height.next();
        let time = self.next_time(now);
        let (beacon_proof, beacon) =
            beacon::contribute(key, self.network, &self.tip.beacon, height);
        let mut unused = Vec::new();
        let mut next = self.start_block(height, time, beacon, Some(key.public()), &mut unused);
        let (mut taken, mut refused, mut size_bytes) = (Vec::new(), Vec::new(), HEADER_BYTES);
        let mut effort = 0;
        for checked in candidates {
            if size_bytes + checked.size_bytes() > limits::BLOCK_BYTES
                || effort + checked.effort() > effort::OF_BLOCK
            {
                continue;
            }
            match handle::tx(&mut next, height, time, checked, &mut unused) {
                Ok(()) => {
                    size_bytes += checked.size_bytes();
                    effort += checked.effort();
                    taken.push(checked);
                }
                Err(refusal) => refused.push((checked.digest(), refusal)),
            }
        }
        let next_validators = next.end_block(taken.iter().copied(), &mut unused);
        let header = Header {
            network: self.network,
            height,
            parent: self.tip.digest(),
            time,
            proposer: Some(key.public()),
            beacon,
            beacon_proof,
            tx_root: tx_root(taken.iter().copied()),
            state_root: next.root_of_block(),
            validators: validators_digest(&self.validators),
            next_validators,
            rules: next.rules_of_header(),
            members_root: next.members_root(self),
        };
        let txs = taken.into_iter().map(|checked| checked.tx().clone()).collect();
        next.tip = header.clone();
        (Block { header, txs }, refused, next)
    }

    /// Checks whether a transaction applies to this state, in the earliest block that could follow
    /// at `now`. Used for the transactions that wait for a block.
    ///
    /// # Errors
    /// Why the transaction does not apply.
    pub fn check_tx(&self, tx: &CheckedTx, now: Time) -> Result<(), Refusal> {
        self.check_tx_at(tx, now.min(self.tip.time))
    }

    /// Checks whether a transaction applies in a block that is proposed at `now`.
    ///
    /// # Errors
    /// Why the transaction does not apply.
    pub fn check_tx_at(&self, tx: &CheckedTx, now: Time) -> Result<(), Refusal> {
        let (height, time) = (self.tip.height.next(), self.next_time(now));
        if let (Tx::Order(order), CheckResult::Ordered(id)) = (tx.tx(), tx.result())
            && order.payload.command.is_none()
            && self.rules_of_next_block() == self.rules()
        {
            return handle::order::dry_run(self, time, id, order);
        }
        let mut next = self.clone();
        next.rules.start_block(height);
        handle::tx(&mut next, height, time, tx, &mut Vec::new())
    }

    /// Computes the state after `block`, whose transactions are `checked` in order. Every field of
    /// the header must be correct, and every transaction must apply. This does not use the clock:
    /// validators compare [`Header::time`] with it before they vote.
    ///
    /// # Errors
    /// Why the block does not apply.
    pub fn apply<C: Borrow<CheckedTx>>(
        &self,
        block: &Block,
        checked: &[C],
    ) -> Result<(Self, Vec<Effect>), Error> {
        let header = &block.header;
        let height = header.height;
        if header.recovery_id().is_some() {
            return self.apply_recovery(block);
        }
        self.check_header(header)?;
        let checked = || checked.iter().map(Borrow::borrow);
        let same = block.txs.len() == checked().len()
            && block.txs.iter().zip(checked()).all(|(tx, checked)| tx == checked.tx());
        if !same || tx_root(checked()) != header.tx_root {
            return Err(Error::Root { height, root: "transaction" });
        }
        if checked().map(CheckedTx::effort).sum::<u64>() > effort::OF_BLOCK {
            return Err(Error::Effort(height));
        }
        let mut effects = Vec::new();
        let mut next =
            self.start_block(height, header.time, header.beacon, header.proposer, &mut effects);
        for tx in checked() {
            handle::tx(&mut next, height, header.time, tx, &mut effects)
                .map_err(|refusal| Error::Tx { height, digest: tx.digest(), refusal })?;
        }
        if next.end_block(checked(), &mut effects) != header.next_validators {
            return Err(Error::Foreign(height));
        }
        if next.rules_of_header() != header.rules {
            return Err(Error::Rules(height));
        }
        if next.members_root(self) != header.members_root {
            return Err(Error::Root { height, root: "members" });
        }
        if next.root_of_block() != header.state_root {
            return Err(Error::Root { height, root: "state" });
        }
        next.tip = header.clone();
        Ok((next, effects))
    }

    /// Checks the transactions of a block, and applies it.
    ///
    /// # Errors
    /// Why the block does not apply.
    pub fn apply_final(&self, block: &Block) -> Result<(Self, Vec<Effect>), Error> {
        let height = block.header.height;
        let check = |tx: &Tx| {
            CheckedTx::new(tx.clone(), self.network).map_err(|error| Error::Tx {
                height,
                digest: tx.digest(),
                refusal: error.into(),
            })
        };
        let checked: Vec<_> = block.txs.iter().map(check).collect::<Result<_, _>>()?;
        self.apply(block, &checked)
    }

    /// The state before the first transaction of a block.
    pub(crate) fn start_block(
        &self,
        height: Height,
        time: Time,
        beacon: Digest,
        proposer: Option<PublicKey>,
        effects: &mut Vec<Effect>,
    ) -> Self {
        let mut next = self.clone();
        // Handlers need the height, the time and the beacon of their block; `apply` sets the
        // complete header.
        next.tip.height = height;
        next.tip.time = time;
        next.tip.beacon = beacon;
        next.rules.start_block(height);
        next.add_beacon(beacon);
        next.track_for_checkpoints(self, proposer);
        if time < self.tip.time {
            next.go_back(height, self.tip.time.since_ms(time), effects);
        }
        next.prune(time);
        if next.standing.is_over(time) {
            next.release(height, time, effects);
        }
        if !next.audits.recent.is_empty() {
            for job in next.audits.pick(height, time, &beacon, &next.roster, &next.params) {
                next.jobs.add_picked(&job);
            }
        }
        for (job, task) in next.disputes.overdue(time) {
            let filed = next.disputes.get(&job, task).and_then(|r| r.txs.first().copied());
            let (tx, _) = filed.unwrap_or_default();
            next.end_undecided(job, task, TxStamp { tx, height, time }, effects);
        }
        let oldest = next.oldest_disputable(time);
        if next.disputes.is_stale(oldest) {
            next.disputes.prune(oldest);
        }
        next
    }

    /// Ends a block with these transactions. If it is the last one of its epoch, this returns the
    /// digest of the validators that follow.
    fn end_block<'a>(
        &mut self,
        txs: impl Iterator<Item = &'a CheckedTx>,
        effects: &mut Vec<Effect>,
    ) -> Option<Digest> {
        if let Some(tracking) = &mut self.checkpoints {
            tracking.count(txs.map(CheckedTx::size_bytes).sum());
        }
        self.spare_validator_owners(effects);
        let (_, next) = self.next_validators().filter(|(last, _)| *last == self.tip.height)?;
        self.hand_over(next.to_vec(), None, effects);
        self.spare_validator_owners(effects);
        Some(validators_digest(&self.validators))
    }

    /// [`Header::rules`] of the present block.
    pub(crate) fn rules_of_header(&self) -> Option<u32> {
        Some(self.rules.current).filter(|rules| *rules >= PROOF_RULES)
    }

    /// [`Header::members_root`] of the present block, which follows the state `before`.
    pub(crate) fn members_root(&self, before: &Self) -> Option<Digest> {
        self.rules_of_header()?;
        let unchanged =
            before.tip.members_root.filter(|_| Arc::ptr_eq(self.roster(), before.roster()));
        Some(unchanged.unwrap_or_else(|| MembershipProof::root(self.roster(), self.tip.height)))
    }

    /// Ends the epoch with the present block.
    pub(crate) fn hand_over(
        &mut self,
        validators: Vec<PublicKey>,
        recovery: Option<Digest>,
        effects: &mut Vec<Effect>,
    ) {
        let (last, time) = (self.tip.height, self.tip.time);
        let before = std::mem::replace(&mut self.validators, Arc::new(validators));
        self.election.next = None;
        self.election.votes.clear();
        self.election.past.push(PastEpoch { last, validators: before.to_vec(), recovery });
        verdict::forget_former_validators(self, last, time, effects);
    }

    /// Drops everything that has expired. Parts without expired entries stay shared with other
    /// copies.
    fn prune(&mut self, time: Time) {
        self.spent.prune(time);
        self.jobs.prune(self.oldest_disputable(time));
        self.orders.prune(time);
        self.audits.prune(time);
        self.fleet.prune(time);
        self.catalog.prune(time);
        self.kv.prune(time);
        if self.standing.is_stale(time) {
            self.standing.prune(time);
        }
    }

    fn check_header(&self, header: &Header) -> Result<(), Error> {
        let height = header.height;
        if height != self.tip.height.next() {
            return Err(Error::NotNext { tip: self.tip.height, got: height });
        }
        if header.parent != self.tip.digest() {
            return Err(Error::Parent(height));
        }
        if header.network != self.network
            || header.validators != validators_digest(&self.validators)
        {
            return Err(Error::Foreign(height));
        }
        if header.time <= self.tip.time && !self.may_go_back(header.time) {
            return Err(Error::Time { height, time: header.time });
        }
        let proposer = header
            .proposer
            .filter(|key| self.validators.binary_search(key).is_ok())
            .ok_or(Error::Proposer(height))?;
        let proof = &header.beacon_proof;
        let beacon = beacon::check(&proposer, self.network, &self.tip.beacon, height, proof)
            .map_err(Error::Beacon)?;
        if beacon != header.beacon {
            return Err(Error::Beacon(protocol::Error::Beacon { height, proposer }));
        }
        Ok(())
    }
}

/// The Merkle root over the leaves of checked transactions.
fn tx_root<'a>(checked: impl Iterator<Item = &'a CheckedTx>) -> Digest {
    let leaves: Vec<_> = checked.map(CheckedTx::leaf).collect();
    merkle::root_of(&leaves)
}
