//! Warns the author of names and withheld files that a publication gives away.

use super::{PublishPlan, WithheldReason};
use crate::{founding::ANONYMOUS, record::named, text, verify::study::Step};
use identity::NetworkId;
use objects::Cid;
use std::collections::BTreeSet;

impl PublishPlan {
    /// The background nodes of version 0.4 signed with their user's login name.
    pub(super) fn note_names(&mut self, steps: &[&Step]) {
        let labs = steps.iter().filter_map(|step| step.checked()?.labs_genesis());
        let networks = steps.iter().filter_map(|step| step.genesis()).chain(labs);
        let founders = networks.flat_map(|genesis| &genesis.founders);
        let signers = steps.iter().flat_map(|step| &step.signers).map(|signer| &signer.name);
        let mut names: BTreeSet<_> =
            founders.map(|founder| &founder.payload.name).chain(signers).collect();
        names.retain(|name| *name != ANONYMOUS);
        if names.is_empty() {
            return;
        }
        let names = Vec::from_iter(names.into_iter().map(|name| text::escape(name).into_owned()));
        self.notes.push(format!(
            "The receipts show these names to readers: {}.",
            text::join_with_and(names)
        ));
        self.has_named_recordings = steps.iter().any(|step| {
            step.recording().is_some()
                && step.signers.iter().any(|signer| {
                    (signer.is_author || signer.has_asked_labs) && signer.name != ANONYMOUS
                })
        });
    }

    /// Warns of withheld files that the members of the author's network could fetch by their hashes.
    pub fn note_exposure(&mut self, network: NetworkId) {
        let withheld = self.withheld_contents();
        let is_withheld = |cid: &&Cid| withheld.get(cid) == Some(&WithheldReason::ByAuthor);
        let mut exposed = BTreeSet::<&Cid>::new();
        let mut commands = BTreeSet::new();
        let mut have_labs_copies = false;
        for step in &self.steps {
            let (ran_here, has_labs) =
                (step.network == Some(network), step.labs_network == Some(network));
            if !ran_here && !has_labs {
                continue;
            }
            let contents =
                Vec::from_iter(step.inputs.values().chain(&step.results).filter(is_withheld));
            have_labs_copies |= has_labs && !contents.is_empty();
            if ran_here && !contents.is_empty() && step.lock.is_some() {
                commands.extend(
                    step.jobs
                        .iter()
                        .map(|job| format!("polity job remove {}", text::short_id(*job))),
                );
            }
            exposed.extend(contents);
        }
        let files = self
            .files
            .iter()
            .filter(|(_, file)| file.cid.is_some_and(|cid| exposed.contains(&cid)));
        let files = named(files.map(|(path, _)| path));
        if files.is_empty() {
            return;
        }
        let mut note = format!(
            "Steps that ran in your network used these withheld files: {files}. Any member who \
             reads this publication can fetch them, as long as a node has them."
        );
        if have_labs_copies {
            note += " The labs that repeated such steps have copies, which you cannot delete.";
        }
        if !commands.is_empty() {
            note += &format!(
                " To delete your node's copies, remove every job that used them, and collect \
                 garbage: {}; polity storage gc --grace 0s.",
                Vec::from_iter(commands).join("; ")
            );
        }
        self.notes.push(note);
    }
}
