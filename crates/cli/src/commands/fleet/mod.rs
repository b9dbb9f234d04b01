//! Commands to devices: `polity run --all-nodes`, and what `job` and `rerun` do for such a job.

pub(super) mod control;
pub(super) mod describe;
pub(super) mod explain;
pub(super) mod follow;
pub(super) mod logs;
mod options;
mod report;
pub(super) mod rerun;
pub(super) mod rollback;
pub(super) mod run;
mod submit;

pub(super) use options::{FleetOptions, WaveOptions};
pub(super) use report::{label_text, list_entry, list_table, presence};
