//! The order of a job: building it, checking it, and sending its content.

pub mod caps;
pub mod deadline;
pub mod eligibility;
pub mod lenders;
pub mod linux;
pub mod order;
pub mod private;
pub mod program;
pub mod standing;
pub mod upload;
