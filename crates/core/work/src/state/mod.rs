//! The state that a home keeps.

mod batch_store;
mod counts;
mod draw;
pub(crate) mod fault_weight;
mod job;
mod node_history;
mod node_info;
mod node_state;
mod pending_tx;
mod recovered_tx;
mod ruling;
mod runtime_stats;
mod summary;
mod task_attempts;
mod tasks;
mod timers;
mod times;
mod workers;

pub use batch_store::WASTE_BYTES;
pub use counts::Counts;
pub use job::{JobRecord, Progress};
pub use node_history::NodeHistory;
pub use node_state::Window;
pub use summary::Summary;
pub use times::{JobTimes, TaskTimes, UnfinishedTask};

pub(crate) use batch_store::{BatchStore, CONTRADICTIONS};
pub(crate) use draw::{CandidateIndex, Draw};
pub(crate) use job::AddedTasks;
pub(crate) use node_state::{Link, NodeActivity, NodeState, Resources};
pub(crate) use pending_tx::{PendingTx, PendingTxState, Settlement};
pub(crate) use recovered_tx::{RecoveredTx, RecoveryAction};
pub(crate) use ruling::{ClaimRef, Ruling};
pub(crate) use runtime_stats::{NodeClass, RuntimeStats};
pub(crate) use task_attempts::{CommitmentSet, Replica, TaskAttempts, TimeSpent, attempt_of};
pub(crate) use tasks::{TaskRecord, TaskState, Tasks};
pub(crate) use timers::{Jump, Timer, Timers};
pub(crate) use workers::{Readiness, Workers};
