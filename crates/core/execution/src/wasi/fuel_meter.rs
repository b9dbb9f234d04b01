//! Counts the fuel that one host call uses.

use crate::stop_reason::StopReason;

/// The guest's remaining fuel.
pub(crate) struct FuelMeter {
    left: u64,
}

impl FuelMeter {
    pub(crate) fn new(left: u64) -> Self {
        Self { left }
    }

    /// Charges for work before it is done.
    pub(crate) fn charge(&mut self, fuel: u64) -> Result<(), StopReason> {
        match self.left.checked_sub(fuel) {
            Some(left) => {
                self.left = left;
                Ok(())
            }
            None => {
                self.left = 0;
                Err(StopReason::OutOfFuel)
            }
        }
    }

    pub(crate) fn left(&self) -> u64 {
        self.left
    }
}
