//! Lets a repeated run keep the manifest and the receipts that its directory has. The node names
//! the latest job with each result, which may be another one, such as that of a witness.

use super::known::{KnownReceipt, KnownResults, successful_outcome, verify_abridged_of};
use crate::{
    job::{
        layout::{self, RECEIPT},
        manifest::{KnownTasks, Manifest},
    },
    verify::{NetworkPins, single_owner},
    whole_file,
};
use identity::Digest;
use protocol::{Job, JobId, Outcome, Placement, TaskIndex, TaskTable, limits};
use std::{collections::HashMap, path::Path};

/// The same run, as an earlier command left it in a directory.
#[derive(Debug)]
pub(crate) struct StoredRun {
    pub(crate) manifest: Manifest,
    /// The job that the earlier command ordered, unless all its results were known too.
    pub(crate) own_job: Option<JobId>,
}

impl StoredRun {
    /// Makes `known`, which has all results of the run, refer to the receipts in `dir`. Returns
    /// `None` and leaves it unchanged if those are incomplete, damaged, weaker than `wanted` or have
    /// other results; the command then replaces them.
    pub(crate) fn adopt(
        dir: &Path,
        run: &Digest,
        wanted: &Job,
        table: &TaskTable,
        known: &mut KnownResults,
    ) -> Option<Self> {
        let manifest = Manifest::read(dir).ok()??;
        if manifest.run != *run || manifest.tasks != table.len() {
            return None;
        }
        let listed: usize = manifest.known.iter().map(|entry| entry.tasks.len()).sum();
        let own_job = if listed < manifest.tasks { Some(layout::job_in(dir)?) } else { None };
        let stored = Self { manifest, own_job };
        let name = |index: usize| table.name(index).unwrap_or_default().into_owned();
        let mut entries = known.manifest_entries(name);
        entries.retain(|entry| Some(entry.job) != own_job);
        if entries != stored.manifest.known {
            let results = known.parts.iter().flat_map(|part| &part.tasks);
            let expected = results.map(|(index, _, outcome)| (name(*index), (*index, outcome)));
            known.parts = stored.receipts(dir, wanted, expected.collect())?;
        }
        Some(stored)
    }

    /// The receipts in the directory, if they have every expected result.
    fn receipts(
        &self,
        dir: &Path,
        wanted: &Job,
        mut expected: HashMap<String, (usize, &Outcome)>,
    ) -> Option<Vec<KnownReceipt>> {
        let pins = NetworkPins::one(wanted.network, "data directory");
        let earlier = self.manifest.known.iter().map(|entry| (entry.job, Some(entry)));
        let mut parts = Vec::new();
        for (job, entry) in earlier.chain(self.own_job.map(|job| (job, None))) {
            let path = layout::known_receipt(dir, &job);
            let path = if path.exists() { path } else { dir.join(RECEIPT) };
            let bytes = whole_file::read_bounded(&path, limits::RECEIPT_BYTES as u64).ok()?;
            let (receipt, report) = verify_abridged_of(&bytes, &job, &pins).ok()?;
            let body = &receipt.body;
            if body.order.payload.verification.k < wanted.verification.k
                || (wanted.placement == Placement::Sealed && report.placement != Placement::Sealed)
            {
                return None;
            }
            let named = |task: u32| Some((TaskIndex(task), body.table.name(task as usize)?.into()));
            let names: Vec<(TaskIndex, String)> = match entry {
                Some(KnownTasks { tasks, .. }) => tasks.clone(),
                None => (0..body.order.payload.tasks).filter_map(named).collect(),
            };
            let mut tasks = Vec::new();
            for (task, name) in names {
                let (index, known) = expected.remove(&name)?;
                let outcome = successful_outcome(&receipt, &report, task)?;
                if *outcome != (Outcome { job, task: outcome.task, ..known.clone() }) {
                    return None;
                }
                tasks.push((index, task, outcome.clone()));
            }
            let shows = single_owner::label_receipt(&body.genesis, &report);
            parts.push(KnownReceipt { job, bytes: bytes.into(), time: None, tasks, shows });
        }
        parts.sort_by_key(|part| std::cmp::Reverse(part.tasks.len()));
        expected.is_empty().then_some(parts)
    }
}
