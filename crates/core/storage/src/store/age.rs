//! Tells how long ago blobs were put, without a timestamp for each blob.
//!
//! Records are in the order in which they were written, and every few seconds of writing the store
//! adds a record with the time. So the position of a record tells when it was put.

use super::record::Position;

/// Time between two time records while blobs are written, in milliseconds.
pub(super) const TIME_RECORD_MS: u64 = 10_000;

/// The times at which the records of a store were put.
#[derive(Debug)]
pub(super) struct RecordTimes(Vec<(Position, u64)>);

impl RecordTimes {
    /// `times` has the positions of the time records in order, each with its time.
    pub(super) fn new(times: Vec<(Position, u64)>) -> Self {
        Self(times)
    }

    /// The latest time at which the record at a position can have been put, in milliseconds since
    /// 1970; 0 if the time is not known any more.
    pub(super) fn latest_ms(&self, position: Position) -> u64 {
        let after = self.0.partition_point(|(marked, _)| *marked <= position);
        after.checked_sub(1).map_or(0, |at| self.0[at].1.saturating_add(TIME_RECORD_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_as_old_as_the_time_record_before_it() {
        let position = |pack, offset| Position { pack, offset };
        let ages = RecordTimes::new(vec![(position(1, 50), 1_000), (position(2, 32), 70_000)]);
        let latest = |pack, offset| ages.latest_ms(position(pack, offset));
        assert_eq!(latest(0, 90), 0);
        assert_eq!(latest(1, 49), 0);
        assert_eq!(latest(1, 50), 11_000);
        assert_eq!(latest(1, 5_000), 11_000);
        assert_eq!(latest(7, 0), 80_000);
    }
}
