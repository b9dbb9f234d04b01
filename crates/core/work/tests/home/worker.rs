//! A simulated worker with real keys and made-up outcomes. It checks everything that a worker can
//! check.

use identity::{Digest, NetworkId, PublicKey, SecretKey};
use objects::{Cid, Codec};
use protocol::{
    Attempt, Checkpoints, CommitBatch, Commitment, End, Job, JobId, Member, NoResult, Outcome,
    Output, Reveal, RevealBatch, Salt, TaskIndex, ToHome, ToWorker, commitment_of, set_digest,
};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of leaves in a batch.
const LEAVES: usize = 64;

/// How a worker behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Behaviour {
    Honest,
    /// Computes a wrong outcome; the number says which one.
    Liar(u8),
    /// Claims a wrong outcome with many files.
    Verbose,
    /// Its programs end with exit code 1.
    Failing,
    /// Tasks below this index end at a checkpoint of 10 bytes, which is new each time or not.
    Saving {
        below: u32,
        is_new: bool,
    },
    /// Accepts tasks and never answers.
    Silent,
    /// Commits and never reveals.
    Withholding,
    /// Has no result, for this reason.
    Unable(NoResult),
}

type ReplicaId = (JobId, TaskIndex, Attempt);

pub(crate) struct Worker {
    pub(crate) key: SecretKey,
    pub(crate) behaviour: Behaviour,
    network: NetworkId,
    commits: BTreeMap<ReplicaId, CommitBatch>,
    reveals: BTreeMap<ReplicaId, (RevealBatch, Vec<Outcome>)>,
    /// The commitment set that each replica got.
    pub(crate) shown: BTreeMap<ReplicaId, Digest>,
    verification: BTreeMap<JobId, u16>,
    /// The engines of jobs that borrow, and whether they compare results.
    borrowers: BTreeMap<JobId, (Digest, bool)>,
}

/// The outcome of a task, which is right if `lie` is 0.
pub(crate) fn outcome_of(job: JobId, task: TaskIndex, lie: u8) -> Outcome {
    let file = |name: &str| Cid::of(Codec::Raw, format!("{name} {task} {lie}").as_bytes());
    Outcome {
        job,
        task,
        end: End::Exit(0),
        fuel: 1_000 + u64::from(task.0),
        fingerprint: Digest([1; 32]),
        outputs: vec![],
        stdout: file("stdout"),
        stderr: file("stderr"),
        logs: None,
    }
}

impl Worker {
    pub(crate) fn new(key: SecretKey, behaviour: Behaviour, network: NetworkId) -> Self {
        Self {
            key,
            behaviour,
            network,
            commits: BTreeMap::new(),
            reveals: BTreeMap::new(),
            shown: BTreeMap::new(),
            verification: BTreeMap::new(),
            borrowers: BTreeMap::new(),
        }
    }

    pub(crate) fn public(&self) -> PublicKey {
        self.key.public()
    }

    /// Forgets all statements, as a restart does.
    pub(crate) fn restart(&mut self) {
        self.commits.clear();
        self.reveals.clear();
    }

    pub(crate) fn handle(&mut self, message: &ToWorker) -> Vec<ToHome> {
        match message {
            ToWorker::Assign { order, replicas, addition, .. } => {
                Job::check(order, self.network).expect("the order has the submitter's signature");
                let job = order.payload.id();
                assert_eq!(addition.is_some(), order.payload.is_added(replicas[0].0));
                let job = addition.map_or(job, |addition| addition.id(&job));
                self.verification.insert(job, order.payload.verification.k);
                if order.payload.terms.borrows {
                    let compares = order.payload.compares_native_results();
                    self.borrowers.insert(job, (order.payload.engine, compares));
                }
                self.run(job, replicas)
            }
            ToWorker::Sets { job, sets, commits } => self.reveal(*job, sets, commits),
            ToWorker::Close { job, tasks } => {
                let closed: BTreeSet<_> = tasks.iter().collect();
                let open = |at: &ReplicaId| at.0 != *job || !closed.contains(&at.1);
                self.commits.retain(|at, _| open(at));
                self.reveals.retain(|at, _| open(at));
                vec![]
            }
        }
    }

    fn outcome(&self, job: JobId, task: TaskIndex) -> Outcome {
        if let Behaviour::Saving { below, is_new } = self.behaviour
            && task.0 < below
        {
            let cid = Cid::of(Codec::Raw, &(task.0 * u32::from(is_new)).to_be_bytes());
            let outputs = vec![Output { path: "state".into(), cid, size_bytes: 10 }];
            return Outcome { end: Checkpoints::END, outputs, ..outcome_of(job, task, 0) };
        }
        let lie = if let Behaviour::Liar(lie) = self.behaviour { lie } else { 0 };
        let end = End::Exit(u32::from(self.behaviour == Behaviour::Failing));
        let mut outcome = Outcome { end, ..outcome_of(job, task, lie) };
        if self.behaviour == Behaviour::Verbose {
            let file = |number| Output {
                path: format!("{number:0100}"),
                cid: outcome.stdout,
                size_bytes: 1,
            };
            outcome.outputs = (0..20).map(file).collect();
        }
        let Some(&(fingerprint, compares)) = self.borrowers.get(&job) else { return outcome };
        let stderr = Cid::of(Codec::Raw, &self.public().0);
        Outcome { fingerprint, stderr, logs: compares.then(Vec::new), ..outcome }
    }

    pub(crate) fn salt(&self, (job, task, attempt): ReplicaId) -> Salt {
        let digest = Digest::of(
            "test salt",
            &[self.key.seed(), &job.0.to_bytes(), &task.0.to_be_bytes(), &attempt.0.to_be_bytes()],
        );
        Salt(digest.0[..16].try_into().unwrap())
    }

    fn run(&mut self, job: JobId, replicas: &[(TaskIndex, Attempt)]) -> Vec<ToHome> {
        match self.behaviour {
            Behaviour::Silent => return vec![],
            Behaviour::Unable(reason) => {
                let replicas = replicas.iter().map(|(t, a)| (*t, *a, reason)).collect();
                return vec![ToHome::NoResult { job, replicas }];
            }
            Behaviour::Verbose
            | Behaviour::Honest
            | Behaviour::Failing
            | Behaviour::Saving { .. }
            | Behaviour::Liar(_)
            | Behaviour::Withholding => {}
        }
        let mut answers: Vec<ToHome> = vec![];
        let mut fresh = vec![];
        for (task, attempt) in replicas {
            let at = (job, *task, *attempt);
            match self.commits.get(&at) {
                Some(batch) => {
                    let again = ToHome::Committed(batch.clone());
                    if !answers.contains(&again) {
                        answers.push(again);
                    }
                }
                None => fresh.push(at),
            }
        }
        for chunk in fresh.chunks(LEAVES) {
            let leaf = |at: &ReplicaId| {
                let hidden = commitment_of(
                    &self.key.public(),
                    &self.salt(*at),
                    &self.outcome(job, at.1).digest(),
                );
                Commitment { task: at.1, attempt: at.2, hidden }
            };
            let leaves = chunk.iter().map(leaf).collect();
            let batch = CommitBatch::sign(job, leaves, self.network, &self.key);
            self.commits.extend(chunk.iter().map(|at| (*at, batch.clone())));
            answers.push(ToHome::Committed(batch));
        }
        answers
    }

    fn reveal(
        &mut self,
        job: JobId,
        sets: &[(TaskIndex, Vec<Member>)],
        commits: &[CommitBatch],
    ) -> Vec<ToHome> {
        let mut committed = BTreeMap::new();
        for batch in commits {
            batch.check(&job, self.network).expect("the batches are valid");
            for leaf in &batch.leaves {
                committed.insert((leaf.task, leaf.attempt), (batch.statement.by, leaf.hidden));
            }
        }
        let mut answers: Vec<ToHome> = vec![];
        let mut leaves = vec![];
        for (task, members) in sets {
            let all = members.iter().all(|member| {
                committed.get(&(*task, member.attempt)) == Some(&(member.node, member.hidden))
            });
            assert!(all, "the message has the batches of all members");
            let nodes: BTreeSet<_> = members.iter().map(|member| member.node).collect();
            assert_eq!(nodes.len(), members.len());
            assert!(members.windows(2).all(|pair| pair[0].attempt < pair[1].attempt));
            assert!(members.len() >= usize::from(self.verification[&job]), "a set is complete");
            let me = self.public();
            let mine = members
                .iter()
                .find(|member| member.node == me)
                .expect("the set includes this node");
            let at = (job, *task, mine.attempt);
            let digest = set_digest(&job, *task, members);
            let before = self.shown.insert(at, digest);
            assert!(before.is_none_or(|before| before == digest), "a replica gets one set only");
            if let Some((batch, outcomes)) = self.reveals.get(&at) {
                let again = ToHome::Revealed { batch: batch.clone(), outcomes: outcomes.clone() };
                if !answers.contains(&again) {
                    answers.push(again);
                }
            } else if self.commits.contains_key(&at) && self.behaviour != Behaviour::Withholding {
                let (salt, outcome) = (self.salt(at), self.outcome(job, *task).digest());
                let attempt = mine.attempt;
                leaves.push(Reveal { task: *task, attempt, set: digest, outcome, salt });
            }
        }
        for chunk in leaves.chunks(LEAVES) {
            let batch = RevealBatch::sign(job, chunk.to_vec(), self.network, &self.key);
            let outcomes: Vec<_> =
                batch.leaves.iter().map(|leaf| self.outcome(job, leaf.task)).collect();
            for leaf in &batch.leaves {
                let kept = (batch.clone(), outcomes.clone());
                self.reveals.insert((job, leaf.task, leaf.attempt), kept);
            }
            answers.push(ToHome::Revealed { batch, outcomes });
        }
        answers
    }
}
