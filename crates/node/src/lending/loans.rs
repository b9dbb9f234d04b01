//! What a machine lends to each owner and what each has used, as the node keeps it on its disk.

use anyhow::Context;
use disk::{Disk, RealDisk};
use identity::PublicKey;
use protocol::{DAY_MS, Time, lending::Offer};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fs, io, path::Path};

const FILE: &str = "lending.json";

pub(super) type Loans = BTreeMap<PublicKey, Loan>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Loan {
    /// `None` once lending has stopped. The counts stay, so that lending again resets no limit.
    pub(super) limits: Option<LoanLimits>,
    /// The limits when lending last stopped, which a new offer starts from.
    pub(super) former_limits: Option<LoanLimits>,
    /// The day of `used_core_ms`, counted from 1970 in UTC.
    day: u64,
    used_core_ms: u64,
    pub(super) total_core_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LoanLimits {
    pub(super) cores: u16,
    pub(super) memory_bytes: u64,
    pub(super) disk_bytes: u64,
    pub(super) daily_core_ms: Option<u64>,
    pub(super) without_control_groups: bool,
}

impl Loan {
    /// Adds to what the borrower has used. Any other date begins a new day, so that a clock that
    /// was ahead does not freeze the count.
    pub(super) fn charge(&mut self, core_ms: u64, now: Time) {
        let today = now.0 / DAY_MS;
        if self.day != today {
            self.day = today;
            self.used_core_ms = 0;
        }
        self.used_core_ms += core_ms;
        self.total_core_ms += core_ms;
    }

    pub(super) fn offer(&self, borrower: PublicKey, lacks_gvisor: bool) -> Option<Offer> {
        let LoanLimits { cores, memory_bytes, disk_bytes, daily_core_ms, .. } = self.limits?;
        let used_core_ms = self.used_core_ms;
        Some(Offer {
            borrower,
            cores,
            memory_bytes,
            disk_bytes,
            daily_core_ms,
            used_core_ms,
            lacks_gvisor,
        })
    }
}

impl LoanLimits {
    pub(super) fn share(&self) -> containers::Share {
        let Self { cores, memory_bytes, disk_bytes, without_control_groups, .. } = *self;
        containers::Share {
            cores,
            memory_bytes,
            disk_bytes,
            without_limits: without_control_groups,
        }
    }
}

pub(super) fn load(dir: &Path) -> anyhow::Result<Loans> {
    let path = dir.join(FILE);
    let read = disk::if_present(fs::read(&path)).with_context(|| path.display().to_string())?;
    let Some(bytes) = read else { return Ok(Loans::new()) };
    serde_json::from_slice(&bytes).with_context(|| {
        format!("{} is damaged; remove it, and run 'polity lend' again", path.display())
    })
}

pub(super) fn save(dir: &Path, loans: &Loans) -> io::Result<()> {
    RealDisk.replace(dir, FILE, &serde_json::to_vec_pretty(loans)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::lending::OfferProblem;

    #[test]
    fn the_hours_return_on_another_day_and_survive_a_restart() {
        let borrower = PublicKey([1; 32]);
        let limits = LoanLimits {
            cores: 2,
            memory_bytes: 1 << 30,
            disk_bytes: 1 << 30,
            daily_core_ms: Some(1_000),
            without_control_groups: false,
        };
        let mut loan = Loan { limits: Some(limits), ..Loan::default() };
        let problem = |loan: &Loan| loan.offer(borrower, false).unwrap().problem();
        loan.charge(999, Time(5 * DAY_MS));
        assert_eq!(problem(&loan), None);
        loan.charge(1, Time(6 * DAY_MS - 1));

        let dir = tempfile::tempdir().unwrap();
        save(dir.path(), &[(borrower, loan)].into()).unwrap();
        let loan = load(dir.path()).unwrap()[&borrower];
        assert_eq!(problem(&loan), Some(OfferProblem::HoursUsed));
        for other_day in [4, 6] {
            let mut later = loan;
            later.charge(0, Time(other_day * DAY_MS));
            assert_eq!((problem(&later), later.total_core_ms), (None, 1_000));
        }
    }
}
