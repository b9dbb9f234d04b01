//! Remembers the limits under which this machine has ordered a program. Limits are part of a task's
//! key, so a run must know the earlier ones to ask the node for their results.

use crate::{data::DataDir, whole_file};
use identity::{Digest, canonical};
use protocol::{Job, Limits, TaskTable};
use std::{fs, io, path::PathBuf};

/// A file is named after the start of a digest, so there are at most 1,024. Programs that share a
/// file only cause needless lookups.
const FILE_NAME_CHARS: usize = 2;
/// The oldest sets of limits in a file are forgotten.
const MAX_SETS: usize = 16;

#[derive(Debug)]
pub(crate) struct UsedLimits(PathBuf);

impl UsedLimits {
    pub(crate) fn of(data: &DataDir) -> Self {
        Self(data.root().join("limits"))
    }

    /// The other limits under which a success also counts for `job`, the latest first.
    pub(crate) fn lower_than(&self, job: &Job, table: &TaskTable) -> Vec<Limits> {
        let mut all = self.read(job, table);
        // Earlier versions and other clients leave no record.
        all.push(Limits::default());
        all.retain(|limits| gives_same_result(limits, &job.limits, table));
        all
    }

    pub(crate) fn remember(&self, job: &Job, table: &TaskTable) -> io::Result<()> {
        let limits = Limits { wall_ms: Limits::default().wall_ms, ..job.limits };
        let is_needless = limits == Limits::default() || Limits::UNLIMITED.is_within(&limits);
        if is_needless || !job.kind.is_reusable() {
            return Ok(());
        }
        let mut all = self.read(job, table);
        if all.contains(&limits) {
            return Ok(());
        }
        all.insert(0, limits);
        all.truncate(MAX_SETS);
        fs::create_dir_all(&self.0)?;
        whole_file::write_over(&self.path(job, table), &canonical::encode(&all))
    }

    /// A damaged file counts as missing: its tasks run again.
    fn read(&self, job: &Job, table: &TaskTable) -> Vec<Limits> {
        let bytes = fs::read(self.path(job, table)).unwrap_or_default();
        canonical::decode(&bytes, bytes.len()).unwrap_or_default()
    }

    /// The arguments tell the scripts of one interpreter apart.
    fn path(&self, job: &Job, table: &TaskTable) -> PathBuf {
        let program = canonical::encode(&(job.program, &table.args));
        self.0.join(&Digest::of("polity used limits", &[&program]).to_string()[..FILE_NAME_CHARS])
    }
}

/// A program cannot see its limits, except that one in segments is told its fuel.
fn gives_same_result(earlier: &Limits, now: &Limits, table: &TaskTable) -> bool {
    let is_lower = earlier.is_within(now) && !now.is_within(earlier);
    is_lower && (earlier.fuel == now.fuel || !table.has_checkpoints())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_in_segments_is_reused_only_with_the_same_fuel() {
        let now = Limits::default();
        let less_fuel = Limits { fuel: 1, ..now };
        let table = TaskTable::of(Vec::new(), Vec::new());
        assert!(gives_same_result(&less_fuel, &now, &table));
        let table = table.with_checkpoints();
        assert!(!gives_same_result(&less_fuel, &now, &table));
        assert!(gives_same_result(&Limits { memory_bytes: 1, ..now }, &now, &table));
    }
}
