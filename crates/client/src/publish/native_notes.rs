//! Tells the author what the results of native steps rest on.

use super::PublishPlan;
use crate::{
    record::StepNotes,
    verify::{Verdict, study::Step},
};

const LINUX_STEPS: &str = "Results that depend on Linux steps rest on your word until labs or \
    colleagues repeat them.";
const LENT_STEPS: &str = "Linux steps that ran at lenders are at most AGREED until most labs, or \
    colleagues, repeat them.";
const LINUX_LOGS: &str = "The stderr and logs of Linux steps stay out.";
const IMAGE_STEPS: &str = "Images have no witnesses, and reviewers can neither see into them nor \
    rerun them. The images, their stderr and their logs stay out.";

impl PublishPlan {
    pub(super) fn note_native(&mut self, step: &Step) {
        if step.recording().is_some()
            && step.verdict < Verdict::Confirmed
            && StepNotes::is_unchecked(&step.dir)
        {
            self.notes.push(format!(
                "{} ran only once, so nobody has checked that it repeats.",
                step.title
            ));
        }
        let notes = match step.environment() {
            Some(_) if step.verdict >= Verdict::Confirmed => &[LINUX_LOGS][..],
            Some(_) if step.is_lent() => &[LENT_STEPS, LINUX_LOGS],
            Some(_) => &[LINUX_STEPS, LINUX_LOGS],
            None if step.is_native() => &[IMAGE_STEPS],
            None => &[],
        };
        for note in notes {
            if !self.notes.iter().any(|known| known == note) {
                self.notes.push((*note).into());
            }
        }
    }
}
