//! The journal in which a device records a command, and the device's next step.

use super::{DeviceEnd, DeviceRecord, DeviceStatus, Start};
use crate::JobId;
use serde::{Deserialize, Serialize};

/// A device stores each entry durably before it acts on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JournalEntry {
    /// The device has asked for its turn, and has run nothing under this statement.
    Asked(Start),
    /// The program may have begun.
    Running(Start),
    Finished(Start, Box<DeviceRecord>),
}

impl JournalEntry {
    /// The entry to store before the device publishes `record`, so that a device that has published
    /// "refused" cannot run the program later. `None` if this entry is that already.
    pub fn before_publishing(&self, record: &DeviceRecord) -> Option<Self> {
        match self {
            Self::Asked(start) | Self::Running(start) => {
                Some(Self::Finished(*start, record.clone().into()))
            }
            Self::Finished(..) => None,
        }
    }
}

/// The next step of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeviceStep {
    /// Fetch the files. Then write [`JournalEntry::Asked`] with this attempt and a new nonce.
    Prepare { attempt: u8 },
    /// Send this to the validators.
    Ask(Start),
    /// Write [`JournalEntry::Running`], run the program, and write [`JournalEntry::Finished`].
    Run(Start),
    /// Write [`JournalEntry::before_publishing`], and send this to the validators.
    Publish(Box<DeviceRecord>),
}

impl DeviceStep {
    /// The next step of a device on which the command does not run at this moment; `None` while
    /// there is nothing to do. `status` may be outdated. `attempts` is
    /// [`super::Command::attempts`].
    pub fn next(
        job: JobId,
        attempts: u8,
        status: &DeviceStatus,
        journal: Option<&JournalEntry>,
    ) -> Option<Self> {
        if status.recorded.is_some() {
            return None;
        }
        let if_free = |step: Self| status.hold.is_none().then_some(step);
        let Some(started) = status.started else {
            return if_free(match journal {
                None => Self::Prepare { attempt: 1 },
                // After a recovery of the ledger even a finished run can lack its statement.
                Some(
                    JournalEntry::Asked(start)
                    | JournalEntry::Running(start)
                    | JournalEntry::Finished(start, _),
                ) => Self::Ask(Start { attempt: 1, ..*start }),
            });
        };
        let stopped = status.hold.filter(|hold| hold.is_permanent());
        let publish =
            |end, line: &str| Some(Self::Publish(DeviceRecord::new(job, end, line).into()));
        let attempt = started.attempt.saturating_add(1);
        match journal {
            Some(JournalEntry::Finished(_, record)) => Some(Self::Publish(record.clone())),
            // The ledger has this very start, and the program has not begun under it.
            Some(JournalEntry::Asked(start)) if start.nonce == started.nonce => match stopped {
                None => Some(Self::Run(*start)),
                Some(hold) if started.attempt == 1 => {
                    publish(DeviceEnd::Refused, &hold.to_string())
                }
                Some(_) => publish(DeviceEnd::Unknown, INTERRUPTED),
            },
            // The device was killed during the run, or has lost its journal, and may not begin
            // again.
            _ if attempt > attempts || stopped.is_some() => match journal {
                Some(JournalEntry::Running(_)) => publish(DeviceEnd::Unknown, INTERRUPTED),
                Some(JournalEntry::Asked(start)) if start.attempt == attempt => {
                    publish(DeviceEnd::Unknown, INTERRUPTED)
                }
                _ => publish(DeviceEnd::Unknown, FORGOTTEN),
            },
            // The same with attempts left: the device makes a new start, and sends it.
            Some(JournalEntry::Asked(start)) => if_free(Self::Ask(Start { attempt, ..*start })),
            _ => if_free(Self::Prepare { attempt }),
        }
    }
}

const INTERRUPTED: &str = "the device stopped while the program ran";
const FORGOTTEN: &str = "the device has begun this command, and has lost its journal since";
