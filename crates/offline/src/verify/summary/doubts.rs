//! Says what weakens a verdict: whatever is not one of the forms that the verifier understands.

use super::{
    Summary, Verdict,
    lending::{CHOSEN_LENDERS, OPAQUE_IMAGE, TRUSTED_LENDERS},
    programs::Runtime,
    roles::{Role, split_last},
    signers::{DominantOwner, Majority},
    wording::{NOT_COMPARED, Wording},
};
use crate::{
    text::plural,
    verify::{
        confirmations::{Coverage, NOT_REPEATED, Reason},
        words::{introduced, quoted},
    },
};
use protocol::Doubt;
use std::{collections::BTreeSet, path::PathBuf};

const IN_BROWSER: bool = cfg!(target_family = "wasm");
const TRUSTED_LABS: &str = "that fewer than a third of those who run this network lie. If so, an \
    honest lab got these bytes";
pub(in crate::verify) const STORED_OUTPUTS: &str =
    "These notebooks show stored outputs that nobody signed, so read the results instead";

impl Role {
    /// The doubt about inputs with this role.
    pub(super) fn doubt(self) -> Option<Reason> {
        let (introduction, limit) = match self {
            Self::Script | Self::Module | Self::Data | Self::Model => return None,
            Self::Settings => ("These files change what the libraries do. Read them too", None),
            Self::Pickle => (
                "These files can run any code when the script loads them",
                Some("data can run code"),
            ),
            Self::Executable => (
                "These files are executables that no step made. Ask for a step that builds them",
                Some("executables came with it"),
            ),
            Self::StartUp => (
                "Programs may run these start-up files before the script, and they cannot be shown as code",
                Some("start-up files came with it"),
            ),
            Self::Package => (
                "These packages came with the job, and can replace any library. Compare them with \
                 their publishers' files",
                Some("the author supplied packages"),
            ),
            Self::Shadow => (
                "These files have the names of libraries or other modules, and can run in their place",
                Some("libraries may be replaced"),
            ),
            Self::Compiled => (
                "These files are not source code, and can run in place of the code that you read",
                Some("unreadable code came with it"),
            ),
            Self::State => (
                "Tasks began from a state that the author supplied, and that can replace any \
                 file or value. Compare it with the results of the job that computed it",
                Some("only from a saved state on"),
            ),
        };
        let name = match self {
            Self::Pickle => "serialized object",
            Self::Executable => "executable",
            Self::StartUp => "start-up file",
            _ => "unreadable code",
        };
        Some(Reason { introduction, name, limit })
    }
}

impl Summary {
    /// The doubts that belong in a headline.
    pub(in crate::verify) fn limits(&self) -> impl Iterator<Item = &'static str> {
        let mut limits = Vec::new();
        if !self.divergences.is_empty()
            || self.coverage().has_differences()
            || self.has_unrepeated_tasks()
            || self.has_differing_labs()
            || !self.changes.limits.is_empty()
        {
            limits.push(NOT_REPEATED);
        }
        if !self.inputs.differing.is_empty() {
            limits.push("files differ from what ran");
        }
        limits.extend(self.replacements());
        if self.may_be_invented() {
            limits.push("anybody may have founded this network");
        }
        limits.into_iter()
    }

    /// What can replace the computation that a reader sees.
    fn replacements(&self) -> Vec<&'static str> {
        let computation = &self.computation;
        let mut found = Vec::new();
        match computation.known {
            None if computation.is_image => found.push("nothing shows what is in the image"),
            None if computation.has(Role::Script) => found.push("the script may not have run"),
            None => found.push("the program is unknown"),
            Some(_) if computation.lacks_script => found.push("no script shows what ran"),
            Some(_) => {}
        }
        if self.disguised().next().is_some() || !computation.code_links().is_empty() {
            found.push("code may be hidden");
        }
        if self.sources.may_copy_outputs {
            found.push("the notebook may not have run");
        }
        found.extend(self.roles().into_iter().filter_map(|role| role.doubt()?.limit));
        found.extend(&self.file_doubts.limits() - &found.iter().copied().collect());
        found.extend(self.linux_replacements());
        if self.misleading_logs().next().is_some() {
            found.push("some outputs are unchecked logs");
        }
        found
    }

    /// The inputs of Linux tasks are among the `file_doubts` instead.
    fn roles(&self) -> BTreeSet<Role> {
        let inputs = self.computation.inputs.iter().filter(|_| !self.is_linux());
        inputs.map(|input| input.role).collect()
    }

    fn disguised(&self) -> impl Iterator<Item = (&PathBuf, &String)> {
        self.sources.disguised.iter().filter(|_| !self.is_linux())
    }

    /// The owner whose weight voids the promise of witnesses.
    fn dominant_owner(&self, verdict: Verdict) -> Option<DominantOwner> {
        let has_majority = verdict == Verdict::Witnessed
            || (verdict == Verdict::Confirmed && self.coverage().by_labs > 0);
        let relies_on_network = has_majority && !self.signers.is_vouched_for();
        self.signers.dominant_owner.filter(|_| relies_on_network)
    }

    /// Orders the steps of a study, so that the first says whom a reader has to trust.
    pub(in crate::verify) fn strength(&self, verdict: Verdict) -> impl Ord {
        (
            !self.rests_on_author(verdict),
            self.verdict,
            self.lending.is_none(),
            self.signers.majority,
        )
    }

    /// Whom a reader has to trust for results with this verdict, some of whose tasks may be witnessed.
    /// `coverage` has all tasks of the report.
    pub(in crate::verify) fn trust(
        &self,
        verdict: Verdict,
        has_witnesses: bool,
        coverage: &Coverage,
    ) -> String {
        let signers = &self.signers;
        let has_labs = coverage.by_labs > 0;
        let is_lent = self.lending.is_some() || signers.labs.has_receipts();
        let mut whom: String = match verdict {
            Verdict::Failed | Verdict::AuthorOnly => {
                return "the author alone, who could have made these results up.".into();
            }
            Verdict::Repeated => "this machine, and the author for the data.".into(),
            Verdict::Confirmed if has_labs && !coverage.has_signers() => {
                let labs = match signers.is_vouched_for() {
                    true => "the owners whose keys you gave",
                    false => TRUSTED_LABS,
                };
                format!(
                    "the author for the data and the choice of packages. You also trust {labs}."
                )
            }
            Verdict::Confirmed => "that the signers really repeated this, and the author for the \
                data. Their keys must not come from the author."
                .into(),
            _ if signers.is_vouched_for() => {
                "the owners whose keys you gave: most of them computed each result.".into()
            }
            Verdict::Agreed if is_lent => TRUSTED_LENDERS.into(),
            Verdict::Agreed => format!(
                "that these owners are honest, and not the author under other names. The author \
                 and {} could fake a result together.",
                plural(signers.min_others.unwrap_or(1).max(1), "other owner")
            ),
            Verdict::Witnessed => {
                "that fewer than a third of those who run this network lie.".into()
            }
        };
        if let Some(Majority { epoch, seats, validators }) = signers.majority
            && verdict == Verdict::Witnessed
            && !signers.is_vouched_for()
        {
            whom += &format!(
                " The owners of {seats} or more of its {validators} validators in epoch {epoch} \
                 computed each result"
            );
            whom += match signers.dominant_owner {
                Some(_) => ".",
                None => ", so the author could not just pick friends.",
            };
        }
        if verdict == Verdict::Agreed {
            whom.push_str(match is_lent {
                true => CHOSEN_LENDERS,
                false => " The author can block the network's random audits.",
            });
        }
        if verdict == Verdict::Confirmed && has_labs && coverage.has_signers() {
            whom += &format!(" For the tasks that labs confirmed, you trust {TRUSTED_LABS}.");
        }
        let relies_on_network = match verdict {
            Verdict::Confirmed if has_witnesses => {
                whom.push_str(" Some tasks rest on the network's witnesses instead.");
                true
            }
            Verdict::Confirmed => has_labs,
            _ => verdict != Verdict::Repeated,
        };
        if relies_on_network && (!signers.is_network_unpinned || signers.needs_no_network) {
            whom.push_str(" The network's hash must not come from the author.");
        }
        match self.rests_on_author(verdict) {
            true => {
                format!("the author until the doubts above are resolved. Then you trust {whom}")
            }
            false => whom,
        }
    }

    /// Whether the hash of the network, or a key of its owners, could change the report.
    pub fn needs_network(&self) -> bool {
        self.verdict != Verdict::Failed
            && (!self.signers.needs_no_network || self.has_unpinned_labs())
    }

    /// Whether a signer's key could change the report.
    pub fn needs_signers(&self) -> bool {
        self.confirmations.lacks_keys()
    }

    fn rests_on_author(&self, verdict: Verdict) -> bool {
        let Self { signers, computation, .. } = self;
        let has_doubtful_owners = !signers.needs_no_network
            && (self.may_be_invented() || (signers.doubt.is_some() && !signers.is_vouched_for()));
        matches!(computation.known, Some((Runtime::Model, _)))
            || !self.replacements().is_empty()
            || self.dominant_owner(verdict).is_some()
            || (has_doubtful_owners && verdict != Verdict::Repeated)
    }

    fn may_be_invented(&self) -> bool {
        let signers = &self.signers;
        signers.is_network_unpinned && !signers.is_vouched_for() && !signers.needs_no_network
    }
}

impl Wording<'_> {
    pub(super) fn doubts(&self) -> Vec<String> {
        let Summary { computation, inputs, results, unsigned, caveats, .. } = self.summary;
        let mut doubts = self.doubts_about_reruns();
        doubts.extend(self.doubts_about_lenders());
        doubts.extend(self.doubts_about_labs());
        let (confirmations, coverage) = (&self.summary.confirmations, self.summary.coverage());
        doubts.extend(confirmations.doubts_about_tasks(coverage, self.is_detailed));
        if !inputs.is_of_study {
            doubts.extend(confirmations.doubts(coverage, &self.summary.changes));
            doubts.extend(self.summary.changes.doubts(self.is_detailed));
        }
        doubts.extend(self.doubts_about_owners());
        doubts.extend(self.doubts_about_code());
        doubts.extend(self.doubts_about_environment());
        doubts.extend(introduced((
            "These files may look like results, but are logs that nothing checks",
            self.names(self.summary.misleading_logs()),
        )));
        doubts.extend(self.doubts_about_data());
        let differing = inputs.differing.iter().map(|(path, cid)| match inputs.found.get(cid) {
            Some(signed) => {
                format!("{} (the job read {})", self.paths([path]), self.paths([signed]))
            }
            None => self.paths([path]),
        });
        let absent = computation
            .inputs
            .iter()
            .filter(|input| input.role.is_source() || input.role == Role::Data);
        let absent =
            absent.filter(|input| !inputs.is_of_study && self.state(input) == NOT_COMPARED);
        let how =
            if inputs.has_given_paths { "not among these files" } else { "add --inputs PATH" };
        let not_found = format!("These inputs were not compared ({how})");
        let misnamed = computation
            .misnamed
            .iter()
            .map(|(name, fitting)| format!("{} (had {})", self.quote(name), self.quote(fitting)));
        let unsearched =
            inputs.unsearched.iter().map(|(path, why)| format!("{} ({why})", self.paths([path])));
        let lists = [
            (
                "These files have the names of inputs, but differ from what ran",
                self.list(differing),
            ),
            (not_found.as_str(), self.names(absent.map(|input| &input.name))),
            ("Several different inputs share each of these names", self.paths(&inputs.ambiguous)),
            ("These tasks are not named after their data and values", self.list(misnamed)),
            ("These paths could not be searched for inputs", self.list(unsearched)),
            ("The job did not compute these files among the results", self.names(unsigned)),
            ("Note", caveats.join("; ")),
        ];
        doubts.extend(lists.into_iter().filter_map(introduced));
        if results.is_none() {
            doubts.push(
                "No result files were compared, so this says nothing about any file or \
                 answer that you have. Check the whole folder of results."
                    .into(),
            );
        }
        doubts
    }

    fn doubts_about_owners(&self) -> Vec<String> {
        let Summary { verdict, signers, .. } = self.summary;
        let mut doubts = Vec::new();
        if signers.has_open_dissent {
            doubts.push(format!("{} got different results.", self.owners(&signers.dissenters)));
        }
        if !signers.colocated.is_empty()
            && *verdict < Verdict::Repeated
            && !signers.needs_no_network
        {
            doubts.push(format!(
                "Machines of {} shared an address or subnet, so one person might control them.",
                self.owners(&signers.colocated)
            ));
        }
        if signers.has_unused_witnesses && *verdict < Verdict::Confirmed {
            doubts.push("witnesses.polity adds no witness. It may be another run's.".into());
        }
        if self.summary.may_be_invented() {
            let how = if IN_BROWSER { "enter it below" } else { "give it as --genesis HASH" };
            doubts.push(format!(
                "One person may have invented all these names. Ask a member whom you know, not \
                 the author, for the network's hash, and {how}. A genesis file that came with \
                 the results proves nothing."
            ));
        }
        if let Some(tasks @ 1..) = signers.unvouched_tasks {
            let tasks = plural(tasks, "task");
            doubts.push(format!(
                "Nothing proves that most owners whose keys you gave computed {tasks}."
            ));
        }
        let how = if IN_BROWSER { "enter it below" } else { "add --owner KEY" };
        if let Some(DominantOwner { owner, epoch, seats, validators }) =
            self.summary.dominant_owner(*verdict)
        {
            doubts.push(format!(
                "{} had {seats} of {validators} validators in epoch {epoch}, which is a third or \
                 more, and could pick friends for a majority. Ask each witness whom you trust for \
                 its node's key, and {how}.",
                self.owner(&owner)
            ));
        }
        if let Some(epoch) = signers.missing_epoch.filter(|_| *verdict < Verdict::Repeated) {
            doubts.push(format!(
                "These files do not show the validators of epoch {epoch}, so no witness counts. \
                 Ask the author to run 'polity witness' again, after moving away any \
                 witnesses.polity or labs.polity."
            ));
        }
        if *verdict == Verdict::Agreed && !signers.is_vouched_for() {
            let cause = signers.doubt.map(|doubt| match doubt {
                Doubt::OneOwner(owner) => {
                    format!("{} has controlled this network alone", self.owner(&owner))
                }
                Doubt::Recovered => "Some members restarted this network without the others".into(),
                Doubt::UnknownOwners => "The files do not show who runs this network".into(),
            });
            doubts.extend(cause.map(|cause| {
                format!(
                    "{cause}, so owners may be invented. Ask each for its node's key, and {how}."
                )
            }));
        }
        if *verdict == Verdict::Agreed && signers.is_beyond_audits {
            doubts.push("The job's limits are so high that random audits may not apply.".into());
        }
        doubts
    }

    fn doubts_about_code(&self) -> Vec<String> {
        let Summary { computation, inputs, sources, .. } = self.summary;
        let scripts = computation.with_role(Role::Script).count();
        let program = match (computation.known, scripts) {
            _ if computation.is_image => Some(OPAQUE_IMAGE),
            (None, 0) => Some(
                "Polity does not know this program, which could write any result. \
                 Ask the author for its source.",
            ),
            (None, _) => Some(
                "The author supplied an unknown interpreter, which could ignore the script, even \
                 in a rerun. Ask for a run with Polity's interpreter.",
            ),
            (Some((Runtime::Linux, _)), _) if computation.lacks_script => Some(
                "Polity does not know what this command runs. Read it, and treat each input as \
                 possible code.",
            ),
            _ if computation.lacks_script => Some(
                "No script shows what ran: the interpreter took \
                 its code from arguments, variables, standard input or packed functions.",
            ),
            (Some((Runtime::Model, _)), _) => Some(
                "The author supplied the model, and could have changed it. Compare its files \
                 with a copy that you made from its source.",
            ),
            (_, 2..) if computation.recording.is_none() => {
                Some("The tasks did not all run the same script.")
            }
            _ => None,
        };
        let mut doubts = Vec::from_iter(program.map(String::from));
        if sources.may_copy_outputs {
            doubts.push(
                "The command may have copied the stored outputs of a notebook without running it. \
                 Ask for a run with --execute."
                    .into(),
            );
        }
        if computation.is_mixed() {
            doubts
                .push("The tasks did not all have the same arguments, variables and seed.".into());
        }
        for role in self.summary.roles().into_iter().rev() {
            if let Some(reason) = role.doubt() {
                doubts.extend(introduced((reason.introduction, self.inputs(role))));
            }
        }
        doubts.extend(self.summary.file_doubts.sentences(self.is_detailed));
        let is_wasm = !self.summary.is_linux();
        let disguised =
            self.summary.disguised().map(|(path, why)| format!("{} ({why})", self.paths([path])));
        let skipped = sources.skipped_cells.iter().map(usize::to_string);
        let warnings = self.summary.notes.warnings.iter().map(|note| quoted(note));
        let lists = [
            ("These files may hide code", self.list(disguised)),
            (
                "Programs may load other files as code through these links",
                self.names(computation.code_links()),
            ),
            (
                "The script does not import these modules, but a library may import them",
                self.names(sources.unimported.iter().filter(|_| is_wasm)),
            ),
            ("These cells of the notebook did not run", self.list(skipped)),
            (
                STORED_OUTPUTS,
                self.paths(sources.with_outputs.iter().filter(|_| is_wasm && !inputs.is_of_study)),
            ),
            (
                "These variables change what the interpreter does",
                self.names(computation.settings()),
            ),
            ("Tasks printed these warnings", self.list(warnings)),
        ];
        doubts.extend(lists.into_iter().filter_map(introduced));
        doubts
    }

    fn doubts_about_data(&self) -> Vec<String> {
        let Summary { computation, notes, .. } = self.summary;
        let data = computation.with_role(Role::Data);
        let names: BTreeSet<_> = data.map(|input| split_last(&input.name).1).collect();
        let missed = notes.missed.iter().filter(|path| names.contains(split_last(path).1));
        let misplaced = computation.misplaced.iter().map(|place| self.place(place));
        let lists = [
            (
                "Only some tasks got these inputs, so this is not one sweep",
                self.names(&computation.uneven),
            ),
            (
                "The script may have missed these files, or taken them for others",
                self.list(misplaced),
            ),
            (
                "The script did not find these files, although inputs have their names",
                self.names(missed),
            ),
            (
                "Several files claim these paths, so the script may not have read the one named below",
                self.names(&computation.contested_paths),
            ),
        ];
        lists.into_iter().filter_map(introduced).collect()
    }
}
