//! Divides items into tasks, and finds the limits of these tasks.

use model_import::Cost;
use protocol::{Limits, limits};

/// A group is full when its items may cost this many times as much as loading the model.
const WORK_PER_START: u64 = 30;
/// A few seconds. Less work is not worth another task, however quickly the model loads.
const SMALL_GROUP_FUEL: u64 = 25_000_000_000;
const MAX_GROUP_ITEMS: usize = 256;
const MAX_INPUT_BYTES: u64 = 256 << 20;
/// Fuel for each millisecond of wall time. It gives a task of 10¹² fuel 20 minutes, and validators
/// have 30 for a dispute.
const FUEL_PER_MS: u64 = 833_333;

/// Neighbouring items that one task answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) items: usize,
    input_bytes: u64,
    cost: Cost,
}

impl Group {
    fn fuel(&self) -> u64 {
        self.cost.start_fuel.saturating_add(self.cost.item_fuel)
    }

    fn with(&self, size_bytes: u64, item: Cost) -> Self {
        let cost = Cost {
            start_fuel: self.cost.start_fuel.max(item.start_fuel),
            item_fuel: self.cost.item_fuel.saturating_add(item.item_fuel),
            memory_bytes: self.cost.memory_bytes.max(item.memory_bytes),
            output_bytes: self.cost.output_bytes.saturating_add(item.output_bytes),
        };
        Self { items: self.items + 1, input_bytes: self.input_bytes + size_bytes, cost }
    }

    fn fits(&self, dispute_fuel: u64) -> bool {
        self.items <= MAX_GROUP_ITEMS
            && self.input_bytes <= MAX_INPUT_BYTES
            && self.fuel() <= dispute_fuel
            && self.cost.item_fuel
                <= self.cost.start_fuel.saturating_mul(WORK_PER_START).max(SMALL_GROUP_FUEL)
            && self.cost.output_bytes <= limits::TASK_OUTPUT_BYTES / 4
    }
}

/// Groups items by their sizes and costs. Only a single item can make a group too large to dispute.
pub(crate) fn divide(
    items: impl IntoIterator<Item = (u64, Cost)>,
    dispute_fuel: u64,
) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for (size_bytes, cost) in items {
        match groups.last_mut().map(|last| (last.with(size_bytes, cost), last)) {
            Some((larger, last)) if larger.fits(dispute_fuel) => *last = larger,
            _ => groups.push(Group::default().with(size_bytes, cost)),
        }
    }
    groups
}

/// Limits for the largest group. They are coarse, because a result is reused only under equal limits.
pub(crate) fn limits(groups: &[Group], dispute_fuel: u64) -> Limits {
    let default = Limits::default();
    let largest = |of: fn(&Group) -> u64, min: u64| groups.iter().map(of).fold(min, u64::max);
    let fuel = largest(Group::fuel, default.fuel.min(dispute_fuel));
    let memory_bytes = largest(|group| group.cost.memory_bytes, default.memory_bytes);
    let output_bytes = largest(|group| group.cost.output_bytes, default.output_bytes);
    Limits {
        fuel,
        memory_bytes: memory_bytes.min(limits::TASK_MEMORY_BYTES).next_power_of_two(),
        output_bytes: output_bytes.min(limits::TASK_OUTPUT_BYTES).next_power_of_two(),
        wall_ms: (fuel / FUEL_PER_MS).clamp(default.wall_ms, limits::TASK_WALL_MS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(item_fuels: &[u64], dispute_fuel: u64) -> Vec<Group> {
        let cost = |item_fuel| Cost { start_fuel: 100, item_fuel, ..Cost::default() };
        divide(item_fuels.iter().map(|fuel| (1, cost(*fuel))), dispute_fuel)
    }

    fn sizes(groups: &[Group]) -> Vec<usize> {
        groups.iter().map(|group| group.items).collect()
    }

    #[test]
    fn a_group_ends_when_loading_the_model_no_longer_matters() {
        let slow = Cost { start_fuel: 1 << 32, item_fuel: 10 << 32, ..Cost::default() };
        assert_eq!(sizes(&divide([(1, slow); 7], u64::MAX)), [3, 3, 1]);
        assert_eq!(sizes(&groups(&[1_000; 300], u64::MAX)), [256, 44]);
    }

    #[test]
    fn only_a_single_item_takes_a_task_past_the_fuel_of_disputes() {
        let small = groups(&[400; 3], 1_000);
        assert_eq!((sizes(&small), limits(&small, 1_000).fuel), (vec![2, 1], 1_000));
        let large = groups(&[400, u64::MAX, 400], 1_000);
        assert_eq!((sizes(&large), limits(&large, 1_000).fuel), (vec![1, 1, 1], u64::MAX));
    }
}
