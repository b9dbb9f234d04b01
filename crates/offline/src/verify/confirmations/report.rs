//! Puts confirmations into words, and into JSON.

use super::{Confirmation, Confirmations, Coverage, IgnoredConfirmation};
use crate::{
    text::{self, plural},
    verify::summary::{MAX_CHARS, listed, quoted},
};
use serde_json::{Value, json};

impl Confirmations {
    /// The doubts that belong to one step.
    pub(in crate::verify) fn doubts_about_tasks(
        &self,
        coverage: &Coverage,
        is_detailed: bool,
    ) -> Vec<String> {
        let mut doubts = Vec::new();
        for (trusted, findings) in self.trusted.iter().zip(&coverage.findings) {
            let signer = quoted(&trusted.signer);
            if !findings.differing.is_empty() {
                let names = listed(findings.differing.iter().map(|name| quoted(name)), is_detailed);
                doubts.push(format!("These tasks did not repeat for {signer}: {names}."));
            }
            if findings.with_altered_packages > 0 {
                doubts.push(format!(
                    "The rerun of {signer} confirms nothing here, because it used packages that \
                     differ from their channel's."
                ));
            }
        }
        doubts.dedup();
        doubts
    }

    /// The doubts about files and keys. `coverage` has all tasks of the report.
    pub(in crate::verify) fn doubts(&self, coverage: &Coverage) -> Vec<String> {
        let faulty = self.ignored.iter().filter(|ignored| !ignored.is_harmless());
        let mut doubts: Vec<_> = faulty.map(IgnoredConfirmation::sentence).collect();
        for (trusted, findings) in self.trusted.iter().zip(&coverage.findings) {
            if findings.is_empty() {
                doubts.push(format!(
                    "{} confirms nothing: it has none of these tasks. It may be for another \
                     paper, or for another version of this one.",
                    quoted(&trusted.file)
                ));
            }
        }
        if self.has_keys && self.trusted.is_empty() && doubts.is_empty() {
            doubts.push("No confirmation here was signed with a key that you gave.".into());
        }
        doubts.extend(self.doubts_about_keys.iter().cloned());
        doubts
    }

    /// One line for each confirmation that has no doubt.
    pub(in crate::verify) fn facts(&self, coverage: &Coverage) -> Vec<(&'static str, String)> {
        let mut facts = Vec::new();
        let found = self.trusted.iter().zip(&coverage.findings);
        for (trusted, findings) in found.filter(|(_, findings)| !findings.is_empty()) {
            let Confirmation { date, processor, sample, .. } = &trusted.statement;
            let day = date.split('T').next().unwrap_or_default();
            let fact = format!(
                "{} repeated {} of {}{} on {}, with the processor {}. Key {}{}",
                quoted(&trusted.signer),
                text::format_number(findings.repeated as u64),
                plural(coverage.tasks, "task"),
                if *sample { " in a sample" } else { "" },
                quoted(&text::truncate(day, MAX_CHARS)),
                quoted(&text::truncate(processor, MAX_CHARS)),
                trusted.fingerprint,
                if *sample { ". The other tasks may have changed since the draw." } else { "" }
            );
            if !facts.contains(&fact) {
                facts.push(fact);
            }
        }
        let how =
            if cfg!(target_family = "wasm") { "enter it above" } else { "add --signers FILE" };
        for ignored in self.ignored.iter().filter(|ignored| ignored.is_harmless()) {
            let sentence = ignored.sentence();
            facts
                .push(format!("{sentence} Get the key from its owner, not the author, and {how}."));
        }
        facts.into_iter().map(|fact| ("Signer", fact)).collect()
    }

    pub(in crate::verify) fn json(&self, coverage: &Coverage) -> Value {
        let trusted = self.trusted.iter().zip(&coverage.findings).map(|(trusted, findings)| {
            let Confirmation { date, processor, sample, .. } = &trusted.statement;
            json!({
                "file": trusted.file, "is_trusted": true, "signer": trusted.signer,
                "fingerprint": trusted.fingerprint, "date": date, "processor": processor,
                "sample": sample, "confirmed": findings.repeated, "of": coverage.tasks,
                "not_repeated": findings.differing,
            })
        });
        let ignored = self.ignored.iter().map(|IgnoredConfirmation { file, reason, .. }| {
            json!({ "file": file, "is_trusted": false, "reason": reason })
        });
        trusted.chain(ignored).collect()
    }
}

impl IgnoredConfirmation {
    /// A study may come with confirmations of people whom this reader does not know.
    fn is_harmless(&self) -> bool {
        self.is_included && self.has_unknown_key
    }

    fn sentence(&self) -> String {
        format!("{} confirms nothing: {}.", quoted(&self.file), self.reason)
    }
}
