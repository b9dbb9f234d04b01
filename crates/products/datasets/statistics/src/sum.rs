//! The secure sum that answers a plan.

use crate::Layout;
use protocol::datasets::{Plan, Question};
use secure_sum::{Counter, Mode, Parameters, Sum};

/// Every participant derives the sum from the plan, so the asker cannot choose less noise.
///
/// # Errors
/// Why the plan is invalid or too large.
pub fn sum_of(plan: &Plan) -> Result<Sum, String> {
    plan.check().map_err(|error| error.to_string())?;
    let (mode, counters) = match &plan.question {
        Question::Statistics { query, checked } => {
            let layout = Layout::new(query, *checked).map_err(|error| error.to_string())?;
            (if *checked { Mode::Checked } else { Mode::Proved }, layout.counters())
        }
        Question::Training(round) => {
            (Mode::Plain, vec![Counter { max: round.maximum(), noise: None }; round.length()])
        }
    };
    let parameters = Parameters {
        mode,
        context: plan.digest().0.to_vec(),
        counters,
        sites: plan.sites.len(),
        aggregators: plan.aggregators.len(),
        min_sites: plan.min_sites(),
    };
    Sum::new(parameters).map_err(|error| error.to_string())
}
