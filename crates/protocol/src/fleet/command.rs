//! The part of an order that only commands to devices have.

use super::{Access, GrantChain, check_absolute_path};
use crate::{Error, Job, JobId, NodeRequirements, Placement, Scheduling, limits};
use crate::{encoding::is_default, table::check_file_name};
use identity::PublicKey;
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Which devices run the one task of an order, when, and with which rights.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// In the order of the waves.
    pub devices: Vec<PublicKey>,
    /// The number of devices in each wave. The last number repeats. Without any there is one wave.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waves: Vec<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_on: Option<DeviceCount>,
    /// Whether a device begins again if it was interrupted.
    #[serde(default, skip_serializing_if = "is_default")]
    pub at_least_once: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub launch: Launch,
    #[serde(default, skip_serializing_if = "Access::is_empty")]
    pub access: Access,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Undo>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<Follows>,
    /// The submitter's rights over the devices of other owners.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub grants: Vec<GrantChain>,
}

/// How a device starts the program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Launch {
    /// The program is WebAssembly.
    #[default]
    Wasm,
    /// The program is the interpreter for the input with this name. An edge device uses its own.
    Script(String),
    /// The device runs its own program at this path. The order's program is the path as text.
    Native(String),
}

/// The program that undoes a command. It gets the same access.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Undo {
    pub program: Cid,
    pub table: Cid,
    #[serde(default, skip_serializing_if = "is_default")]
    pub launch: Launch,
}

/// The relation to an earlier command, which itself follows none. A device completes at most one of
/// a command and its reruns, and at most one of its rollbacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Follows {
    Reruns(JobId),
    Undoes(JobId),
}

impl Follows {
    pub fn original(self) -> JobId {
        let (Self::Reruns(job) | Self::Undoes(job)) = self;
        job
    }
}

/// The failures at which a command pauses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DeviceCount {
    Devices(u32),
    /// Of the devices in the waves that are open.
    PerMille(u16),
}

impl DeviceCount {
    pub fn is_reached(self, failures: u32, open_devices: u32) -> bool {
        failures > 0
            && match self {
                Self::Devices(count) => failures >= count,
                Self::PerMille(share) => {
                    u64::from(failures) * 1_000 >= u64::from(share) * u64::from(open_devices)
                }
            }
    }
}

impl Command {
    /// The maximum length of [`Self::waves`].
    pub const WAVE_SIZES: usize = 32;
    /// How often a device begins a command that may repeat. The command may be what restarts it.
    pub const ATTEMPTS: u8 = 3;

    pub fn device_count(&self) -> u32 {
        u32::try_from(self.devices.len()).unwrap_or(u32::MAX)
    }

    /// The number of devices in the first `waves` waves.
    pub fn devices_in(&self, waves: u32) -> u32 {
        let Some(last) = self.waves.last() else { return self.device_count() };
        let listed: u64 = self.waves.iter().take(waves as usize).copied().map(u64::from).sum();
        let repeated = u64::from(waves).saturating_sub(self.waves.len() as u64) * u64::from(*last);
        u32::try_from(listed + repeated).unwrap_or(u32::MAX).min(self.device_count())
    }

    /// Each device with its wave, from 1.
    pub fn devices_by_wave(&self) -> impl Iterator<Item = (PublicKey, u32)> {
        let mut wave = 1;
        (0..).zip(&self.devices).map(move |(index, device)| {
            wave += u32::from(index >= self.devices_in(wave));
            (*device, wave)
        })
    }

    pub fn wave_count(&self) -> u32 {
        self.devices_by_wave().last().map_or(0, |(_, wave)| wave)
    }

    pub fn attempts(&self) -> u8 {
        if self.at_least_once { Self::ATTEMPTS } else { 1 }
    }

    pub fn is_rollback(&self) -> bool {
        matches!(self.follows, Some(Follows::Undoes(_)))
    }

    /// Whether further devices wait when this many waves are open.
    pub fn has_wave_after(&self, open_waves: u32) -> bool {
        self.devices_in(open_waves) < self.device_count()
    }

    /// Whether the command can change a device.
    pub fn changes_anything(&self) -> bool {
        self.conflicts_with(self)
    }

    /// Whether the result on a device can depend on which of the two commands runs first.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        let is_same_program =
            matches!(self.launch, Launch::Native(_)) && self.launch == other.launch;
        is_same_program || self.access.conflicts_with(&other.access)
    }

    /// Checks this part of `job`, with the signatures of its grants.
    pub(crate) fn check(&self, job: &Job) -> Result<(), Error> {
        let wrong = |reason: String| Err(Error::invalid("command", reason));
        let needs =
            NodeRequirements { labels: job.terms.needs.labels.clone(), ..Default::default() };
        let is_plain = job.terms == Scheduling { needs, ..Default::default() };
        if job.tasks != 1 || job.placement != Placement::Fast || !is_plain {
            return wrong("it must have one task, and no other requirements than labels".into());
        }
        let (count, most) = (self.devices.len(), limits::COMMAND_DEVICES);
        if count == 0 || count > most {
            return wrong(format!("it names {count} devices; 1 to {most} are possible"));
        }
        if self.devices.iter().collect::<BTreeSet<_>>().len() != count {
            return wrong("it names a device twice".into());
        }
        if self.waves.len() > Self::WAVE_SIZES || self.waves.contains(&0) {
            return wrong(format!("an empty wave, or more than {} sizes", Self::WAVE_SIZES));
        }
        if self.undo.is_some() && self.follows.is_some() {
            return wrong("only the first order of a command names an undo program".into());
        }
        let grants: usize = self.grants.iter().map(|chain| chain.grants().len()).sum();
        if grants > limits::ORDER_GRANTS {
            return wrong(format!("it has {grants} grants, at most {}", limits::ORDER_GRANTS));
        }
        self.launch.check(job.program)?;
        self.undo.iter().try_for_each(|undo| undo.launch.check(undo.program))?;
        self.access.check()?;
        self.grants.iter().try_for_each(|chain| chain.check(job.network))
    }
}

impl Launch {
    fn check(&self, program: Cid) -> Result<(), Error> {
        match self {
            Self::Wasm => Ok(()),
            Self::Script(name) => check_file_name(name),
            Self::Native(path) => {
                check_absolute_path(path)?;
                Ok(program.check(path.as_bytes())?)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waves(sizes: &[u32], devices: u8) -> Vec<u32> {
        let devices = (0..devices).map(|number| PublicKey([number; 32])).collect();
        let command = Command { devices, waves: sizes.to_vec(), ..Command::default() };
        command.devices_by_wave().map(|(_, wave)| wave).collect()
    }

    #[test]
    fn the_last_size_of_a_wave_repeats() {
        assert_eq!(waves(&[], 3), [1, 1, 1]);
        assert_eq!(waves(&[1], 3), [1, 2, 3]);
        assert_eq!(waves(&[1, 2], 6), [1, 2, 2, 3, 3, 4]);
        assert_eq!(waves(&[u32::MAX, u32::MAX], 2), [1, 1]);
    }

    #[test]
    fn a_threshold_needs_at_least_one_failure() {
        assert!(!DeviceCount::PerMille(0).is_reached(0, 10));
        assert!(DeviceCount::PerMille(20).is_reached(2, 100));
        assert!(!DeviceCount::PerMille(20).is_reached(2, 101));
        assert!(!DeviceCount::Devices(3).is_reached(2, 2));
    }
}
