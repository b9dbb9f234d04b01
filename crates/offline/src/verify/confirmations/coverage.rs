//! Counts what labs and the trusted confirmations say about the tasks of a step or a study.

use crate::verify::words::{listed, quoted};
use identity::PublicKey;
use protocol::TaskKey;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default)]
pub(in crate::verify) struct Coverage {
    /// The number of tasks and segments that have a result.
    pub(super) tasks: usize,
    /// In the order of the trusted confirmations.
    pub(super) findings: Vec<Findings>,
    /// The number of tasks that each signer has confirmed.
    pub(super) by_signer: BTreeMap<String, usize>,
    /// The number of tasks that labs have confirmed.
    pub(in crate::verify) by_labs: usize,
    pub(in crate::verify) labs: BTreeMap<PublicKey, Lab>,
    /// The files that tasks wrote and then read or ran, each with the first such task. A sum has none.
    pub(in crate::verify) rereads: BTreeMap<String, TaskKey>,
    /// Whether any rerun has watched for such files.
    pub(in crate::verify) is_traced: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::verify) struct Lab {
    pub(in crate::verify) name: String,
    /// Marks a lab that is not independent of the results.
    pub(in crate::verify) suffix: &'static str,
    /// The number of tasks that it has confirmed.
    pub(in crate::verify) tasks: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Findings {
    pub(super) repeated: usize,
    /// The names of the tasks with another result.
    pub(super) differing: Vec<String>,
    /// Their keys, also of those that the signer has repeated since.
    pub(super) differing_keys: BTreeSet<TaskKey>,
    /// The number of tasks that repeated, but with packages that differ from their channel's.
    pub(super) with_altered_packages: usize,
}

impl Findings {
    /// The number of the confirmation's tasks that are here.
    pub(super) fn len(&self) -> usize {
        self.repeated + self.differing_keys.len() + self.with_altered_packages
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Coverage {
    pub(in crate::verify) fn sum<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        for part in parts {
            sum.tasks += part.tasks;
            sum.by_labs += part.by_labs;
            part.labs.iter().for_each(|(owner, lab)| sum.add_lab(*owner, lab.clone()));
            let files = sum.findings.len().max(part.findings.len());
            sum.findings.resize(files, Findings::default());
            for (all, some) in sum.findings.iter_mut().zip(&part.findings) {
                all.repeated += some.repeated;
                all.differing.extend(some.differing.iter().cloned());
                all.differing_keys.extend(&some.differing_keys);
                all.with_altered_packages += some.with_altered_packages;
            }
            for (signer, count) in &part.by_signer {
                *sum.by_signer.entry(signer.clone()).or_default() += count;
            }
        }
        sum
    }

    pub(in crate::verify) fn add_lab(&mut self, owner: PublicKey, mut lab: Lab) {
        lab.tasks += self.labs.get(&owner).map_or(0, |known| known.tasks);
        self.labs.insert(owner, lab);
    }

    pub(in crate::verify) fn add_rereads(
        &mut self,
        task: TaskKey,
        paths: Option<&BTreeSet<String>>,
    ) {
        self.is_traced |= paths.is_some();
        for path in paths.into_iter().flatten() {
            self.rereads.entry(path.clone()).or_insert(task);
        }
    }

    pub(in crate::verify) fn has_differences(&self) -> bool {
        self.findings.iter().any(|findings| !findings.differing.is_empty())
    }

    pub(in crate::verify) fn has_signers(&self) -> bool {
        !self.by_signer.is_empty()
    }

    /// The signers who confirmed every task.
    pub(in crate::verify) fn signers_of_all_tasks(&self) -> impl Iterator<Item = &String> {
        self.by_signer.iter().filter(|(_, count)| **count == self.tasks).map(|(signer, _)| signer)
    }

    /// The verdict with its signers. It never names one beside tasks that only others confirmed.
    pub(in crate::verify) fn headline(&self, is_detailed: bool) -> String {
        let has_labs_for_all = self.by_labs > 0 && self.by_labs == self.tasks;
        match self.confirmers(self.signers_of_all_tasks(), has_labs_for_all, is_detailed) {
            whole if whole.is_empty() => {
                let all = self.confirmers(self.by_signer.keys(), self.by_labs > 0, is_detailed);
                format!("CONFIRMED in parts by {all}")
            }
            whole => format!("CONFIRMED by {whole}"),
        }
    }

    fn confirmers<'a>(
        &self,
        signers: impl Iterator<Item = &'a String>,
        with_labs: bool,
        is_detailed: bool,
    ) -> String {
        let mut groups = vec![listed(signers.map(|name| quoted(name)), is_detailed)];
        if with_labs {
            let mut labs = Vec::from_iter(self.labs.values());
            labs.sort();
            let names = labs.into_iter().map(|lab| {
                let share = if lab.tasks < self.by_labs { " (in part)" } else { "" };
                quoted(&lab.name) + lab.suffix + share
            });
            groups.push(format!("labs: {}", listed(names, is_detailed)));
        }
        groups.retain(|group| !group.is_empty());
        groups.join(", and by ")
    }
}

#[cfg(test)]
mod tests {
    use super::{Coverage, Lab};
    use identity::SecretKey;

    fn step_confirmed_by(labs: [u8; 2]) -> Coverage {
        let mut step = Coverage { tasks: 1, by_labs: 1, ..Coverage::default() };
        for lab in labs {
            let owner = SecretKey::from_seed([lab; 32]).public();
            step.add_lab(owner, Lab { name: format!("lab{lab}"), suffix: "", tasks: 1 });
        }
        step
    }

    #[test]
    fn the_headline_marks_the_labs_that_did_not_confirm_every_step() {
        let steps = [step_confirmed_by([1, 2]), step_confirmed_by([1, 3])];
        assert_eq!(
            Coverage::sum(&steps).headline(false),
            "CONFIRMED by labs: lab1, lab2 (in part) and lab3 (in part)"
        );
    }
}
