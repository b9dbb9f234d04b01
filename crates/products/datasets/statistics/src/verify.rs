//! Computes the answer to a question again from the messages in its receipt.

use crate::{Layout, RESULT_FILE, sum_of};
use identity::PublicKey;
use offline::verify::RecomputedAnswer;
use protocol::datasets::{
    Question,
    receipt::{QuestionReceipt, Step},
};
use secure_sum::Transcript;

/// Checks the sum of a receipt that has passed [`QuestionReceipt::verify_signers`].
///
/// # Errors
/// The first check that fails, with the `name` of the node at fault.
pub fn check_sum(
    receipt: &QuestionReceipt,
    name: &dyn Fn(&PublicKey) -> String,
) -> Result<RecomputedAnswer, String> {
    let plan = &receipt.plan.payload;
    let message = |step, node| receipt.message(step, node).map(<[u8]>::to_vec);
    let of_aggregators = |step| -> Result<Vec<_>, String> {
        let missing = |node| format!("a message of aggregator {} is missing", name(node));
        plan.aggregators
            .iter()
            .map(|node| message(step, node).ok_or_else(|| missing(node)))
            .collect()
    };
    let transcript = Transcript {
        openings: of_aggregators(Step::Open)?,
        shares: plan.sites.iter().map(|site| message(Step::Share, site)).collect(),
        collected: of_aggregators(Step::Collect)?,
        released: of_aggregators(Step::Release)?,
    };
    let names = |nodes: &[PublicKey]| nodes.iter().map(name).collect::<Vec<_>>();
    let total = sum_of(plan)?
        .total(&transcript)
        .map_err(|error| error.describe(&names(&plan.sites), &names(&plan.aggregators)))?;
    let table = match &plan.question {
        Question::Statistics { query, checked } => {
            let estimates = Layout::new(query, *checked).and_then(|layout| {
                layout.estimate(&total.values, total.sites.len(), plan.aggregators.len())
            });
            Some((RESULT_FILE, estimates.map_err(|error| error.to_string())?.to_csv()))
        }
        Question::Training(_) => None,
    };
    let left_out =
        total.left_out.iter().map(|(site, cause)| (plan.sites[*site], cause.to_string()));
    Ok(RecomputedAnswer {
        sites: total.sites.iter().map(|site| plan.sites[*site]).collect(),
        left_out: left_out.collect(),
        totals: total.values,
        table,
    })
}
