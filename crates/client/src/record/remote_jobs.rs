//! Remembers the jobs of steps that run on other machines, until their results are fetched.

use super::{
    Project, StepSpec,
    draft::{LOCAL_DIR, refuse_link},
    failed_at, names_in, task,
};
use crate::{Failure, job::order::Plan, whole_file};
use identity::Digest;
use protocol::{
    JobId,
    linux::{Lock, Recording, Trace},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fs, path::PathBuf};

const MAX_FILE_BYTES: u64 = 64 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub struct RemoteJob {
    pub job: JobId,
    /// The command line that fetches its results.
    pub command: String,
    /// See [`Plan::run`].
    run: Digest,
    /// The directories that its order names.
    dirs: BTreeSet<String>,
}

impl RemoteJob {
    pub fn new(job: JobId, command: String, plan: &Plan) -> Result<Self, Failure> {
        let recording = Recording::from_variables(&plan.table.common().env);
        let dirs = recording.map_err(Failure::internal)?.unwrap_or_default().dirs;
        Ok(Self { job, command, run: plan.run(), dirs })
    }

    /// The trace that this job was ordered with, if `trace` differs from it only in directories.
    /// Otherwise a directory that the author creates meanwhile would start the step again.
    pub(super) fn restore_dirs(
        self,
        trace: Trace,
        spec: &StepSpec,
        lock: &Lock,
    ) -> Result<Trace, Failure> {
        if self.dirs == trace.recording.dirs {
            return Ok(trace);
        }
        let mut ordered = trace.clone();
        ordered.recording.dirs = self.dirs;
        let plan = task::plan(spec, &ordered, &ordered.recording, lock, None)?;
        Ok(if plan.run() == self.run { ordered } else { trace })
    }
}

/// One file for each step.
pub struct RemoteJobs<'a>(pub &'a Project);

impl RemoteJobs<'_> {
    fn dir(&self) -> Result<PathBuf, Failure> {
        let dir = self.0.root.join(LOCAL_DIR).join("remote");
        refuse_link(self.0, &dir).map(|()| dir)
    }

    fn read(&self, step: &str) -> Result<Option<RemoteJob>, Failure> {
        let path = self.dir()?.join(step);
        let bytes = disk::if_present(whole_file::read_bounded(&path, MAX_FILE_BYTES));
        let Some(bytes) = bytes.map_err(failed_at(&path))? else { return Ok(None) };
        serde_json::from_slice(&bytes)
            .map_err(|error| Failure::file(&path, &error.into()).next("remove that file"))
    }

    pub fn of(&self, spec: &StepSpec) -> Result<Option<RemoteJob>, Failure> {
        self.read(&spec.name())
    }

    pub fn all(&self) -> Result<Vec<RemoteJob>, Failure> {
        let steps = names_in(&self.dir()?)?;
        steps.iter().filter_map(|step| self.read(step).transpose()).collect()
    }

    pub fn note(&self, spec: &StepSpec, job: &RemoteJob) -> Result<(), Failure> {
        let dir = self.dir()?;
        let bytes = serde_json::to_vec(job).map_err(Failure::internal)?;
        fs::create_dir_all(&dir)
            .and_then(|()| whole_file::replace(&dir.join(spec.name()), &bytes, 0o600))
            .map_err(failed_at(&dir))
    }

    pub fn forget(&self, spec: &StepSpec) -> Result<(), Failure> {
        let path = self.dir()?.join(spec.name());
        disk::if_present(fs::remove_file(&path)).map(drop).map_err(failed_at(&path))
    }
}
