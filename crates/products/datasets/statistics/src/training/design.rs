//! The variables, terms and subset of a regression, as they travel to the sites.

use super::{Error, UNKNOWN_DESIGN, refuse};
use crate::parse;
use identity::canonical;
use offline::{text::shell_quote, verify::query_text};
use protocol::datasets::{
    question::{Query, RowFilter, Statistic},
    training::Learner,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, str::FromStr};
use tables::syntax;

const MAX_COEFFICIENTS: usize = 200;
const MAX_ENCODED_BYTES: usize = 64 * 1024;
const MAX_COEFFICIENT_SIZE: f64 = 1e20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Family {
    Linear,
    Logistic,
    /// Stratified by site, with Efron's method for ties.
    Cox,
    Poisson,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transform {
    Log,
    /// The shift is fixed, because refusals of other shifts would reveal a site's minimum.
    Log1p,
}

/// A column of numbers (`age`) or of categories (`stage=I,II,III`), whose first is the reference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variable {
    pub column: String,
    pub(super) categories: Vec<String>,
    /// Other values, each with the category as which it counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    merged: Vec<(String, String)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) transform: Option<Transform>,
}

/// Unused fields are not encoded, so that sites of version 0.2 read the designs that they know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Design {
    pub family: Family,
    pub(super) outcome: Variable,
    /// The value of the outcome that counts as 1. All others count as 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) event: Option<String>,
    pub(super) features: Vec<Variable>,
    /// The follow-up time of a Cox model, or the exposure of a Poisson model. A free offset would
    /// let the asker weight rows by the exponential of any column.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Variable>,
    /// Pairs of positions in `features`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) interactions: Vec<[usize; 2]>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<RowFilter>,
}

impl Family {
    pub fn of(learner: Learner) -> Option<Self> {
        match learner {
            Learner::Linear => Some(Self::Linear),
            Learner::Logistic => Some(Self::Logistic),
            Learner::Cox => Some(Self::Cox),
            Learner::Poisson => Some(Self::Poisson),
            Learner::Script(_) => None,
        }
    }

    /// The name of a coefficient's exponential.
    pub fn ratio(self) -> Option<&'static str> {
        match self {
            Self::Linear => None,
            Self::Logistic => Some("odds ratio"),
            Self::Cox => Some("hazard ratio"),
            Self::Poisson => Some("rate ratio"),
        }
    }

    pub(super) fn counts_events(self) -> bool {
        matches!(self, Self::Cox | Self::Poisson)
    }

    /// The position of the first coefficient that is not an intercept.
    pub(super) fn first_slope(self) -> usize {
        usize::from(self != Self::Cox)
    }
}

impl FromStr for Variable {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        if syntax::split_once(text, &['=']).is_none() {
            return Ok(Self { column: syntax::name(text), ..Self::default() });
        }
        let listed = parse::categories(text)?;
        Ok(Self { column: listed.column, categories: listed.values, ..Self::default() })
    }
}

impl Variable {
    /// The values of each category.
    pub(super) fn levels(&self) -> impl Iterator<Item = Vec<&str>> {
        self.categories.iter().map(move |category| {
            let merged = self.merged.iter().filter(|(_, target)| target == category);
            [category.as_str()].into_iter().chain(merged.map(|(value, _)| value.as_str())).collect()
        })
    }

    /// The number of its coefficients.
    pub(super) fn width(&self) -> usize {
        self.categories.len().max(2) - 1
    }

    fn label(&self) -> String {
        let column = &self.column;
        let levels: Vec<_> = self.levels().map(|values| values.join("|")).collect();
        match self.transform {
            Some(Transform::Log) => format!("log({column})"),
            Some(Transform::Log1p) => format!("log(1+{column})"),
            None if levels.is_empty() => column.clone(),
            None => format!("{column}={}", levels.join(",")),
        }
    }

    pub(super) fn terms(&self) -> Vec<String> {
        if self.categories.is_empty() {
            return vec![self.label()];
        }
        self.levels()
            .skip(1)
            .map(|values| format!("{}={}", self.column, values.join("|")))
            .collect()
    }

    /// Only the user knows which code means the event.
    pub(super) fn event_advice(&self) -> String {
        format!(
            "name the value that means the event: --outcome {}=VALUE. If several do, list all \
             values with the events last, and join each kind with --merge",
            shell_quote(&self.column)
        )
    }

    fn check(&self) -> Result<(), Error> {
        let Self { column, categories, merged, transform } = self;
        let distinct: BTreeSet<_> = self.levels().flatten().collect();
        if categories.len() == 1 || distinct.len() != categories.len() + merged.len() {
            return refuse(format!(
                "list every category of '{column}' once, the reference first; it needs at least two"
            ));
        }
        if transform.is_some() && !categories.is_empty() {
            return refuse(format!("'{column}' has categories, so it has no logarithm"));
        }
        Ok(())
    }
}

impl Design {
    /// An outcome with a single category names the event.
    pub fn new(family: Family, mut outcome: Variable, features: Vec<Variable>) -> Self {
        let event = if outcome.categories.len() == 1 { outcome.categories.pop() } else { None };
        Self {
            family,
            outcome,
            event,
            features,
            time: None,
            interactions: Vec::new(),
            filters: Vec::new(),
        }
    }

    /// Joins the categories of `group`, in the place of the one that is listed first.
    pub fn merge(&mut self, group: &Variable) -> Result<(), Error> {
        let Variable { column, categories, merged, .. } = self.variable(&group.column)?;
        let is_free = |value: &String| merged.iter().all(|(_, target)| target != value);
        let mut found = categories.clone();
        found.retain(|value| group.categories.contains(value) && is_free(value));
        if found.len() < group.categories.len().max(2) || found.len() == categories.len() {
            return refuse(format!(
                "--merge joins two or more of the listed categories of '{column}', but not all, \
                 and each only once; list them all in --features or --outcome"
            ));
        }
        let target = found.remove(0);
        categories.retain(|value| !found.contains(value));
        merged.extend(found.into_iter().map(|value| (value, target.clone())));
        Ok(())
    }

    pub fn transform(&mut self, column: &str, transform: Transform) -> Result<(), Error> {
        match self.variable(&syntax::name(column))?.transform.replace(transform) {
            Some(_) => refuse(format!("take the logarithm of '{column}' only once")),
            None => Ok(()),
        }
    }

    /// Adds the product of two features, such as `age:sex`.
    pub fn interact(&mut self, pair: &str) -> Result<(), Error> {
        let position =
            |name| self.features.iter().position(|known| known.column == syntax::name(name));
        let positions: Vec<_> = syntax::split(pair, ':').into_iter().map(position).collect();
        let [Some(left), Some(right)] = positions[..] else {
            return refuse(format!("'{pair}' must name two columns of --features, as in age:sex"));
        };
        self.interactions.push([left, right]);
        Ok(())
    }

    fn variable(&mut self, column: &str) -> Result<&mut Variable, Error> {
        let mut variables = self.features.iter_mut().chain([&mut self.outcome]);
        let found = variables.find(|variable| variable.column == column);
        found.ok_or_else(|| Error::Refused(format!("add '{column}' to --features first")))
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        if self.interactions.iter().flatten().any(|at| *at >= self.features.len()) {
            return refuse("an interaction names an unknown feature");
        }
        if !(1..=MAX_COEFFICIENTS).contains(&self.width()) {
            return refuse(format!(
                "a regression has 1 to {MAX_COEFFICIENTS} coefficients; change --features, or use a script"
            ));
        }
        if !matches!(self.outcome.categories.len(), 0 | 2) {
            let listed = self.outcome.label();
            return refuse(format!(
                "{listed} does not say which is the event; {}",
                self.outcome.event_advice()
            ));
        }
        if self.event.is_some()
            && (!self.outcome.categories.is_empty() || self.outcome.transform.is_some())
        {
            return refuse("an outcome that names its event has no categories and no logarithm");
        }
        let mut columns = BTreeSet::new();
        for variable in self.variables() {
            if !columns.insert(&variable.column) {
                return refuse(format!("the column '{}' is named twice", variable.column));
            }
            variable.check()?;
        }
        if self.outcome.transform.is_some() && self.family != Family::Linear {
            return refuse("only a linear regression can take the logarithm of its outcome");
        }
        let is_time_valid = self.time.as_ref().map_or(self.family != Family::Cox, |time| {
            self.family.counts_events() && time.categories.is_empty() && time.transform.is_none()
        });
        if !is_time_valid {
            return refuse(
                "cox needs --time, and poisson takes --exposure; name a column of numbers",
            );
        }
        let filters = self.filters.clone();
        let subset = Query { statistics: vec![Statistic::Count], filters, ..Query::default() };
        subset.check().or_else(|error| refuse(error.to_string()))
    }

    /// The features, the outcome, and then the time.
    pub(super) fn variables(&self) -> impl Iterator<Item = &Variable> {
        self.features.iter().chain([&self.outcome]).chain(&self.time)
    }

    /// Every column that a site reads.
    pub fn columns(&self) -> impl Iterator<Item = &str> {
        let variables = self.variables().map(|variable| variable.column.as_str());
        variables.chain(self.filters.iter().map(RowFilter::column))
    }

    /// Whether the asker forms groups of rows that the table's own categories do not.
    pub fn has_subsets(&self) -> bool {
        !self.filters.is_empty()
            || !self.interactions.is_empty()
            || self.variables().any(|variable| !variable.merged.is_empty())
    }

    /// The number of coefficients.
    pub(super) fn width(&self) -> usize {
        let widths: Vec<_> = self.features.iter().map(Variable::width).collect();
        let products = self.interactions.iter().map(|[left, right]| widths[*left] * widths[*right]);
        products.chain(widths.clone()).fold(self.family.first_slope(), usize::saturating_add)
    }

    /// The name of each coefficient.
    pub(super) fn terms(&self) -> Vec<String> {
        let mut terms = vec!["(intercept)".to_string(); self.family.first_slope()];
        terms.extend(self.features.iter().flat_map(Variable::terms));
        for pair in &self.interactions {
            let [lefts, rights] = pair.map(|at| self.features[at].terms());
            for left in lefts {
                terms.extend(rights.iter().map(|right| format!("{left}:{right}")));
            }
        }
        terms
    }

    /// Says which rows have the event, unless the outcome is an amount.
    pub fn event_text(&self) -> Option<String> {
        let column = &self.outcome.column;
        let levels: Vec<_> = self.outcome.levels().map(|values| values.join(" or ")).collect();
        let (event, other) = match (&self.event, levels.as_slice(), self.family) {
            (Some(event), ..) => (event.as_str(), "any other value"),
            (None, [other, event], _) => (event.as_str(), other.as_str()),
            (None, _, Family::Logistic | Family::Cox) => ("1", "0"),
            (None, _, Family::Poisson) => {
                return Some(format!("{column} counts each row's events"));
            }
            (None, _, Family::Linear) => return None,
        };
        let meaning = if self.family == Family::Cox { "censored" } else { "no event" };
        Some(format!("{column} = {event}; {other} counts as {meaning}"))
    }

    /// The whole design, as labelled lines for reports and logs.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = vec![("Outcome", self.outcome.label())];
        facts.extend(self.event_text().map(|event| ("Event", event)));
        facts.extend(self.time.iter().map(|time| match self.family {
            Family::Cox => ("Time", format!("{}; stratified by site, Efron's ties", time.column)),
            _ => ("Exposure", time.label()),
        }));
        let product =
            |pair: &[usize; 2]| pair.map(|at| self.features[at].column.as_str()).join(":");
        let mut features: Vec<_> = self.features.iter().map(Variable::label).collect();
        features.extend(self.interactions.iter().map(product));
        facts.push(("Features", features.join("; ")));
        facts.extend(self.filters.iter().map(|filter| ("Where", query_text::filter(filter))));
        facts
    }

    /// The model of a round: the design, and the bits of each coefficient.
    pub(super) fn encode(&self, coefficients: &[f64]) -> Vec<u8> {
        canonical::encode(&(self, coefficients.iter().map(|it| it.to_bits()).collect::<Vec<_>>()))
    }

    pub fn decode(model: &[u8]) -> Result<(Self, Vec<f64>), Error> {
        let Ok((design, bits)) = canonical::decode::<(Self, Vec<u64>)>(model, MAX_ENCODED_BYTES)
        else {
            return refuse(UNKNOWN_DESIGN);
        };
        design.check()?;
        if bits.len() != design.width() {
            return refuse("the model has the wrong number of coefficients");
        }
        let coefficients: Vec<_> = bits.into_iter().map(f64::from_bits).collect();
        if !coefficients.iter().all(|value| value.abs() <= MAX_COEFFICIENT_SIZE) {
            return refuse("a coefficient is not within ±1e20; store its column in another unit");
        }
        Ok((design, coefficients))
    }
}
