//! Checkpoints: a program exits with 85, and runs again with the files that it wrote (decision 93).
//!
//! The first segment of a task is the task that the submitter signed. The home adds each later one
//! as an [`crate::Addition`], whose table follows from the signed one and the previous outcome.

use crate::{
    Common, End, Error, Input, InputPlace, Job, Output, Placement, Scheduling, TaskIndex,
    TaskTable, limits,
};
use identity::canonical;
use serde::{Deserialize, Serialize};

/// The first rules of the ledger with tasks in segments.
pub const SEGMENT_RULES: u32 = 9;

/// How far the tasks of an order may go on from their checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Checkpoints {
    /// The maximum number of segments of each task. The limits of the order apply to each segment.
    pub segments: u32,
    /// No further segment starts once the states of all tasks together are larger.
    pub state_bytes: u64,
}

impl Checkpoints {
    /// The end of a segment whose task goes on, by HTCondor's convention.
    pub const END: End = End::Exit(85);
    /// The directory of the inputs that are a state. A place with this name turns checkpoints on
    /// in the engine, because places are part of a task's key, but not of its seed.
    pub const STATE_DIR: &str = "_polity_state";
    pub const DEFAULT_STATE_BYTES: u64 = 64 << 30;
    pub const MAX_SEGMENTS: u32 = 10_000;
    /// Such an order may last this many times as long as others.
    pub const LIFETIMES: u64 = 4;

    pub fn new(segments: u32, state_bytes: Option<u64>) -> Self {
        Self { segments, state_bytes: state_bytes.unwrap_or(Self::DEFAULT_STATE_BYTES) }
    }

    /// The path to which the program wrote an input, if that is part of a state.
    pub fn state_path(input: &str) -> Option<&str> {
        input.strip_prefix(Self::STATE_DIR)?.strip_prefix('/')
    }

    /// Checks that a receipt has room for this many segments of each task.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the highest possible number.
    pub fn check_table(&self, table: &TaskTable) -> Result<(), Error> {
        let table_bytes = canonical::encode(&table.only(&[0])).len();
        let room = limits::ADDITIONS.min(limits::ADDED_BYTES / table_bytes);
        self.check_room(room / table.len().max(1))
    }

    fn check_room(&self, room: usize) -> Result<(), Error> {
        let segments = self.segments as usize;
        let most = room.min(Self::MAX_SEGMENTS as usize);
        if (1..=most).contains(&segments) {
            return Ok(());
        }
        let reason = format!("{segments} segments for each task; its receipt has room for {most}");
        Err(Error::invalid("job", reason))
    }
}

impl Scheduling {
    /// How long an order may last in a network with this [`crate::Params::job_lifetime_ms`].
    pub fn longest_ms(&self, job_lifetime_ms: u64) -> u64 {
        job_lifetime_ms.saturating_mul(self.checkpoints.map_or(1, |_| Checkpoints::LIFETIMES))
    }
}

impl Job {
    pub fn has_checkpoints(&self) -> bool {
        self.terms.checkpoints.is_some()
    }

    /// Whether the home may add tasks or segments.
    pub fn has_additions(&self) -> bool {
        self.kind.accepts_tasks() || self.has_checkpoints()
    }

    /// Whether a task comes from an addition, and not from the signed table.
    pub fn is_added(&self, task: TaskIndex) -> bool {
        self.has_additions() && task.0 >= self.tasks
    }

    /// The segments that all signed tasks may have together.
    pub(super) fn most_segments(&self) -> u32 {
        self.tasks.saturating_mul(self.terms.checkpoints.map_or(1, |terms| terms.segments))
    }

    pub(super) fn check_checkpoints(&self) -> Result<(), Error> {
        let Some(checkpoints) = self.terms.checkpoints else { return Ok(()) };
        if !self.kind.is_compared() || self.kind.accepts_tasks() {
            let reason = "only sweeps of scripts and WebAssembly programs can run in segments";
            return Err(Error::invalid("job", reason));
        }
        // The home knows the beacon when it numbers the segments.
        if self.placement == Placement::Sealed {
            return Err(Error::invalid("job", "a job in segments cannot be sealed"));
        }
        let room = limits::ADDITIONS.min(self.most_tasks() as usize);
        checkpoints.check_room(room / self.tasks.max(1) as usize)
    }
}

impl TaskTable {
    pub fn has_checkpoints(&self) -> bool {
        self.common().places.iter().any(|place| place.name == Checkpoints::STATE_DIR)
    }

    /// The same table, whose tasks are told that they may stop at checkpoints.
    #[must_use]
    pub fn with_checkpoints(self) -> Self {
        if self.has_checkpoints() {
            return self;
        }
        let mut places = self.common().places.clone();
        places.push(InputPlace { name: Checkpoints::STATE_DIR.into(), path: None });
        places.sort_by(|one, other| one.name.cmp(&other.name));
        let common = Common { places, ..self.common().clone() };
        self.with_common(common)
    }

    /// The table of the segment in which one of these tasks goes on from a state.
    pub fn segment(&self, task: TaskIndex, state: &[Output]) -> Self {
        let mut rows = self.only(&[task.0 as usize]).rows().to_vec();
        for row in &mut rows {
            row.inputs.retain(|input| Checkpoints::state_path(&input.name).is_none());
            row.inputs.extend(state.iter().map(|file| Input {
                name: format!("{}/{}", Checkpoints::STATE_DIR, file.path),
                cid: file.cid,
                size_bytes: file.size_bytes,
            }));
        }
        Self::of(self.args.clone(), rows).with_common(self.common().clone())
    }

    /// Whether a table differs from one of these tasks only in its state.
    pub fn has_segment(&self, added: &Self) -> bool {
        let name = added.name(0).filter(|_| added.len() == 1);
        let found = (0..self.len()).find(|at| self.name(*at) == name);
        found.is_some_and(|at| {
            self.segment(TaskIndex(at as u32), &[]) == added.segment(TaskIndex(0), &[])
        })
    }
}
