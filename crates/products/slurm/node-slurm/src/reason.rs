//! Why an allocator submits an allocation, or why it does not.

use crate::{allocation::SlurmJob, allocator::Allocator};
use offline::text;
use protocol::{Ineligible, JobId};
use std::time::Duration;
use work::Obstacle;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reason {
    #[default]
    NotChecked,
    Blocked(String),
    NoTasks,
    Unfit(JobId, Obstacle),
    AtMax,
    Coming,
    Stalled(SlurmJob),
    Retrying,
    BackingOff {
        message: String,
        delay_ms: u64,
    },
    JustQueued,
    Submitting,
    SubmittingEarly,
    Prepared,
    Paused,
    Removing,
}

impl Reason {
    pub(crate) fn text(&self, allocator: &Allocator) -> String {
        match self {
            Self::NotChecked => "it has not looked at the queue yet".into(),
            Self::Blocked(error) => error.clone(),
            Self::NoTasks => "no task waits for a node".into(),
            Self::Unfit(job, obstacle) => {
                format!("job {} waits, but {}", text::short_id(job), describe(obstacle, allocator))
            }
            Self::AtMax => format!("it has reached --max {}", allocator.settings.max),
            Self::Coming => "it is waiting for allocations that are queued or starting".into(),
            Self::Stalled(job) => {
                format!("Slurm does not start job {}: it is {}", job.id, job.describe())
            }
            Self::Retrying => "the last allocation failed; it tries again in a few seconds".into(),
            Self::BackingOff { message, delay_ms } => {
                format!("{message}; it tries again after {}", duration(*delay_ms))
            }
            Self::JustQueued => "tasks have only just started waiting".into(),
            Self::Submitting => "tasks wait, so it submits an allocation".into(),
            Self::SubmittingEarly => "it expects tasks soon, so it submits an allocation".into(),
            Self::Prepared => "it expects tasks soon, and has allocations for them".into(),
            Self::Paused => format!("it is paused after {} failures in a row", allocator.failures),
            Self::Removing => "it is waiting for its allocations to end".into(),
        }
    }

    pub(crate) fn next(&self, allocator: &Allocator) -> Option<String> {
        Some(match self {
            Self::Paused => {
                format!("fix the cause, then run: polity slurm resume {}", allocator.settings.name)
            }
            Self::Stalled(job) => format!(
                "check its account and partition, or ask your administrators: scontrol show job {}",
                job.id
            ),
            Self::Unfit(_, Obstacle::WallTime { .. }) => format!(
                "give the job a --time of at most {}, or add an allocator with longer allocations",
                duration(allocator.span_ms())
            ),
            Self::Unfit(_, Obstacle::Requirement(Ineligible::Cpus | Ineligible::Memory)) => {
                "lower --cpus or --memory of the job, or add an allocator with larger allocations"
                    .into()
            }
            Self::Unfit(job, _) => format!("polity job explain {}", text::short_id(job)),
            _ => return None,
        })
    }
}

fn duration(ms: u64) -> String {
    text::duration_arg(Duration::from_millis(ms))
}

fn describe(obstacle: &Obstacle, allocator: &Allocator) -> String {
    let profile = allocator.profile.clone().unwrap_or_default();
    match obstacle {
        Obstacle::Kind => "workers on Slurm run no flows, boxes or jobs of other owners".into(),
        Obstacle::FixedDraw => {
            "it cannot use new nodes: it is sealed, or an owner was vouched for since it began"
                .into()
        }
        Obstacle::WallTime { wall_ms } => format!(
            "its tasks may run for {}, and an allocation has time for {}",
            duration(*wall_ms),
            duration(allocator.span_ms())
        ),
        Obstacle::Capped => "a quota or its budget keeps more tasks from starting".into(),
        Obstacle::FreeNode => "a worker is free".into(),
        Obstacle::Requirement(Ineligible::Cpus) => {
            format!("an allocation has only {}", text::plural(profile.cores.into(), "processor"))
        }
        Obstacle::Requirement(Ineligible::Memory) => {
            format!("an allocation has only {} of memory", text::format_size(profile.memory_bytes))
        }
        Obstacle::Requirement(Ineligible::Label { name }) => {
            format!("workers on Slurm lack the label {name}")
        }
        Obstacle::Requirement(_) => "workers on Slurm do not meet its requirements".into(),
    }
}
