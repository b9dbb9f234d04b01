//! Replaces holders that left. [`RepairPlanner`] decides, and [`Repairer`] carries that out.
//!
//! [`RepairPlanner`] has no clock and no network: it takes events and returns actions. The first
//! live holder in slot order repairs an object, and the other holders only watch. A holder that
//! left is replaced after a grace time, one slot at a time, beginning with the object that lost
//! most.

mod driver;
mod planner;

pub use driver::{Neighbours, Repairer};
pub use planner::{Action, Input, Policy, RepairPlanner};

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
