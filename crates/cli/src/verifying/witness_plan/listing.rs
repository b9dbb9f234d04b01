//! Tells the author what other owners would get, and what that costs.

use super::{Audience, WitnessPlan};
use client::{
    publish::{PlannedStep, PublishPlan, WithheldReason, private_packages},
    record::{named, named_by_dir},
    text,
    witness::WitnessCost,
};
use std::collections::BTreeSet;

/// A step with more inputs has them summed up by directory.
const MAX_NAMED_INPUTS: usize = 50;

impl WitnessPlan {
    pub(crate) fn text(&self, plan: &PublishPlan) -> String {
        let who = if self.audience == Audience::Labs { "labs" } else { "witnesses" };
        let mut sentences = Vec::new();
        for (step, files) in &self.withheld {
            let files = named_by_dir(files.iter(), usize::MAX);
            sentences.push(format!(
                "No {who} will repeat {step}, because it uses withheld files: {files}."
            ));
        }
        for (reason, steps) in &self.impossible {
            sentences.push(format!("No {who} can repeat {}: {reason}.", steps.join(", ")));
        }
        let mut listing = String::new();
        match self.audience {
            _ if self.cost.tasks == 0 => {}
            Audience::Labs => {
                listing = self.steps_for_labs(plan);
                sentences.extend(self.sentences_about_labs(plan));
            }
            _ => sentences.extend(self.sentences_about_witnesses()),
        }
        if sentences.is_empty() {
            sentences.push("No witness will be asked.".into());
        }
        // Each warning about labs begins a line.
        if self.audience != Audience::Labs {
            sentences = vec![sentences.join(" ")];
        }
        let wrapped = |sentence: &String| text::wrap_words(&text::escape(sentence), text::COLUMNS);
        let lines = Vec::from_iter(sentences.iter().flat_map(wrapped));
        format!("{listing}\n{}\n", lines.join("\n"))
    }

    fn owners(&self) -> Vec<String> {
        let mut owners = Vec::from_iter(self.cost.owners.values().cloned());
        owners.sort_unstable();
        owners
    }

    fn sentences_about_witnesses(&self) -> [String; 3] {
        let WitnessCost { tasks, fuel, max_amount, .. } = &self.cost;
        let (tasks, fuel) = (text::plural(*tasks, "task"), text::format_number(*fuel));
        let even = if self.gets_withheld() { ", even withheld ones" } else { "" };
        [
            format!(
                "Witnesses will repeat {tasks}, for up to {fuel} units of fuel per owner. Polity \
                 picks as few as it needs of these owners, and sends them the inputs{even}: {}.",
                self.owners().join(", ")
            ),
            match self.terms.price {
                Some(_) => format!("If all are needed, you pay {max_amount}."),
                None => "You pay nothing; nodes that charge will decline.".into(),
            },
            "Their receipts are published too.".into(),
        ]
    }

    fn asked_steps<'a>(
        &'a self,
        plan: &'a PublishPlan,
    ) -> impl Iterator<Item = (&'a PlannedStep, &'a WitnessCost)> {
        let asked = self.steps.iter().filter(|(_, cost)| cost.tasks > 0);
        asked.map(|(at, cost)| (&plan.steps[*at], cost))
    }

    fn steps_for_labs(&self, plan: &PublishPlan) -> String {
        let count = text::plural(self.asked_steps(plan).count(), "step");
        let mut listing = format!("\nLabs will repeat {count}, and get these files:\n");
        for (step, cost) in self.asked_steps(plan) {
            let sizes = step.inputs.keys().filter_map(|path| plan.files[path].size_bytes);
            let names = match step.inputs.len() {
                ..=MAX_NAMED_INPUTS => text::short_list(step.inputs.keys(), usize::MAX),
                _ => named_by_dir(step.inputs.keys(), usize::MAX),
            };
            let files = format!(
                "reads {} ({}); the original run took at most {}",
                if names.is_empty() { "no file" } else { &names },
                text::format_size(sizes.sum()),
                text::format_duration(cost.took)
            );
            for command in &step.commands {
                let is_recorded = command.starts_with(&step.name);
                let name = if is_recorded { String::new() } else { format!("{}: ", step.name) };
                listing += &format!("  {}{}\n", text::escape(&name), text::escape(command));
            }
            for line in text::wrap_words(&text::escape(&files), text::COLUMNS - 4) {
                listing += &format!("    {line}\n");
            }
        }
        listing
    }

    fn sentences_about_labs(&self, plan: &PublishPlan) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.asked_steps(plan).any(|(step, _)| step.inputs.len() > MAX_NAMED_INPUTS) {
            sentences.push("To see every file, run 'polity witness' with --dry-run --json.".into());
        }
        let derived = self.derived_inputs(plan);
        if !derived.is_empty() {
            sentences.push(format!(
                "These files were computed from withheld ones. The labs will get them unless you \
                 withhold them too: {}.",
                named(derived)
            ));
        }
        let locks = self.asked_steps(plan).filter_map(|(step, _)| step.lock.as_ref());
        let private = private_packages(locks);
        if !private.is_empty() {
            sentences.push(format!(
                "The labs get these packages, which may be private: {}.",
                named(private)
            ));
        }
        let owners = self.owners();
        if owners.is_empty() {
            sentences.push("All labs that lend to you have answered.".into());
            return sentences;
        }
        sentences.push(format!(
            "Polity picks as few as it needs of these labs: {}. They also get the packages, and \
             see the results. Any member who learns a file's hash can read the file. Readers will \
             see your name and theirs in the receipts.",
            owners.join(", ")
        ));
        sentences.push(format!(
            "The original runs took at most {}. Labs may need three times as long, plus a few \
             minutes to install packages.",
            text::format_duration(self.cost.took)
        ));
        sentences
    }

    /// The inputs for labs that follow from withheld data.
    fn derived_inputs<'a>(&'a self, plan: &'a PublishPlan) -> BTreeSet<&'a String> {
        let mut derived = BTreeSet::from_iter(
            plan.withheld_contents()
                .into_iter()
                .filter_map(|(cid, reason)| (reason != WithheldReason::TooLarge).then_some(cid)),
        );
        for step in &plan.steps {
            if step.inputs.values().any(|cid| derived.contains(cid)) {
                derived.extend(&step.results);
            }
        }
        let inputs = self.asked_steps(plan).flat_map(|(step, _)| &step.inputs);
        inputs.filter(|(_, cid)| derived.contains(cid)).map(|(path, _)| path).collect()
    }
}
