//! Computes the answer to a question again from the messages in its receipt.

use crate::{
    Layout, RESULT_FILE, sum_of,
    training::{COEFFICIENTS_FILE, model_file::MODEL_FILE, replay},
};
use identity::PublicKey;
use offline::{text::plural, verify::RecomputedAnswer};
use protocol::datasets::{
    Question,
    receipt::{QuestionReceipt, Step},
};
use secure_sum::{Total, Transcript};

/// A receipt covers one of these files.
pub const VERIFIED_FILES: &[&str] = &[RESULT_FILE, COEFFICIENTS_FILE, MODEL_FILE];

/// Checks the sum of a receipt that has passed [`QuestionReceipt::verify_signers`].
///
/// # Errors
/// The first check that fails, with the `name` of the node at fault.
pub fn check_sum(
    receipt: &QuestionReceipt,
    name: &dyn Fn(&PublicKey) -> String,
) -> Result<RecomputedAnswer, String> {
    let plan = &receipt.plan.payload;
    let total = total_of(receipt, name)?;
    let mut facts = Vec::new();
    let mut caveats = Vec::new();
    let table = match &plan.question {
        Question::Statistics { query, checked } => {
            let estimates = Layout::new(query, *checked).and_then(|layout| {
                layout.estimate(&total.values, total.sites.len(), plan.aggregators.len())
            });
            let estimates = estimates.map_err(|error| error.to_string())?;
            facts.extend(estimates.notes.iter().map(|note| ("Note", note.clone())));
            let later = estimates.rows.iter().filter(|row| row.statistic == "outlasting");
            let later: f64 = later.filter_map(|row| row.value).sum();
            if later > 0.0 {
                let rows = plural(later as usize, "row");
                caveats.push(format!("the upper bound cuts off the follow-up of {rows}"));
            }
            Some((RESULT_FILE, estimates.to_csv()))
        }
        // Anyone can remove the record, and no table would then be compared.
        Question::Training(_) if receipt.fit.is_none() => {
            return Err("the record of the fit is missing; ask for the fit's whole receipt".into());
        }
        Question::Training(_) => None,
    };
    let left_out =
        total.left_out.iter().map(|(site, cause)| (plan.sites[*site], cause.to_string()));
    let mut answer = RecomputedAnswer {
        sites: total.sites.iter().map(|site| plan.sites[*site]).collect(),
        left_out: left_out.collect(),
        totals: total.values,
        table,
        facts,
        caveats,
    };
    if let Some(record) = &receipt.fit {
        replay(receipt, record, &mut answer).map_err(|error| error.to_string())?;
    }
    Ok(answer)
}

pub(crate) fn total_of(
    receipt: &QuestionReceipt,
    name: &dyn Fn(&PublicKey) -> String,
) -> Result<Total, String> {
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
        // Evidence against an aggregator may end before this step.
        released: of_aggregators(Step::Release).unwrap_or_default(),
    };
    let names = |nodes: &[PublicKey]| nodes.iter().map(name).collect::<Vec<_>>();
    sum_of(plan)?.total(&transcript).map_err(|error| match (error, of_aggregators(Step::Release)) {
        (secure_sum::Error::Incomplete, Err(missing)) => missing,
        (error, _) => error.describe(&names(&plan.sites), &names(&plan.aggregators)),
    })
}
