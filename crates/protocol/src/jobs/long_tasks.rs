//! The limits of tasks that take hours or days (decision 92).

use crate::{DAY_MS, Kind, Limits, Profile, SizeCaps, limits};

/// The first rules under which a task may run for more than a day, or have no memory limit.
pub const LONG_TASK_RULES: u32 = 9;

/// The label under which a node publishes [`Profile::max_task_ms`]. Earlier versions refuse a
/// profile with a new field.
pub const MAX_TASK_LABEL: &str = "polity.max_task_ms";

/// More than any machine has.
const LINUX_MEMORY_BYTES: u64 = 1 << 50;

impl Limits {
    /// Limits that a task does not reach before those of its machine, of WebAssembly, or of its
    /// job's lifetime. They are part of the keys of tasks, so they must not change.
    pub const UNLIMITED: Self = Self {
        // Below 2^53, so that JavaScript reads it exactly.
        fuel: 9_000_000_000_000_000,
        // One page more than a memory can have, and than a user can ask for.
        memory_bytes: limits::TASK_MEMORY_BYTES + (64 << 10),
        output_bytes: limits::LARGE_OUTPUT_BYTES,
        wall_ms: 365 * DAY_MS,
    };

    /// The highest limits that an order of this kind may have.
    pub fn max_for(kind: Kind, has_long_task_rules: bool) -> Self {
        let output_bytes = SizeCaps::of(kind, has_long_task_rules).output_bytes;
        let (memory_bytes, wall_ms) = match has_long_task_rules && kind.allows_large_tasks() {
            true if kind.is_linux_or_image() => (LINUX_MEMORY_BYTES, Self::UNLIMITED.wall_ms),
            true => (Self::UNLIMITED.memory_bytes, Self::UNLIMITED.wall_ms),
            false => (limits::TASK_MEMORY_BYTES, limits::TASK_WALL_MS),
        };
        Self { fuel: u64::MAX, memory_bytes, output_bytes, wall_ms }
    }

    /// Sets the wall time, and the fuel for that long.
    #[must_use]
    pub fn with_time(self, wall_ms: u64) -> Self {
        let fuel = u128::from(wall_ms) * u128::from(limits::FUEL_PER_HOUR) / 3_600_000;
        let fuel = u64::try_from(fuel).unwrap_or(u64::MAX).min(Self::UNLIMITED.fuel - 1);
        Self { fuel, wall_ms, ..self }
    }

    /// Replaces unlimited fuel, memory and wall time by their defaults. Schedulers plan with these,
    /// because a missing limit says nothing about what a task needs.
    #[must_use]
    pub fn bounded(self) -> Self {
        let bound = |field: fn(&Self) -> u64| match field(&self) == field(&Self::UNLIMITED) {
            true => field(&Self::default()),
            false => field(&self),
        };
        Self {
            fuel: bound(|limits| limits.fuel),
            memory_bytes: bound(|limits| limits.memory_bytes),
            wall_ms: bound(|limits| limits.wall_ms),
            ..self
        }
    }

    /// Whether no limit in a task's key is higher than in `other`.
    pub fn is_within(&self, other: &Self) -> bool {
        self.fuel <= other.fuel
            && self.memory_bytes <= other.memory_bytes
            && self.output_bytes <= other.output_bytes
    }

    /// The first rules under which an order may have this memory and wall time.
    pub(super) fn rules(&self) -> u32 {
        let is_new =
            self.memory_bytes > limits::TASK_MEMORY_BYTES || self.wall_ms > limits::TASK_WALL_MS;
        if is_new { LONG_TASK_RULES } else { 1 }
    }
}

impl Profile {
    /// The longest wall time that the node gives to a task of another owner, or of a guest.
    pub fn max_task_ms(&self) -> u64 {
        let published = self.labels.get(MAX_TASK_LABEL).and_then(|ms| ms.parse().ok());
        published.unwrap_or(limits::TASK_WALL_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_the_same_fuel_in_every_version() {
        let fuel = |ms| Limits::default().with_time(ms).fuel;
        assert_eq!(
            [1, 60_000, 10_800_000].map(fuel),
            [16_666_666, 10_u64.pow(12), 180 * 10_u64.pow(12)]
        );
        assert!(Limits::default().with_time(u64::MAX).is_within(&Limits::UNLIMITED));
    }

    #[test]
    fn only_missing_limits_are_planned_as_the_defaults() {
        let output_bytes = Limits::UNLIMITED.output_bytes;
        assert_eq!(Limits::UNLIMITED.bounded(), Limits { output_bytes, ..Limits::default() });
        let chosen = Limits { memory_bytes: 4 << 30, ..Limits::UNLIMITED }.with_time(7 * DAY_MS);
        assert_eq!(chosen.bounded(), chosen);
    }

    #[test]
    fn limits_above_the_released_ones_need_the_new_rules() {
        let released = Limits::max_for(Kind::Sweep, false);
        assert_eq!(released.rules(), 1);
        assert_eq!(released.with_time(DAY_MS + 1).rules(), LONG_TASK_RULES);
        assert_eq!(Limits::UNLIMITED.with_time(1).rules(), LONG_TASK_RULES);
        assert_eq!(Limits::max_for(Kind::Box, true), released);
    }
}
