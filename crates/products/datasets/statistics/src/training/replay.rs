//! Computes the result of a fit again from the signed rounds in its receipt.

use super::{
    COEFFICIENTS_FILE, Design, Family, Newton, Total,
    averaging::Model,
    model_file::{MODEL_FILE, filled, parameters_of},
};
use crate::verify::total_of;
use offline::{text::plural, verify::RecomputedAnswer};
use protocol::datasets::{
    Plan, Question,
    receipt::QuestionReceipt,
    training::{FitRecord, FitSettings, Learner, Round},
};
use std::collections::BTreeSet;

/// Every cause ends as a line of the report.
type Checked<T> = Result<T, Box<dyn std::error::Error>>;

/// Adds the fit's file and facts to the `answer` of its last round.
pub(crate) fn replay(
    receipt: &QuestionReceipt,
    record: &FitRecord,
    answer: &mut RecomputedAnswer,
) -> Checked<()> {
    let round = round_of(&receipt.plan.payload)?;
    if round.fit != record.settings.fit_id(record.nonce) {
        return Err("the settings of the fit are not those that the asker signed".into());
    }
    let total = Total { counters: answer.totals.clone(), sites: answer.sites.len() };
    answer.facts.push(("Fit", round.learner.to_string()));
    match (&record.settings, round.learner) {
        (FitSettings::Script { shape }, Learner::Script(_)) => {
            let (mut model, mut clipped) = replay_earlier_rounds(receipt, record, answer)?;
            round.check_model(&model.encode())?;
            let last = model.apply(&total)?;
            answer.facts.push(("Rows", last.rows.to_string()));
            clipped += usize::from(last.clipped_sites > 0);
            if clipped > 0 {
                answer.facts.push((
                    "Note",
                    format!("Updates were clipped in {}.", plural(clipped, "round")),
                ));
            }
            let mut shape: serde_json::Value = serde_json::from_str(shape)?;
            if parameters_of(&mut shape).len() != model.parameters().len() {
                return Err("the shape of the model does not match its numbers".into());
            }
            answer.facts.push(("Names", format!("the keys in {MODEL_FILE} are the author's word")));
            answer.table = Some((MODEL_FILE, filled(&shape, model.parameters()).to_string()));
        }
        (FitSettings::Regression { penalty }, learner) if record.earlier_rounds.is_empty() => {
            round.check_model(&record.model)?;
            let (design, coefficients) = Design::decode(&record.model)?;
            if Family::of(learner) != Some(design.family) {
                return Err(super::WRONG_MODEL.into());
            }
            let l2 = f64::from_bits(*penalty);
            answer.facts.extend(design.facts());
            answer.facts.extend((l2 != 0.0).then(|| ("Penalty", format!("--l2 {l2}"))));
            let fitted = Newton::new(design, l2)?.conclude(coefficients, &total)?;
            let rows =
                format!("{}, and {} with missing values", fitted.rows, fitted.incomplete_rows);
            answer.facts.push(("Rows", rows));
            answer.facts.extend(fitted.events.map(|events| ("Events", events.to_string())));
            answer.table = Some((COEFFICIENTS_FILE, fitted.to_csv()));
        }
        _ => return Err("the record of the fit does not match its learner".into()),
    }
    Ok(())
}

/// Returns the model of the last round, and the number of rounds with a clipped update.
fn replay_earlier_rounds(
    last: &QuestionReceipt,
    record: &FitRecord,
    answer: &mut RecomputedAnswer,
) -> Checked<(Model, usize)> {
    let mut model = Model::decode(&record.model)?;
    if model.parameters().iter().any(|parameter| *parameter != 0.0) {
        answer.caveats.push("the model from which these rounds start is the asker's word".into());
    }
    let fit_of = |plan: &Plan| {
        round_of(plan).map(|round| (plan.asker, plan.dataset.clone(), round.fit, round.learner))
    };
    let last_plan = &last.plan.payload;
    let mut others = BTreeSet::new();
    let mut numbers = Vec::new();
    let mut clipped = 0;
    for file in &record.earlier_rounds {
        let receipt = QuestionReceipt::decode(file)?;
        receipt.verify_signers(Some(last.genesis.network()))?;
        let plan = &receipt.plan.payload;
        let has_all_sites = last_plan.sites.iter().all(|site| plan.sites.contains(site));
        if fit_of(plan)? != fit_of(last_plan)? || !has_all_sites {
            return Err("an earlier round belongs to another fit, or lacks a site".into());
        }
        let round = round_of(plan)?;
        round.check_model(&model.encode())?;
        numbers.push(round.number);
        let total = total_of(&receipt, &|node| format!("…{}", node.short()))?;
        let figures = model.apply(&Total { counters: total.values, sites: total.sites.len() })?;
        clipped += usize::from(figures.clipped_sites > 0);
        others.extend(plan.sites.iter().chain(&plan.aggregators).copied());
    }
    numbers.push(round_of(last_plan)?.number);
    if !numbers.is_sorted_by(|earlier, later| earlier < later) {
        return Err("the rounds repeat, or are out of order".into());
    }
    others.retain(|node| !last_plan.sites.contains(node) && !last_plan.aggregators.contains(node));
    if !others.is_empty() {
        let others = plural(others.len(), "other node");
        answer.caveats.push(format!("{others} took part in earlier rounds"));
    }
    let rounds = format!("{}, with updates clipped to {}", numbers.len(), model.clip());
    answer.facts.push(("Rounds", rounds));
    Ok((model, clipped))
}

fn round_of(plan: &Plan) -> Checked<&Round> {
    match &plan.question {
        Question::Training(round) => Ok(round),
        Question::Statistics { .. } => {
            Err("a question about statistics is no round of a fit".into())
        }
    }
}
