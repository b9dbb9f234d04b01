//! One owner's judgement of the others: opinions, suspicion with its evidence, and levels.

mod assessment;
mod judgement;
mod opinion;
mod suspicion;

pub use assessment::{LevelChange, LevelReason, LevelStatus, NodeAssessment, OwnerAssessment};
pub use judgement::{Judgement, Level, Trust};
pub use opinion::{Grade, Opinion, Reputation, Subject};
pub use suspicion::{Behaviour, Incident, Suspicion, SuspicionPart, WorkCount, WorkKind};

/// The first rules under which jobs may ask for trust or a measured boot, and every member of a
/// cluster can read judgements in its log.
pub const TRUST_RULES: u32 = 8;
