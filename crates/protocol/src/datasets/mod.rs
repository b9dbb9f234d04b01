//! Questions about data that stays at its sites: statistics, and rounds of federated learning.
//!
//! A [`Plan`] names the question, the sites and the aggregators. Each site turns its file into a
//! vector of bounded integers, and sends one share of it to each aggregator. The asker learns only
//! the total.

pub mod message;
mod plan;
pub mod question;
pub mod receipt;
pub mod training;

pub use plan::{AGGREGATORS, MAX_SITES, MIN_SITES, Plan, Question, check_name};
