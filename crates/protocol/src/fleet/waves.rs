//! When the home of a command opens the next wave, and when there is nothing to wait for.

use super::{Action, CommandStatus, DeviceStatus, Hold, PauseCause};
use crate::Time;

/// How long a wave waits for a device that is not known to be online.
const ABSENT_MS: u64 = 5_000;
/// How long a device that is online may take to fetch and compile the program.
const PREPARATION_MS: u64 = 600_000;
/// How long a record may take after the time limit of the program.
const RECORD_MS: u64 = 60_000;

impl CommandStatus {
    /// What the home has to sign now, if anything.
    pub fn next_action(&self, now: Time) -> Option<Action> {
        // A device that does not begin delays only the wave after its own.
        let delays = |device: &DeviceStatus| {
            (device.is_running() || device.wave == self.rollout.open_waves)
                && self.awaits(device, now)
        };
        if !self.has_next_wave() || self.devices.iter().any(delays) {
            return None;
        }
        let is_untested = self.rollout.resumed_at.is_none()
            && self.devices.iter().all(|device| device.started.is_none())
            && self.devices.iter().any(|device| device.hold.is_none());
        if is_untested && self.command().pause_on.is_some() {
            return Some(Action::Pause(PauseCause::Untested));
        }
        // Devices that fell silent before the command was resumed have paused it once already.
        let is_silent = |device: &&DeviceStatus| {
            self.record_due(device).is_some_and(|due| Some(due) > self.rollout.resumed_at)
        };
        let silent = u32::try_from(self.devices.iter().filter(is_silent).count()).ok()?;
        let failures = self.rollout.failed - self.rollout.failed_before_resume + silent;
        let open_devices = self.command().devices_in(self.rollout.open_waves);
        let threshold = self.command().pause_on;
        Some(
            match threshold.is_some_and(|threshold| threshold.is_reached(failures, open_devices)) {
                true => Action::Pause(PauseCause::Overdue),
                false => Action::OpenNextWave,
            },
        )
    }

    /// Whether nothing more happens until a person acts or a device returns.
    pub fn is_idle(&self, now: Time) -> bool {
        let is_active =
            |device: &DeviceStatus| device.online != Some(false) && self.awaits(device, now);
        !self.has_next_wave() && !self.devices.iter().any(is_active)
    }

    pub fn has_all_records(&self) -> bool {
        self.rollout.recorded == self.command().device_count()
    }

    /// Whether every device has a record or will not begin.
    pub fn is_settled(&self) -> bool {
        self.devices.iter().all(DeviceStatus::is_settled)
    }

    /// Whether a device has begun, and its record should be there by now.
    pub fn is_overdue(&self, device: &DeviceStatus, now: Time) -> bool {
        self.record_due(device).is_some_and(|due| due <= now)
    }

    fn has_next_wave(&self) -> bool {
        self.rollout.halt.is_none()
            && self.devices.iter().any(|device| device.hold == Some(Hold::Wave))
    }

    /// The time by which a device that is running should have its record.
    fn record_due(&self, device: &DeviceStatus) -> Option<Time> {
        let started = device.started.filter(|_| device.is_running())?;
        Some(started.time.after_ms(self.order.payload.limits.wall_ms).after_ms(RECORD_MS))
    }

    /// Whether it is worth waiting for a device.
    fn awaits(&self, device: &DeviceStatus, now: Time) -> bool {
        if let Some(due) = self.record_due(device) {
            return now < due;
        }
        let waited_ms = now.since_ms(self.rollout.last_control_time);
        match (device.hold, device.online) {
            _ if device.recorded.is_some() => false,
            (None | Some(Hold::WaitsFor(_)), None | Some(false)) => waited_ms < ABSENT_MS,
            (None, Some(true)) => waited_ms < PREPARATION_MS + self.order.payload.limits.wall_ms,
            // Waves that opened now would all begin together when the other command ends.
            (Some(Hold::WaitsFor(_)), Some(true)) => true,
            (Some(_), _) => false,
        }
    }
}
