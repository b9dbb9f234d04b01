//! Who computed the results of a run, and the verdict that follows.

use super::{Review, Verdict, labs::LabFindings};
use crate::{
    exit::Exit,
    failure::Failure,
    thread_pool::ThreadPool,
    verify::{
        confirmations::{Confirmations, Coverage, Lab},
        labs::LabsFile,
        read,
        rerun::Comparison,
        run_tasks::RunPart,
    },
};
use identity::PublicKey;
use protocol::{
    Certificate, CheckedWitnesses, Doubt, JobId, Kind, TaskIndex, Time, Warning, Witnesses,
    Witnessing,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    path::Path,
};

#[derive(Debug, Default)]
pub(super) struct Signers {
    /// The number of tasks with each verdict.
    pub(super) tasks: BTreeMap<Verdict, usize>,
    /// The verdict of each task and segment, sorted within its job.
    pub(super) verdicts: BTreeMap<JobId, Vec<(TaskIndex, Verdict)>>,
    pub(super) names: BTreeMap<PublicKey, String>,
    pub(super) authors: BTreeSet<PublicKey>,
    /// The owners that got the receipt's result for some task.
    pub(super) owners: BTreeSet<PublicKey>,
    /// The `owners` that signed the receipt itself.
    pub(super) executors: BTreeSet<PublicKey>,
    /// The nodes of `owners`, each with its owner.
    pub(super) nodes: BTreeSet<(PublicKey, PublicKey)>,
    /// The `owners` that own validators.
    pub(super) witnesses: BTreeSet<PublicKey>,
    /// The smallest number of owners, without the author, that computed a task.
    pub(super) min_others: Option<usize>,
    /// Owners of validators that have yet to compute a task without a majority.
    pub(super) missing: BTreeSet<PublicKey>,
    /// Owners that got another result, and that no verdict refutes.
    pub(super) dissenters: BTreeSet<PublicKey>,
    /// Whether a dissenter is pinned, or no majority has outvoted it.
    pub(super) has_open_dissent: bool,
    pub(super) refuted: BTreeSet<PublicKey>,
    /// Owners whose node shared an address or subnet with another replica of a task.
    pub(super) colocated: BTreeSet<PublicKey>,
    /// The number of tasks that at most half of the pinned keys computed. `None` without pins.
    pub(super) unvouched_tasks: Option<usize>,
    pub(super) has_unused_witnesses: bool,
    pub(super) is_network_unpinned: bool,
    pub(super) is_beyond_audits: bool,
    pub(super) doubt: Option<Doubt>,
    /// When the ledger recorded the last result.
    pub(super) recorded: Time,
    /// The date of the list of validators.
    pub(super) as_of: Time,
    /// The weakest majority of any task that has one.
    pub(super) majority: Option<Majority>,
    pub(super) dominant_owner: Option<DominantOwner>,
    /// The epoch that the reviewer asked for, if the files end before it.
    pub(super) missing_epoch: Option<u64>,
    pub(super) coverage: Coverage,
    pub(super) labs: LabFindings,
    /// Whether no task's verdict rests on the network, so that it need not be known.
    pub(super) needs_no_network: bool,
    /// If so, the owners of its network mean nothing to the reader.
    pub(super) has_untrusted_network: bool,
    /// Whether a receipt is not from the network of the labs that repeated it.
    pub(super) has_foreign_receipt: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Majority {
    pub(super) epoch: u64,
    pub(super) seats: usize,
    pub(super) validators: usize,
}

/// An owner with more validators than its epoch tolerates as liars. It need not be the submitter,
/// because it can submit under the name of an owner that it invited.
#[derive(Clone, Copy, Debug)]
pub(super) struct DominantOwner {
    pub(super) owner: PublicKey,
    pub(super) epoch: usize,
    pub(super) seats: usize,
    pub(super) validators: usize,
}

impl Signers {
    pub(super) fn of(
        parts: &[RunPart<'_>],
        witness_file: Option<&Path>,
        review: &Review,
        confirmations: &Confirmations,
        has_untrusted_network: bool,
    ) -> Result<Self, Failure> {
        let failed = |file: &str, reason: &dyn Display| {
            Failure::new(Exit::Unverified, format!("{file}: {reason}"))
        };
        let witnesses = match witness_file.zip(parts.first()) {
            Some((path, part)) => Witnesses::verify_file(
                &read(path).map_err(|failure| failed(Witnesses::FILE_NAME, &failure.message))?,
                part.valid.report.network,
                &ThreadPool::of_this_machine(),
            )
            .map_err(|error| failed(Witnesses::FILE_NAME, &error))?,
            None => CheckedWitnesses::default(),
        };
        let labs = parts.first().and_then(|part| part.valid.labs.as_deref());
        let (file, witnesses) = match labs {
            Some(LabsFile::Valid { receipts, .. }) => (Witnesses::LABS_FILE_NAME, &**receipts),
            Some(LabsFile::Invalid(reason)) => {
                return Err(failed(Witnesses::LABS_FILE_NAME, reason));
            }
            Some(LabsFile::Foreign(_)) | None => (Witnesses::FILE_NAME, &witnesses),
        };
        let mut signers = Self {
            authors: parts.iter().map(|part| part.valid.report.submitter).collect(),
            unvouched_tasks: (!review.owners.is_empty()).then_some(0),
            has_unused_witnesses: witness_file.is_some(),
            has_untrusted_network,
            labs: LabFindings::of(labs),
            ..Self::default()
        };
        let mut confirmed = BTreeMap::<JobId, BTreeSet<TaskIndex>>::new();
        for part in parts {
            let tasks = confirmations.check(part, &mut signers.coverage);
            confirmed.entry(part.valid.report.job).or_default().extend(tasks);
            let key_of = part.valid.receipt.body.task_keys();
            for rerun in part.valid.rerun.iter().flat_map(|rerun| &rerun.0) {
                if let Some(key) = rerun.rereads.as_ref().and_then(|_| key_of(rerun.task)) {
                    signers.coverage.add_rereads(key, rerun.rereads.as_ref());
                }
            }
        }
        for part in parts.iter().flat_map(RunPart::pieces) {
            let span = part.tasks.first().copied()..=part.tasks.last().copied();
            let is_selected = |task| span.contains(&Some(task)) && part.tasks.contains(&task);
            let witnessing =
                Witnessing::of(&part.valid.receipt, &part.valid.report, witnesses, is_selected)
                    .map_err(|error| failed(file, &error))?;
            let is_refuted = witnessing.is_refuted() || witnessing.corrections().next().is_some();
            // The dissent of validators that may be invented is only a doubt.
            if witnessing.doubt.is_none() && is_refuted {
                return Err(failed(file, &"the witnesses got different results"));
            }
            signers.add_receipt(&part, &witnessing, review);
            let confirmed = confirmations.has_trusted().then(|| &confirmed[&part.valid.report.job]);
            signers.labs.has_altered_packages = confirmations.has_altered_packages(&part);
            signers.add_tasks(&part, &witnessing, review, confirmed);
        }
        let is_native =
            parts.iter().all(|part| part.valid.receipt.body.order.payload.kind.is_linux_or_image());
        signers.needs_no_network = (review.is_network_optional || is_native)
            && signers.coverage.by_labs == 0
            && [Verdict::Agreed, Verdict::Witnessed].iter().all(|verdict| !signers.has(*verdict));
        signers.verdicts.values_mut().for_each(|verdicts| verdicts.sort_unstable());
        Ok(signers)
    }

    pub(super) fn verdict(&self) -> Verdict {
        self.tasks.keys().next().copied().unwrap_or(Verdict::AuthorOnly)
    }

    /// Whether any task has this verdict.
    pub(super) fn has(&self, verdict: Verdict) -> bool {
        self.tasks.contains_key(&verdict)
    }

    /// Whether most of the pinned keys computed each task.
    pub(super) fn is_vouched_for(&self) -> bool {
        self.unvouched_tasks == Some(0) && !self.tasks.is_empty()
    }

    /// What follows the name of an owner that is not independent of the results.
    pub(super) fn name_suffix(&self, owner: &PublicKey) -> &'static str {
        match self.authors.contains(owner) {
            true => " (the author)",
            false if self.labs.requesters.contains(owner) => " (who asked the labs)",
            false => "",
        }
    }

    /// Whether a majority of labs confirms a Linux task for this reader.
    fn do_labs_count(&self, review: &Review) -> bool {
        (!self.is_network_unpinned || !review.owners.is_empty())
            && review.accepts_labs()
            && !self.labs.has_altered_packages
    }

    fn add_receipt(&mut self, part: &RunPart<'_>, witnessing: &Witnessing, review: &Review) {
        let report = &part.valid.report;
        self.names.extend(part.valid.owners().0);
        self.names.extend(witnessing.names.clone());
        let is_pinned = self.labs.is_network_pinned(part.valid.pinned_by.is_some());
        self.is_network_unpinned |= !is_pinned || review.has_genesis_file;
        self.is_beyond_audits |= report.warnings.contains(&Warning::BeyondVerdicts);
        self.doubt = self.doubt.or(witnessing.doubt);
        self.as_of = self.as_of.max(witnessing.as_of);
        if witnessing.epoch < review.min_epoch {
            self.missing_epoch = Some(review.min_epoch);
        }
        self.dominant_owner =
            self.dominant_owner.or_else(|| dominant_owner(witnessing, &report.submitter));
        let times = part.valid.receipt.body.parts.iter().map(|part| part.header.time);
        self.recorded = times.fold(self.recorded, Time::max);
        // Native tasks have no disputes.
        if part.valid.receipt.body.order.payload.kind.is_linux_or_image() {
            return;
        }
        let owners = witnessing.validators.seats.keys();
        self.missing.extend(owners.filter(|owner| witnessing.missing_from(owner) > 0));
        for task in &part.tasks {
            let refuted = report.refuted.get(task).into_iter().flatten();
            self.refuted.extend(refuted.map(|(_, owner)| *owner));
            let result = report.settled.get(task).map(|settled| settled.outcome);
            let sides = report.contests.get(task).into_iter().flatten();
            for side in sides.filter(|side| Some(side.outcome) != result) {
                self.dissenters.extend(side.executors.iter().map(|(_, owner)| *owner));
            }
        }
    }

    /// `confirmed` is `None` unless the reviewer trusts a confirmation.
    fn add_tasks(
        &mut self,
        part: &RunPart<'_>,
        witnessing: &Witnessing,
        review: &Review,
        confirmed: Option<&BTreeSet<TaskIndex>>,
    ) {
        let pins = &review.owners;
        let report = &part.valid.report;
        let body = &part.valid.receipt.body;
        let job = &body.order.payload;
        // No honest node of another owner runs such a job.
        let is_for_own_nodes = job.kind.is_linux_or_image() && !job.terms.borrows;
        let is_linux = job.kind == Kind::Linux;
        let reruns = part.valid.rerun.iter().flat_map(|rerun| &rerun.0);
        let repeated: BTreeSet<_> = reruns
            .filter(|rerun| rerun.found == Comparison::Same)
            .map(|rerun| rerun.task)
            .collect();
        // Invented validators can give their own node to any owner's key. Only a founder has signed
        // for its node in the file.
        let trusts_ledger = !self.is_network_unpinned && witnessing.doubt.is_none();
        let genesis = part.valid.labs_genesis().unwrap_or(&body.genesis);
        let membership = if witnessing.is_foreign { None } else { body.membership.as_ref() };
        let pin_of = |(node, owner): &(PublicKey, PublicKey)| {
            let mut founders = genesis.founders.iter();
            let speaks_for_owner = match trusts_ledger {
                true => !membership.is_some_and(|proof| proof.is_temporary(node)),
                false => founders.any(|line| line.by == *owner && line.payload.node == *node),
            };
            pins.get(owner).filter(|_| speaks_for_owner).or(pins.get(node)).copied()
        };
        // One pinned liar could found a network, and invent all other members.
        let has_most_pins = |nodes: &[(PublicKey, PublicKey)]| {
            nodes.iter().filter_map(pin_of).collect::<BTreeSet<_>>().len() > pins.len() / 2
        };
        let needs_pins = witnessing.doubt.is_some() || (!trusts_ledger && !pins.is_empty());
        // Witnesses whom the author could invent or pick must not hide that a task lacks a
        // confirmation, nor take the place of one.
        let doubts_witnesses = confirmed.is_some()
            && pins.is_empty()
            && (self.is_network_unpinned || self.dominant_owner.is_some());
        // The author may have founded a network that is not the labs', so its executors do not count.
        let own_network = (!witnessing.is_foreign).then_some((report, body));
        if own_network.is_none() {
            self.owners.insert(report.submitter);
            self.has_foreign_receipt = true;
        }
        for (task, witnesses) in &witnessing.tasks {
            let settled = own_network.and_then(|(report, _)| report.settled.get(task));
            let executors = || settled.into_iter().flat_map(|settled| &settled.executors);
            self.has_unused_witnesses &= witnesses.dissent.is_empty()
                && witnesses.confirmed.iter().all(|signer| executors().any(|own| own == signer));
            let mut nodes = witnesses.confirmed.clone();
            nodes.extend(executors());
            let agreed = own_network.and_then(|(report, _)| report.agreed.get(task));
            nodes.extend(agreed.into_iter().flat_map(|step| &step.executors));
            let owner_of = |wanted: PublicKey| {
                nodes.iter().find(|(node, _)| *node == wanted).map(|(_, owner)| *owner)
            };
            for pair in own_network.iter().flat_map(|(_, body)| &body.colocated) {
                if let [Some(one), Some(other)] = pair.map(owner_of) {
                    self.colocated.extend([one, other]);
                }
            }
            let owners: BTreeSet<_> = nodes.iter().map(|(_, owner)| *owner).collect();
            let is_other = |owner: &&PublicKey| {
                **owner != report.submitter && !self.labs.requesters.contains(owner)
            };
            let others = owners.iter().filter(is_other).count();
            let has_labs = witnesses.confirmed.iter().any(|lab| executors().all(|own| own != lab));
            let is_decided = witnessing.doubt.is_none() && settled.is_some_and(|task| task.decided);
            let mut counted = witnesses.confirmed.clone();
            if needs_pins {
                let is_vouched_for = has_most_pins(&counted);
                counted.retain(|signer| is_vouched_for && pin_of(signer).is_some());
            }
            let counts = |owner: &PublicKey| counted.iter().any(|(_, other)| other == owner);
            let has_majority = witnessing.validators.is_majority(counts)
                && witnessing.epoch >= review.min_epoch
                && !doubts_witnesses;
            if is_linux {
                self.labs.add(part, *task, witnessing);
            }
            let verdict = if repeated.contains(task) {
                Verdict::Repeated
            } else if (is_for_own_nodes && !has_labs)
                || self.has_untrusted_network
                || (others == 0 && !is_decided)
            {
                Verdict::AuthorOnly
            } else if has_majority && (!is_linux || self.do_labs_count(review)) {
                self.add_majority(witnessing, &counted, is_linux)
            } else {
                Verdict::Agreed
            };
            let verdict = match confirmed.is_some_and(|confirmed| confirmed.contains(task)) {
                true => verdict.max(Verdict::Confirmed),
                false => verdict,
            };
            *self.tasks.entry(verdict).or_default() += 1;
            self.verdicts.entry(report.job).or_default().push((*task, verdict));
            self.min_others = Some(others.min(self.min_others.unwrap_or(others)));
            self.owners.extend(owners);
            self.executors.extend(executors().map(|(_, owner)| *owner));
            self.witnesses.extend(counted.iter().map(|(_, owner)| *owner));
            if !is_linux {
                for (owner, _) in &witnesses.dissent {
                    self.dissenters.insert(*owner);
                    self.has_open_dissent |= verdict < Verdict::Witnessed || pins.contains(owner);
                }
            }
            if let Some(unvouched) = &mut self.unvouched_tasks {
                *unvouched += usize::from(!has_most_pins(&nodes));
            }
            self.nodes.extend(nodes);
        }
    }

    /// Records that `signers` own most validators for a task, and returns the task's verdict.
    fn add_majority(
        &mut self,
        witnessing: &Witnessing,
        signers: &[(PublicKey, PublicKey)],
        is_linux: bool,
    ) -> Verdict {
        let counts = |owner: &PublicKey| signers.iter().any(|(_, other)| other == owner);
        let majority = Majority {
            epoch: witnessing.epoch,
            seats: witnessing.validators.seats_of(counts),
            validators: witnessing.validators.validators,
        };
        self.majority = Some(majority.min(self.majority.unwrap_or(majority)));
        if !is_linux {
            return Verdict::Witnessed;
        }
        self.coverage.by_labs += 1;
        for owner in BTreeSet::from_iter(signers.iter().map(|(_, owner)| owner)) {
            let (name, suffix) = (self.names[owner].clone(), self.name_suffix(owner));
            self.coverage.add_lab(*owner, Lab { name, suffix, tasks: 1 });
        }
        Verdict::Confirmed
    }
}

/// Earlier epochs count too, because their validators chose the later ones.
fn dominant_owner(witnessing: &Witnessing, author: &PublicKey) -> Option<DominantOwner> {
    let mut latest = None;
    let epochs = witnessing.earlier_validators.iter().chain([&witnessing.validators]);
    for (epoch, owners) in epochs.enumerate() {
        let validators = owners.validators;
        let largest = owners.seats.iter().max_by_key(|(owner, seats)| (**seats, *owner == author));
        if let Some((&owner, &seats)) = largest
            && seats > Certificate::tolerated_faults(validators)
        {
            latest = Some(DominantOwner { owner, epoch, seats, validators });
        }
    }
    latest
}
