//! Tests of the command line against a fake network behind the real gateway.

mod clusters;
mod columns;
mod content;
mod doctor;
mod earlier_results;
mod founding;
mod jobs;
mod known;
mod library;
mod lies;
mod limits;
mod manual;
mod parsing;
pub(super) mod polity;
mod publishing;
mod receipts;
mod reference;
mod released;
mod replaced;
mod sweeps;
pub(crate) mod values;
mod verdicts;
mod vocabulary;
pub(crate) mod world;
