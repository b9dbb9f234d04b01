//! Agreements: the transaction that settles tasks whose replicas gave equal outcomes.
//!
//! One transaction settles many tasks of one job. It contains everything that validators need to
//! check it: the order, the batches of commitments and reveals as a whole (because one signature
//! covers many tasks), and for each task the skipped candidates and the sets of commitments that
//! the home showed.

use crate::{
    Addition, Attempt, Claim, Commitment, Commits, Error, Height, HomeSignature, Job, JobId,
    Member, OutcomeDigest, Reveal, Reveals, StatementIds, TaskIndex, batch_check, commitment_of,
    draw::Skip, limits, merkle, set_digest,
};
use identity::{
    Batch, Digest, Immediate, NetworkId, PublicKey, SignatureVerifier, Signed, canonical,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Commitments of one node under one signature.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommitBatch {
    /// The signed root.
    pub statement: Signed<Commits>,
    /// The leaves, sorted by task and attempt, all different.
    pub leaves: Vec<Commitment>,
}

/// Reveals of one node under one signature.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RevealBatch {
    /// The signed root.
    pub statement: Signed<Reveals>,
    /// The leaves, sorted by task and attempt, all different.
    pub leaves: Vec<Reveal>,
}

/// Why agreements were refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AgreementError {
    /// A batch is empty, too large, out of order, or differs from the signed one.
    #[error("a batch of …{} does not match its signature", .by.short())]
    Batch {
        /// The alleged signer.
        by: PublicKey,
    },
    /// A batch belongs to another job.
    #[error("a batch of …{} belongs to another job", .by.short())]
    OtherJob {
        /// The signer.
        by: PublicKey,
    },
    /// There are two statements about one replica.
    #[error("task {task}: …{} has two statements about attempt {attempt}", .by.short())]
    Twice {
        task: TaskIndex,
        attempt: Attempt,
        /// The signer.
        by: PublicKey,
    },
    /// A reveal has no commitment, or does not open it.
    #[error("task {task}: the reveal of …{} does not open its commitment", .by.short())]
    Opening {
        task: TaskIndex,
        /// The signer.
        by: PublicKey,
    },
    /// A reveal names a set that the home did not show, or that lacks the node's own commitment.
    #[error("task {task}: the reveal of …{} names a set without its own commitment", .by.short())]
    Set {
        task: TaskIndex,
        /// The signer.
        by: PublicKey,
    },
    /// A replica revealed another outcome.
    #[error("task {task}: …{} revealed another outcome", .by.short())]
    Dissent {
        task: TaskIndex,
        /// The signer.
        by: PublicKey,
    },
    /// The executor that was allegedly chosen by score did not run the task.
    #[error("task {task}: …{} is listed as the first executor, but did not run it", .by.short())]
    First { task: TaskIndex, by: PublicKey },
    /// An executor was chosen by score, but all executors of a sealed job are drawn.
    #[error("task {task}: the job is sealed, all its replicas are drawn")]
    Sealed { task: TaskIndex },
    /// Fewer agreeing replicas than the job asks for.
    #[error("task {task}: {got} replicas agree, but {needed} must")]
    TooFew { task: TaskIndex, got: usize, needed: u16 },
    /// The tasks are out of order, repeated, or not of this job; or there are none.
    #[error("the list of tasks is empty, out of order, or leaves the job's table")]
    Tasks,
    /// The additions are out of order, without tasks, or of a job that has none.
    #[error("the additions to the order do not match the tasks")]
    Additions,
}

/// One task that was agreed on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Agreed {
    pub task: TaskIndex,
    pub outcome: OutcomeDigest,
    /// The sets of commitments that the home showed to the executors, each as attempts in order.
    /// Most tasks have one.
    pub sets: Vec<Vec<Attempt>>,
    /// Candidates that the home skipped, sorted by node.
    pub skipped: Vec<Skip>,
    /// Whether the outcome rests on a verdict of the validators, because fewer replicas than the
    /// job asks for are left that claim it. One is enough then; the ledger holds the verdict.
    /// Without a verdict, the executors must include K parties and the owners of most validators.
    pub decided: bool,
    /// The executor that the home chose by score, if any. All others are drawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<PublicKey>,
}

/// A task whose agreement is valid, as far as this can be checked without the ledger's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settled {
    pub task: TaskIndex,
    /// The id in the statements about it: see [`StatementIds`].
    pub statement_id: JobId,
    pub outcome: OutcomeDigest,
    /// The nodes that revealed it, in the order of their attempts, all different.
    pub executors: Vec<PublicKey>,
    /// Candidates that the home skipped.
    pub skipped: Vec<Skip>,
    /// Whether it rests on a verdict or the owners of most validators, and not on the draw.
    pub decided: bool,
    /// The executor that the home chose by score, if any.
    pub first: Option<PublicKey>,
}

/// Agreed tasks of one job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Agreements {
    /// The job, signed by its submitter.
    pub order: Signed<Job>,
    /// The additions to a standing order that the tasks belong to, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additions: Vec<Addition>,
    /// Height of the block whose beacon drew the executors.
    pub drawn: Height,
    /// Batches that hold the commitments, in any order. Homes sort them by root.
    pub commits: Vec<CommitBatch>,
    /// Batches that hold the reveals, in any order. Homes sort them by root.
    pub reveals: Vec<RevealBatch>,
    /// The tasks, sorted, all different.
    pub tasks: Vec<Agreed>,
    /// The signature of the home over all other fields. The ledger requires it from
    /// [`crate::PROOF_RULES`] on, and refuses it before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub home: Option<HomeSignature>,
}

impl CommitBatch {
    /// Checks signature, root, bounds and order.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, job: &JobId, network: NetworkId) -> Result<(), Error> {
        self.check_by(job, network, &mut Immediate)
    }

    /// As [`Self::check`], but `verifier` checks the signature.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub fn check_by(
        &self,
        job: &JobId,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<(), Error> {
        let Signed { payload, by, .. } = &self.statement;
        verifier.see(&self.statement, network)?;
        let replicas: Vec<_> = self.leaves.iter().map(|l| (l.task, l.attempt)).collect();
        check_batch(*by, &payload.job, job, payload.count, &replicas)?;
        check_root(*by, payload.root, &self.leaves)
    }
}

impl RevealBatch {
    /// Checks signature, root, bounds and order.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, job: &JobId, network: NetworkId) -> Result<(), Error> {
        self.check_by(job, network, &mut Immediate)
    }

    /// As [`Self::check`], but `verifier` checks the signature.
    pub(crate) fn check_by(
        &self,
        job: &JobId,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<(), Error> {
        let Signed { payload, by, .. } = &self.statement;
        verifier.see(&self.statement, network)?;
        let replicas: Vec<_> = self.leaves.iter().map(|l| (l.task, l.attempt)).collect();
        check_batch(*by, &payload.job, job, payload.count, &replicas)?;
        check_root(*by, payload.root, &self.leaves)
    }
}

/// Checks batches of commitments, except for their jobs.
pub(crate) fn check_commits(batches: &[&CommitBatch], network: NetworkId) -> Result<(), Error> {
    let queue = |one: &&CommitBatch, batch: &mut Batch| {
        one.check_by(&one.statement.payload.job, network, batch)
    };
    batch_check::check(batches, queue, |one| one.check(&one.statement.payload.job, network))
}

/// Checks batches of reveals, except for their jobs.
pub(crate) fn check_reveals(batches: &[&RevealBatch], network: NetworkId) -> Result<(), Error> {
    let queue = |one: &&RevealBatch, batch: &mut Batch| {
        one.check_by(&one.statement.payload.job, network, batch)
    };
    batch_check::check(batches, queue, |one| one.check(&one.statement.payload.job, network))
}

fn check_batch(
    by: PublicKey,
    named: &JobId,
    job: &JobId,
    count: u32,
    replicas: &[(TaskIndex, Attempt)],
) -> Result<(), Error> {
    if named != job {
        return Err(AgreementError::OtherJob { by }.into());
    }
    let sorted = replicas.windows(2).all(|pair| pair[0] < pair[1]);
    let bounded = (1..=limits::BATCH_LEAVES).contains(&replicas.len());
    if sorted && bounded && count as usize == replicas.len() {
        Ok(())
    } else {
        Err(AgreementError::Batch { by }.into())
    }
}

fn check_root<L: Serialize>(by: PublicKey, root: Digest, leaves: &[L]) -> Result<(), Error> {
    let same = root_of(leaves) == root;
    if same { Ok(()) } else { Err(AgreementError::Batch { by }.into()) }
}

/// The root that [`Commits`] and [`Reveals`] sign.
pub(crate) fn root_of<L: Serialize>(leaves: &[L]) -> Digest {
    merkle::root(leaves.iter().map(canonical::encode))
}

/// The statements of all batches, by replica.
struct Statements {
    /// Which nodes committed to which task. A node may run only one replica of a task.
    committed: BTreeSet<(TaskIndex, PublicKey)>,
    commitments: BTreeMap<(TaskIndex, Attempt), (PublicKey, Digest)>,
    reveals: BTreeMap<(TaskIndex, Attempt), (PublicKey, Reveal)>,
}

impl Agreements {
    /// Checks everything that does not need the ledger's state: signatures, roots, openings, sets,
    /// counts, and the order of the tasks. The ledger checks standing, draw, expiry and uniqueness.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(&self, network: NetworkId) -> Result<Vec<Settled>, Error> {
        let mut batch = Batch::default();
        let settled = self.check_by(network, &mut batch);
        // The signatures are checked one by one only to find the invalid one.
        if settled.is_ok() && batch.holds() {
            settled
        } else {
            self.check_by(network, &mut Immediate)
        }
    }

    /// As [`Self::check`], but `verifier` checks the signatures.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check_by(
        &self,
        network: NetworkId,
        verifier: &mut impl SignatureVerifier,
    ) -> Result<Vec<Settled>, Error> {
        Job::check_by(&self.order, network, verifier)?;
        self.check_home_signature(network, verifier)?;
        let id = self.order.payload.id();
        for addition in &self.additions {
            addition.check_by(id, network, verifier)?;
        }
        // `settled` checks whether these are jobs of the tasks.
        for batch in &self.commits {
            batch.check_by(&batch.statement.payload.job, network, verifier)?;
        }
        for batch in &self.reveals {
            batch.check_by(&batch.statement.payload.job, network, verifier)?;
        }
        self.settled(&id)
    }

    /// The ids under which the executors made their statements; `None` if the additions are not
    /// those of a valid transaction.
    pub fn statement_ids(&self) -> Option<StatementIds> {
        StatementIds::new(&self.order.payload, &self.order.payload.id(), &self.additions)
    }

    /// The addition that a task belongs to, in a standing order.
    pub fn addition_of(&self, task: TaskIndex) -> Option<Addition> {
        self.additions.iter().rev().find(|addition| addition.first <= task).copied()
    }

    /// The claims of the executors of an agreed task, sorted by node. Skipped executors are left
    /// out, because no validator checked that their reveals open their commitments.
    pub fn claims(&self, task: TaskIndex) -> Vec<Claim> {
        let agreed = self.tasks.iter().find(|agreed| agreed.task == task);
        let skipped = agreed.map_or(&[][..], |agreed| &agreed.skipped);
        let mut claims = Vec::new();
        for batch in &self.reveals {
            let by = batch.statement.by;
            if skipped.iter().any(|skip| skip.node == by) {
                continue;
            }
            for leaf in batch.leaves.iter().filter(|leaf| leaf.task == task) {
                let reveal = batch.prove(task, leaf.attempt);
                let own_commits = self.commits.iter().filter(|commits| commits.statement.by == by);
                let commit =
                    own_commits.into_iter().find_map(|commits| commits.prove(task, leaf.attempt));
                claims.extend(commit.zip(reveal).map(|(commit, reveal)| Claim { commit, reveal }));
            }
        }
        claims.sort_by_key(Claim::node);
        claims.dedup_by_key(|claim| claim.node());
        claims
    }

    /// The ids of the statements, if all batches are about tasks of this job, and each addition has
    /// an agreed task.
    fn checked_ids(&self, id: &JobId) -> Result<StatementIds, Error> {
        let ids = StatementIds::new(&self.order.payload, id, &self.additions);
        let ids = ids.ok_or(AgreementError::Additions)?;
        let commits = self.commits.iter().map(|batch| {
            let tasks = batch.leaves.iter().map(|leaf| leaf.task);
            (batch.statement.by, ids.are_of(&batch.statement.payload.job, tasks))
        });
        let reveals = self.reveals.iter().map(|batch| {
            let tasks = batch.leaves.iter().map(|leaf| leaf.task);
            (batch.statement.by, ids.are_of(&batch.statement.payload.job, tasks))
        });
        if let Some((by, _)) = commits.chain(reveals).find(|(_, ours)| !ours) {
            return Err(AgreementError::OtherJob { by }.into());
        }
        let used: BTreeSet<_> =
            self.tasks.iter().filter_map(|agreed| ids.get(agreed.task)).collect();
        let surplus = used.iter().filter(|other| *other != id).count() != self.additions.len();
        if surplus { Err(AgreementError::Additions.into()) } else { Ok(ids) }
    }

    /// As [`Self::check`], for an order and batches that were already checked. `id` is that of the
    /// order.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn settled(&self, id: &JobId) -> Result<Vec<Settled>, Error> {
        let ids = self.checked_ids(id)?;
        let statements = self.collect()?;
        self.settle_all(id, &ids, |agreed, id| self.checked_executors(agreed, id, &statements))
    }

    /// What [`Self::settled`] returns for valid agreements, without a look at the commitments. Only
    /// for a transaction that validators have certified.
    ///
    /// # Errors
    /// If the tasks are not those of the job, or have too few executors.
    pub fn settled_by_certificate(&self, id: &JobId) -> Result<Vec<Settled>, Error> {
        let mut revealers = BTreeMap::new();
        for batch in &self.reveals {
            let by = batch.statement.by;
            revealers.extend(batch.leaves.iter().map(|leaf| ((leaf.task, leaf.attempt), by)));
        }
        self.settle_all(id, &self.checked_ids(id)?, |agreed, _| {
            let of_task = (agreed.task, Attempt(0))..=(agreed.task, Attempt(u16::MAX));
            let nodes = revealers.range(of_task).map(|(_, node)| *node);
            Ok(nodes.filter(|node| agreed.skipped.iter().all(|skip| skip.node != *node)).collect())
        })
    }

    fn settle_all(
        &self,
        id: &JobId,
        ids: &StatementIds,
        executors: impl Fn(&Agreed, &JobId) -> Result<Vec<PublicKey>, AgreementError>,
    ) -> Result<Vec<Settled>, Error> {
        let sorted = self.tasks.windows(2).all(|pair| pair[0].task < pair[1].task);
        let inside = |agreed: &Agreed| self.order.payload.may_have(agreed.task);
        if self.tasks.is_empty() || !sorted || !self.tasks.iter().all(inside) {
            return Err(AgreementError::Tasks.into());
        }
        self.tasks
            .iter()
            .map(|agreed| {
                let is_added = self.order.payload.is_added(agreed.task);
                let found = ids.get(agreed.task).filter(|found| (found != id) == is_added);
                let id = found.ok_or(AgreementError::Additions)?;
                self.settle(agreed, id, executors(agreed, &id)?).map_err(Error::from)
            })
            .collect()
    }

    fn collect(&self) -> Result<Statements, Error> {
        let mut statements = Statements {
            committed: BTreeSet::new(),
            commitments: BTreeMap::new(),
            reveals: BTreeMap::new(),
        };
        for batch in &self.commits {
            let by = batch.statement.by;
            for leaf in &batch.leaves {
                let at = (leaf.task, leaf.attempt);
                let again = !statements.committed.insert((leaf.task, by));
                if statements.commitments.insert(at, (by, leaf.hidden)).is_some() || again {
                    let (task, attempt) = at;
                    return Err(AgreementError::Twice { task, attempt, by }.into());
                }
            }
        }
        for batch in &self.reveals {
            let by = batch.statement.by;
            for leaf in &batch.leaves {
                let at = (leaf.task, leaf.attempt);
                if statements.reveals.insert(at, (by, *leaf)).is_some() {
                    let (task, attempt) = at;
                    return Err(AgreementError::Twice { task, attempt, by }.into());
                }
            }
        }
        Ok(statements)
    }

    fn checked_executors(
        &self,
        agreed: &Agreed,
        statement_id: &JobId,
        statements: &Statements,
    ) -> Result<Vec<PublicKey>, AgreementError> {
        let task = agreed.task;
        let sets = self.sets_of(agreed, statement_id, statements)?;
        let of_task = (task, Attempt(0))..=(task, Attempt(u16::MAX));
        let mut executors = Vec::new();
        for ((_, attempt), (by, reveal)) in statements.reveals.range(of_task) {
            let by = *by;
            if agreed.skipped.iter().any(|skip| skip.node == by) {
                continue;
            }
            let opened =
                statements.commitments.get(&(task, *attempt)).is_some_and(|(node, hidden)| {
                    *node == by && commitment_of(&by, &reveal.salt, &reveal.outcome) == *hidden
                });
            if !opened {
                return Err(AgreementError::Opening { task, by });
            }
            if !sets.get(&reveal.set).is_some_and(|attempts| attempts.contains(attempt)) {
                return Err(AgreementError::Set { task, by });
            }
            if reveal.outcome != agreed.outcome {
                return Err(AgreementError::Dissent { task, by });
            }
            executors.push(by);
        }
        Ok(executors)
    }

    fn settle(
        &self,
        agreed: &Agreed,
        statement_id: JobId,
        executors: Vec<PublicKey>,
    ) -> Result<Settled, AgreementError> {
        let task = agreed.task;
        let distinct: BTreeSet<_> = executors.iter().collect();
        let needed = if agreed.decided { 1 } else { self.order.payload.verification.k };
        if distinct.len() != executors.len() || executors.len() < usize::from(needed) {
            return Err(AgreementError::TooFew { task, got: distinct.len(), needed });
        }
        self.check_first(agreed, &executors)?;
        let skipped = agreed.skipped.clone();
        let (outcome, decided, first) = (agreed.outcome, agreed.decided, agreed.first);
        Ok(Settled { task, statement_id, outcome, executors, skipped, decided, first })
    }

    /// Checks that the executor that the home chose by score ran the task and was not skipped, and
    /// that a sealed job has none.
    fn check_first(&self, agreed: &Agreed, executors: &[PublicKey]) -> Result<(), AgreementError> {
        let task = agreed.task;
        match agreed.first {
            Some(_) if self.order.payload.is_ordered_first() => {
                Err(AgreementError::Sealed { task })
            }
            Some(by) if !executors.contains(&by) => Err(AgreementError::First { task, by }),
            _ => Ok(()),
        }
    }

    /// The sets of commitments that the home showed for a task, by their digests.
    fn sets_of<'a>(
        &self,
        agreed: &'a Agreed,
        id: &JobId,
        statements: &Statements,
    ) -> Result<BTreeMap<Digest, &'a Vec<Attempt>>, AgreementError> {
        let task = agreed.task;
        let mut sets = BTreeMap::new();
        for attempts in &agreed.sets {
            let members: Option<Vec<Member>> = attempts
                .iter()
                .map(|attempt| {
                    let (node, hidden) = statements.commitments.get(&(task, *attempt))?;
                    Some(Member { node: *node, attempt: *attempt, hidden: *hidden })
                })
                .collect();
            let complete = attempts.len() >= usize::from(self.order.payload.verification.k)
                && attempts.windows(2).all(|pair| pair[0] < pair[1]);
            match members {
                Some(members) if complete => {
                    sets.insert(set_digest(id, task, &members), attempts);
                }
                _ => return Err(AgreementError::Set { task, by: self.order.payload.home }),
            }
        }
        Ok(sets)
    }
}
