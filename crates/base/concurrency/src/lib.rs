//! Keeps concurrent tasks out of each other's way: locks, threads for blocking work, and limits on
//! the streams of peers.

mod locks;
mod priority;
mod stall_guard;
mod stream_permits;
mod threads;
mod watchdog;

pub use locks::{get_mut, lock, read_lock, write_lock};
pub use priority::TASK_NICENESS;
pub use stall_guard::{MIN_BYTES_PER_S, StallGuard};
pub use stream_permits::{IsAdmitted, StreamLimits, StreamPermit, StreamPermits};
pub use threads::{Interrupted, block_in_place, blocking, try_blocking};
pub use watchdog::Watchdog;
