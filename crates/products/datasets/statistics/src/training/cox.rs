//! One site's part of a Cox model's partial likelihood, with Efron's method for ties.
//!
//! Each site is a stratum with its own risk sets, so no event time leaves it.

use super::{
    Error, dot,
    observations::Observation,
    refuse,
    sums::{Compensated, Sums},
    weights::Weights,
};

const MAX_BYTES: usize = 1 << 30;

#[derive(Default)]
pub(super) struct Stratum {
    subjects: Vec<Subject>,
    size_bytes: usize,
}

struct Subject {
    time: f64,
    /// 1 for an event, and 0 if censored.
    event: f64,
    terms: Box<[f64]>,
}

/// The sum of some subjects' relative risks, and of their terms weighted by them.
struct RiskSet {
    risk: f64,
    terms: Vec<f64>,
}

/// The step of the baseline hazard at one time.
#[derive(Default)]
struct HazardStep {
    size: f64,
    /// The part that the subjects with an event at this time escape, on average.
    escaped: f64,
}

impl Stratum {
    pub(super) fn push(&mut self, row: &Observation<'_>) {
        if self.size_bytes <= MAX_BYTES {
            self.size_bytes += size_of::<Subject>() + size_of_val(row.terms);
            self.subjects.push(Subject {
                time: row.time,
                event: row.outcome,
                terms: row.terms.into(),
            });
        }
    }

    /// A subject's weight is its expected number of events.
    pub(super) fn add_to(
        mut self,
        sums: &mut Sums<Compensated>,
        weights: &mut Weights,
        coefficients: &[f64],
    ) -> Result<(), Error> {
        if self.size_bytes > MAX_BYTES {
            return refuse(
                "the rows of this Cox model exceed 1 GiB; use fewer features, or --where",
            );
        }
        // Subtracting the terms of the highest hazard changes no sum, but keeps `exp` in range.
        let all = self.subjects.iter().map(|subject| &subject.terms);
        let highest =
            all.max_by(|left, right| dot(left, coefficients).total_cmp(&dot(right, coefficients)));
        let origin = highest.cloned().unwrap_or_default();
        for subject in &mut self.subjects {
            subject.terms.iter_mut().zip(&origin).for_each(|(x, origin)| *x -= origin);
        }
        self.subjects.sort_by(|left, right| left.time.total_cmp(&right.time));
        let ties = || self.subjects.chunk_by(|left, right| left.time == right.time);
        let mut at_risk = RiskSet::empty(coefficients.len());
        let steps: Vec<_> =
            ties().rev().map(|tied| at_risk.enter(tied, coefficients, sums)).collect();
        let mut hazard = 0.0;
        for (tied, step) in ties().zip(steps.iter().rev()) {
            hazard += step.size;
            for Subject { event, terms, .. } in tied {
                let predictor = dot(terms, coefficients);
                let expected = predictor.exp() * (hazard - event * step.escaped);
                weights.add_weight(expected);
                sums.add(terms, event - expected, expected, -2.0 * event * predictor);
            }
        }
        Ok(())
    }
}

impl RiskSet {
    fn empty(width: usize) -> Self {
        Self { risk: 0.0, terms: vec![0.0; width] }
    }

    fn add(&mut self, risk: f64, terms: &[f64]) {
        self.risk += risk;
        self.terms.iter_mut().zip(terms).for_each(|(sum, x)| *sum += risk * x);
    }

    /// Goes back to the time of `tied`, and adds the denominators of its events to `sums`.
    fn enter(
        &mut self,
        tied: &[Subject],
        coefficients: &[f64],
        sums: &mut Sums<Compensated>,
    ) -> HazardStep {
        let mut failing = Self::empty(coefficients.len());
        for subject in tied {
            let risk = dot(&subject.terms, coefficients).exp();
            self.add(risk, &subject.terms);
            failing.add(risk * subject.event, &subject.terms);
        }
        let events = tied.iter().filter(|subject| subject.event == 1.0).count();
        let mut step = HazardStep::default();
        for gone in (0..events).map(|earlier| earlier as f64 / events as f64) {
            let risk = self.risk - gone * failing.risk;
            let terms = self.terms.iter().zip(&failing.terms);
            let mean: Vec<_> = terms.map(|(all, failing)| (all - gone * failing) / risk).collect();
            sums.add(&mean, 0.0, -1.0, 2.0 * risk.ln());
            step.size += 1.0 / risk;
            step.escaped += gone / risk;
        }
        step
    }
}
