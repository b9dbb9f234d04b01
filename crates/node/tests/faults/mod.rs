//! Faults of machines and networks, with real processes: power failures, split networks, full
//! disks.

use crate::test_network;

mod chain_index;
mod damage;
mod disk;
mod kills;
mod load;
mod partition;
mod resume;
mod start;
mod wan;
