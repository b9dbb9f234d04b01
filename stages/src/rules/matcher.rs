//! The partial matches of one rule. Each line that meets the first condition begins one, and each
//! partial match takes the next line that meets its next condition.

use super::{RuleLine, file::Rule};
use crate::{
    Reason,
    expression::Scope,
    inputs::{Inputs, Line},
    json,
    key::KeyFields,
    output::Output,
    state::{Decoder, Encoder},
    time,
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
};

/// Partial matches of one rule and key. Each line of the key visits all of them.
const PARTIAL_MATCHES: usize = 1_000;
/// A match keeps so many of its lines: the first ones and the latest.
const KEPT_LINES: usize = 100;

pub(super) struct Matcher {
    pub(super) rule: Rule,
    /// By key, the oldest first.
    partial: BTreeMap<Rc<str>, VecDeque<PartialMatch>>,
    /// For a rule that ends with an absence: the deadline, the number of the first line and the key of
    /// each partial match. Those that are gone may still be here.
    timers: BTreeSet<(i64, u64, Rc<str>)>,
}

pub(super) struct PartialMatch {
    /// The index of the step that waits for a line, and how many lines that step has.
    step: usize,
    taken: u32,
    count: u64,
    /// At least one.
    lines: Vec<Rc<RuleLine>>,
}

impl PartialMatch {
    fn first(&self) -> &RuleLine {
        &self.lines[0]
    }

    fn latest(&self) -> &RuleLine {
        &self.lines[self.lines.len() - 1]
    }

    fn append(&mut self, line: &Rc<RuleLine>) {
        self.lines.truncate(KEPT_LINES - 1);
        self.lines.push(line.clone());
        self.count += 1;
    }

    fn take(&mut self, rule: &Rule, line: &Rc<RuleLine>) {
        self.append(line);
        self.taken += 1;
        if self.taken == rule.steps[self.step].times {
            (self.step, self.taken) = (self.step + 1, 0);
        }
    }

    /// Shows a line to the match. Returns whether the match goes on.
    fn offer(&mut self, line: &Rc<RuleLine>, tests: &mut Tests) -> bool {
        let rule = tests.rule;
        if line.time < self.latest().time || line.time > self.first().time + rule.within_ms {
            return true;
        }
        if rule.steps.get(self.step).is_some_and(|step| tests.holds(step.condition, Some(self))) {
            self.take(rule, line);
        } else if self.taken == 0 {
            let before = &rule.steps[self.step - 1];
            if before.forbidden.iter().any(|condition| tests.holds(*condition, Some(self))) {
                return false;
            }
            if before.repeats && tests.holds(before.condition, Some(self)) {
                self.append(line);
            }
        }
        true
    }

    pub(super) fn load(state: &mut Decoder, lines: &[Rc<RuleLine>]) -> Option<Self> {
        let (step, taken, count) = (state.size()?, state.size()? as u32, state.unsigned()?);
        let lines: Vec<_> = state.list(|state| lines.get(state.size()?).cloned())?;
        (!lines.is_empty() && (step, taken) != (0, 0)).then_some(Self { step, taken, count, lines })
    }
}

/// Evaluates the conditions of a rule for one line, each only once if it does not look back.
struct Tests<'a> {
    rule: &'a Rule,
    inputs: &'a Inputs,
    line: &'a Line<'a>,
    known: Vec<Option<bool>>,
    /// Why a condition had no value, and so did not hold.
    error: Option<Reason>,
}

impl Tests<'_> {
    fn holds(&mut self, index: usize, partial: Option<&PartialMatch>) -> bool {
        if let Some(known) = self.known[index] {
            return known;
        }
        let condition = &self.rule.conditions[index];
        let result = match partial.filter(|_| condition.looks_back) {
            None => condition.expression.holds(&Scope::of(self.line)),
            Some(partial) => partial.first().read(self.inputs).and_then(|first| {
                let matched = [first, partial.latest().read(self.inputs)?];
                condition.expression.holds(&Scope { line: self.line, matched: Some(&matched) })
            }),
        };
        let holds = result.unwrap_or_else(|reason| {
            self.error.get_or_insert(reason);
            false
        });
        self.known[index] = Some(holds).filter(|_| !condition.looks_back);
        holds
    }
}

impl Matcher {
    pub(super) fn new(rule: Rule) -> Self {
        Self { rule, partial: BTreeMap::new(), timers: BTreeSet::new() }
    }

    /// Matches a line. No later line has a time before `horizon`.
    pub(super) fn feed(
        &mut self,
        (inputs, key_fields): (&Inputs, &KeyFields),
        (line, stored): (&Line, &Rc<RuleLine>),
        horizon: i64,
        out: &mut Output,
    ) {
        let (rule, key) = (&self.rule, &stored.key);
        let known = vec![None; rule.conditions.len()];
        let mut tests = Tests { rule, inputs, line, known, error: None };
        let mut list = self.partial.get_mut(key).map(std::mem::take).unwrap_or_default();
        list.retain_mut(|partial| {
            partial.first().time + rule.within_ms >= horizon && partial.offer(stored, &mut tests)
        });
        if tests.holds(rule.steps[0].condition, None) {
            let mut partial = PartialMatch { step: 0, taken: 0, count: 0, lines: Vec::new() };
            partial.take(rule, stored);
            list.push_back(partial);
            if rule.ends_with_absence() {
                self.timers.insert((stored.time + rule.within_ms, stored.number, key.clone()));
            }
        }
        if let Some(reason) = tests.error {
            out.dead(&stored.text, &format!("the rule {}: {reason}", rule.name));
        }
        if !rule.ends_with_absence()
            && let Some(complete) = list.iter().find(|partial| partial.step == rule.steps.len())
        {
            self.write(key_fields, complete, stored.time, out);
            list.clear();
        }
        if list.len() > PARTIAL_MATCHES
            && let Some(oldest) = list.pop_front()
        {
            let reason = format!(
                "the rule {} has {PARTIAL_MATCHES} partial matches for this key and gave up the one \
                 that this line began; narrow its first condition or shorten its time",
                rule.name
            );
            out.dead(&oldest.first().text, &reason);
        }
        if !list.is_empty() {
            self.partial.insert(key.clone(), list);
        }
    }

    /// The earliest deadline of an absence, with the number of the line that began its match.
    pub(super) fn next_timer(&self) -> Option<(i64, u64)> {
        self.timers.first().map(|(deadline, number, _)| (*deadline, *number))
    }

    pub(super) fn fire_timer(&mut self, key_fields: &KeyFields, out: &mut Output) {
        if let Some((deadline, number, key)) = self.timers.pop_first()
            && let Some(list) = self.partial.get_mut(&key)
            && let Some(index) = list.iter().position(|partial| partial.first().number == number)
            && let Some(partial) = list.remove(index)
            && partial.step == self.rule.steps.len()
        {
            self.write(key_fields, &partial, deadline, out);
        }
    }

    /// Drops the partial matches whose latest line has this key and time.
    pub(super) fn forget(&mut self, key: &str, time: i64) {
        if let Some(list) = self.partial.get_mut(key) {
            list.retain(|partial| partial.latest().time != time);
        }
    }

    fn write(&self, key_fields: &KeyFields, found: &PartialMatch, end: i64, out: &mut Output) {
        let (first, text) = (found.first(), &mut out.lines);
        text.push_str("{\"rule\":");
        json::write_text(text, &self.rule.name);
        text.push(',');
        key_fields.write(text, &first.key, first.quoted);
        text.push_str(&time::span_members(first.time, end, None));
        text.push_str(&format!("\"count\":{},\"lines\":[", found.count));
        for line in &found.lines {
            line.write(text);
            text.push(',');
        }
        text.pop();
        text.push_str("]}\n");
    }

    /// The partial matches that a line from `horizon` on can continue, by key.
    fn alive(&self, horizon: i64) -> impl Iterator<Item = &PartialMatch> + Clone {
        let oldest = horizon - self.rule.within_ms;
        self.partial.values().flatten().filter(move |partial| partial.first().time >= oldest)
    }

    pub(super) fn lines(&self, horizon: i64) -> impl Iterator<Item = &Rc<RuleLine>> {
        self.alive(horizon).flat_map(|partial| &partial.lines)
    }

    /// `lines` has those of all matches, in the order of their numbers.
    pub(super) fn save(&self, state: &mut Encoder, horizon: i64, lines: &[&Rc<RuleLine>]) {
        state.list(self.alive(horizon), |state, partial| {
            state.size(partial.step);
            state.unsigned(partial.taken.into());
            state.unsigned(partial.count);
            state.list(&partial.lines, |state, line| {
                state.size(lines.partition_point(|other| other.number < line.number));
            });
        });
    }

    pub(super) fn restore(&mut self, matches: Vec<PartialMatch>) -> Option<()> {
        for partial in matches {
            if partial.step > self.rule.steps.len() {
                return None;
            }
            let RuleLine { time, number, key, .. } = partial.first();
            if self.rule.ends_with_absence() {
                self.timers.insert((time + self.rule.within_ms, *number, key.clone()));
            }
            self.partial.entry(key.clone()).or_default().push_back(partial);
        }
        Some(())
    }
}
