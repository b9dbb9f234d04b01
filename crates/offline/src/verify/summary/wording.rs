//! Puts a summary into words, for a reader who knows nothing of Polity.

use super::{
    Overview, Summary, Verdict,
    computation::{Role, Runtime, SignedInput},
    local_inputs::local_name,
    quoted,
};
use crate::text::{self, plural};
use identity::{Digest, PublicKey};
use protocol::{Doubt, Time};
use serde_json::Value;
use std::{collections::BTreeSet, path::PathBuf};

/// The limits of a short report. A detailed one has none, so nothing can hide behind them.
const MAX_ITEMS: usize = 5;
const MAX_CHARS: usize = 60;
const IN_BROWSER: bool = cfg!(target_family = "wasm");
/// Orders have only the hash of a seed. The report recognises the numbers up to this one.
const MAX_GUESSED_SEED: u32 = 9_999;
/// Every model job has these options, but the ONNX program does not read them.
const GENERATION_OPTIONS: [&str; 4] = ["form", "max_tokens", "temperature", "top_p"];
const CHANGED: &str = "changed";
const NOT_COMPARED: &str = "not compared";
const UNCHANGED: &str = "unchanged";

struct Wording<'a> {
    summary: &'a Summary,
    is_detailed: bool,
}

impl Summary {
    pub fn overview(&self, is_detailed: bool) -> Overview {
        let wording = Wording { summary: self, is_detailed };
        let (mut doubts, facts) = match self.verdict {
            Verdict::Failed => (abridged(self.failures.iter().cloned(), is_detailed), Vec::new()),
            _ => (wording.doubts(), wording.facts()),
        };
        doubts.extend(self.likely_causes.iter().copied().map(String::from));
        Overview { verdict: self.verdict, headline: wording.headline(), doubts, facts, is_detailed }
    }

    /// What the author chose besides the files. Defaults are left out.
    pub(in crate::verify) fn settings(&self, is_detailed: bool) -> Vec<(&'static str, String)> {
        if self.verdict == Verdict::Failed {
            return Vec::new();
        }
        let wording = Wording { summary: self, is_detailed };
        let mut settings = vec![("Model", wording.model()), ("Prompt", wording.prompts())];
        if !self.passes_only_task_names() {
            settings.push(("Arguments", wording.arguments()));
        }
        settings.push(("Variables", wording.variables()));
        if !self.computation.seeds.iter().all(is_default_seed) {
            settings.push(("Seed", wording.seeds()));
        }
        settings.retain(|(_, setting)| !setting.is_empty());
        settings
    }

    fn passes_only_task_names(&self) -> bool {
        let arguments = self.computation.arguments.iter().flatten().map(String::as_str);
        self.computation.variables.contains_key("{}") && arguments.eq(["{}"])
    }

    /// The doubts that belong in a headline.
    pub(in crate::verify) fn limits(&self) -> impl Iterator<Item = &'static str> {
        let Self { computation, inputs, .. } = self;
        let script = computation.with_role(Role::Script).next();
        let program = script.map_or("the program is unknown", |_| "the script may not have run");
        let limits = [
            (!inputs.differing.is_empty()).then_some("files differ from what ran"),
            computation.known.is_none().then_some(program),
            computation.has_given_state.then_some("only from a saved state on"),
            self.may_be_invented().then_some("anybody may have founded this network"),
        ];
        limits.into_iter().flatten()
    }

    /// Whom a reader has to trust for results with this verdict.
    pub(in crate::verify) fn trust(&self, verdict: Verdict) -> String {
        let signers = &self.signers;
        let mut whom: String = match verdict {
            Verdict::Failed | Verdict::AuthorOnly => {
                return "the author alone, who could have made these results up.".into();
            }
            Verdict::Repeated => "this machine, and the author for the data.".into(),
            _ if signers.is_vouched_for() => {
                "the owners whose keys you gave: most of them computed each result.".into()
            }
            Verdict::Agreed => format!(
                "that these owners are honest, and not the author under other names. The author \
                 and {} could fake a result together.",
                plural(signers.min_others.unwrap_or(1).max(1), "other owner")
            ),
            Verdict::Witnessed => "that fewer than a third of those who run this network lie. A \
                 majority computed each result, so the author could not just pick friends."
                .into(),
        };
        if verdict == Verdict::Agreed {
            whom.push_str(" The author can block the network's random audits.");
        }
        if verdict < Verdict::Repeated && !signers.is_network_unpinned {
            whom.push_str(" The network's hash must not come from the author.");
        }
        match self.rests_on_author(verdict) {
            true => {
                format!("the author until the doubts above are resolved. Then you trust {whom}")
            }
            false => whom,
        }
    }

    pub(in crate::verify) fn rests_on_author(&self, verdict: Verdict) -> bool {
        let Self { signers, computation, .. } = self;
        let has_doubtful_owners =
            self.may_be_invented() || (signers.doubt.is_some() && !signers.is_vouched_for());
        matches!(computation.known, None | Some((Runtime::Model, _)))
            || !self.inputs.disguised.is_empty()
            || computation.lacks_script
            || computation.has_given_state
            || (has_doubtful_owners && verdict != Verdict::Repeated)
    }

    fn may_be_invented(&self) -> bool {
        self.signers.is_network_unpinned && !self.signers.is_vouched_for()
    }
}

impl Wording<'_> {
    fn headline(&self) -> String {
        let Summary { verdict, signers, .. } = self.summary;
        let headline = match verdict {
            Verdict::Failed => return "FAILED: do not rely on these results".into(),
            Verdict::AuthorOnly if signers.tasks.len() > 1 => {
                format!("ONLY ITS AUTHOR computed {}", self.share(Verdict::AuthorOnly))
            }
            Verdict::AuthorOnly => "ONLY ITS AUTHOR computed this".into(),
            Verdict::Agreed => {
                format!("AGREED by {}, whom the author could choose", self.owners(&signers.owners))
            }
            Verdict::Witnessed => format!("WITNESSED by {}", self.owners(&signers.witnesses)),
            Verdict::Repeated => "REPEATED on this machine".into(),
        };
        let limits = self.list(self.summary.limits().map(String::from));
        if limits.is_empty() { headline } else { format!("{headline}, BUT {limits}") }
    }

    fn doubts(&self) -> Vec<String> {
        let Summary { computation, inputs, results, unsigned, caveats, .. } = self.summary;
        let mut doubts = self.doubts_about_owners();
        doubts.extend(self.doubts_about_code());
        let differing = inputs.differing.iter().map(|(path, cid)| match inputs.found.get(cid) {
            Some(signed) => {
                format!("{} (the job read {})", self.paths([path]), self.paths([signed]))
            }
            None => self.paths([path]),
        });
        let absent = computation.with_role(Role::Script).chain(computation.with_role(Role::Data));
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
        if !signers.colocated.is_empty() && *verdict < Verdict::Repeated {
            doubts.push(format!(
                "Machines of {} shared an address or subnet, so one person might control them.",
                self.owners(&signers.colocated)
            ));
        }
        if signers.has_unused_witnesses && *verdict < Verdict::Witnessed {
            doubts.push("witnesses.polity adds no confirmation. It may be another run's.".into());
        }
        if self.summary.may_be_invented() {
            let how = if IN_BROWSER { "enter it above" } else { "give it as --genesis HASH" };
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
        if *verdict == Verdict::Agreed && !signers.is_vouched_for() {
            let cause = signers.doubt.map(|doubt| match doubt {
                Doubt::OneOwner(owner) => {
                    format!("{} has controlled this network alone", self.owner(&owner))
                }
                Doubt::Recovered => "Some members restarted this network without the others".into(),
                Doubt::UnknownOwners => "The files do not show who runs this network".into(),
            });
            let how = if IN_BROWSER { "enter it above" } else { "add --owner KEY" };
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
        let Summary { computation, inputs, .. } = self.summary;
        let scripts = computation.with_role(Role::Script).count();
        let program = match (computation.known, scripts) {
            (None, 0) => Some(
                "Polity does not know this program, which could write any result. \
                 Ask the author for its source.",
            ),
            (None, _) => Some(
                "The author supplied an unknown interpreter, which could ignore the script, even \
                 in a rerun. Ask for a run with Polity's interpreter.",
            ),
            _ if computation.lacks_script => Some(
                "No script shows what ran: the interpreter took \
                 its code from arguments, variables, standard input or packed functions.",
            ),
            (Some((Runtime::Model, _)), _) => Some(
                "The author supplied the model, and could have changed it. Compare its files \
                 with a copy that you made from its source.",
            ),
            (_, 2..) => Some("The tasks did not all run the same script."),
            _ => None,
        };
        let mixed = "The tasks did not all have the same arguments, variables and seed.";
        let skipped = inputs.skipped_cells.iter().map(usize::to_string);
        let lists = [
            ("These files are not plain text, and may hide code", self.paths(&inputs.disguised)),
            ("These cells of the notebook did not run", self.list(skipped)),
            (
                "More code came with the job, and can change the results. Read it too",
                self.inputs(Role::Code),
            ),
            (
                "Several files claim these paths, so the script may not have read the one named below",
                self.names(computation.contested_paths.iter()),
            ),
            (
                "These variables change what the interpreter does",
                self.names(computation.settings()),
            ),
        ];
        let sentences = program.into_iter().chain(computation.is_mixed().then_some(mixed));
        let resumed = "Tasks began from a state that the author supplied, and that can replace any \
                       file. Compare it with the results of the job that computed it.";
        let sentences = sentences.chain(computation.has_given_state.then_some(resumed));
        sentences.map(String::from).chain(lists.into_iter().filter_map(introduced)).collect()
    }

    fn facts(&self) -> Vec<(&'static str, String)> {
        let Summary { signers, computation, inputs, .. } = self.summary;
        let authors = self.list(
            signers
                .authors
                .iter()
                .map(|author| format!("{} (key …{})", self.name_of(author), author.short())),
        );
        let mut tasks = plural(computation.tasks, "task");
        if computation.later_segments > 0 {
            let segments = plural(computation.tasks + computation.later_segments, "segment");
            tasks = format!("{tasks} in {segments}");
        }
        let program = match computation.known {
            Some((_, name)) => name.into(),
            None => self.list(computation.program.map(|cid| match inputs.found.get(&cid) {
                Some(path) => format!("unknown, found as {}", self.paths([path])),
                None => format!("unknown: {cid}"),
            })),
        };
        let mut script = self.inputs(Role::Script);
        if computation.with_role(Role::Script).any(|script| script.name.ends_with(".ipynb")) {
            script.push_str("; this covers the cells that ran, but no stored output");
        }
        let mut facts = vec![
            ("You trust", self.summary.trust(self.summary.verdict)),
            ("Author", format!("{authors} ran {tasks} on {}", date(signers.recorded))),
            ("Script", script),
            ("Program", program),
            ("Model", self.model()),
            ("Prompt", self.prompts()),
            ("Data", self.inputs(Role::Data)),
            ("Paths", self.list(computation.places.iter().map(|place| self.place(place)))),
            ("Arguments", self.arguments()),
            ("Variables", self.variables()),
            ("Seed", self.seeds()),
            ("Results", self.results()),
            ("Checks", self.checks()),
            ("Unproven", "Polity never checks for fake data, wrong code or omitted runs.".into()),
        ];
        if self.is_detailed {
            for (node, owner) in &signers.nodes {
                facts.push(("Owner", format!("{} {owner} with node {node}", self.owner(owner))));
            }
            facts.push((
                "Unproven",
                "that every witness did the work: results are public, so a lazy \
                 one could copy them"
                    .into(),
            ));
        }
        facts.retain(|(_, fact)| !fact.is_empty());
        facts
    }

    fn prompts(&self) -> String {
        let Summary { computation, inputs, .. } = self.summary;
        let prompts = inputs.texts.iter().filter(|(name, _)| name.starts_with("items/"));
        let mut prompts = self.names(prompts.map(|(_, prompt)| prompt));
        let items = computation.inputs.iter().filter(|input| input.name.starts_with("items/"));
        if let count @ 2.. = items.count()
            && !prompts.is_empty()
        {
            prompts = format!("{}, including {prompts}", plural(count, "prompt"));
        }
        prompts
    }

    fn arguments(&self) -> String {
        let computation = &self.summary.computation;
        let arguments = computation.arguments.iter().filter(|args| !args.is_empty());
        let arguments = arguments
            .map(|args| args.iter().map(|arg| self.quote(arg)).collect::<Vec<_>>().join(" "));
        let arguments = self.list(arguments);
        let Some(names) = computation.variables.get("{}") else { return arguments };
        let names = self.names(names.iter().map(|(_, name)| name));
        let lead = if self.summary.passes_only_task_names() {
            String::new()
        } else {
            arguments + ", where {} is "
        };
        format!("{lead}each task's name: {names}")
    }

    fn seeds(&self) -> String {
        self.list(self.summary.computation.seeds.iter().map(seed_text))
    }

    /// The inputs with a role, and whether the reader has them.
    fn inputs(&self, role: Role) -> String {
        let found = &self.summary.inputs.found;
        let mut inputs: Vec<_> = self.summary.computation.with_role(role).collect();
        inputs.sort_by_key(|input| input.name.contains(".polity"));
        let name = |input: &SignedInput| match found.get(&input.cid) {
            _ if self.state(input) == CHANGED => self.quote(&input.name),
            Some(path) if role == Role::Script || !path.ends_with(local_name(input)) => {
                format!("{} (found as {})", self.quote(&input.name), self.paths([path]))
            }
            _ => self.quote(&input.name),
        };
        let groups = [CHANGED, NOT_COMPARED, UNCHANGED].into_iter().filter_map(|state| {
            let group = inputs.iter().copied().filter(|input| self.state(input) == state);
            let names = self.list(group.map(name));
            (!names.is_empty()).then(|| format!("{names}: {state}"))
        });
        groups.collect::<Vec<_>>().join("; ")
    }

    fn state(&self, input: &SignedInput) -> &'static str {
        let local = &self.summary.inputs;
        let otherwise = if local.found.contains_key(&input.cid) { UNCHANGED } else { NOT_COMPARED };
        if local.edited.contains(input) { CHANGED } else { otherwise }
    }

    fn model(&self) -> String {
        let files = self.inputs(Role::Model);
        let Some(manifest) = self.json_of("model/model.json") else { return files };
        let fields = ["source", "revision", "precision"].map(|field| manifest[field].as_str());
        let fields: Vec<_> = fields.into_iter().flatten().map(|field| self.quote(field)).collect();
        format!("{}, by its own description. Its files are {files}", fields.join(", "))
    }

    fn place(&self, (name, path): &(String, Option<String>)) -> String {
        match path {
            Some(path) => format!("{} is listed as {}", self.quote(name), self.quote(path)),
            None => format!("{} is not listed", self.quote(name)),
        }
    }

    fn variables(&self) -> String {
        let mut all = Vec::new();
        for (name, values) in &self.summary.computation.variables {
            let values = self.names(values.iter().map(|(_, value)| value));
            all.extend((name != "{}").then(|| format!("{} = {values}", self.quote(name))));
        }
        if let Some(Value::Object(options)) = self.json_of("options.json") {
            // The signed program decides this, and not the model's own description.
            let known = self.summary.computation.known;
            let is_onnx = known.is_some_and(|(_, program)| program.starts_with("onnx,"));
            for (name, value) in options {
                if is_onnx && GENERATION_OPTIONS.contains(&name.as_str()) {
                    continue;
                }
                let value = value.as_str().map_or_else(|| value.to_string(), String::from);
                if !["", "null", "[]"].contains(&value.as_str()) {
                    all.push(format!("{} = {}", self.quote(&name), self.quote(&value)));
                }
            }
        }
        all.join("; ")
    }

    fn json_of(&self, input: &str) -> Option<Value> {
        serde_json::from_str(self.summary.inputs.texts.get(input)?).ok()
    }

    fn results(&self) -> String {
        let mut results: Vec<_> = self.summary.results.iter().flatten().collect();
        results.sort_by_key(|name| name.starts_with('.'));
        match results.len() {
            0 => String::new(),
            count => format!("{}, unchanged: {}", plural(count, "file"), self.names(results)),
        }
    }

    fn checks(&self) -> String {
        let Summary { verdict, signers, .. } = self.summary;
        let lists = [
            ("Some results were disputed by", self.owners(&signers.dissenters)),
            ("Caught lying, and overruled", self.owners(&signers.refuted)),
        ];
        let mut checks = Vec::new();
        if signers.tasks.contains_key(&Verdict::Repeated) {
            checks.push(format!(
                "{} gave the same result on this machine.",
                self.share(Verdict::Repeated)
            ));
        }
        if let Some(percent @ 1..) = self.summary.sample.map(|sample| sample.miss_percent()) {
            let unit = self.unit();
            checks.push(format!("Such a sample misses one false {unit} {percent}% of the time."));
        }
        checks.extend(lists.into_iter().filter_map(introduced));
        if *verdict == Verdict::Witnessed {
            checks.push(format!("The majority is that of the network on {}.", date(signers.as_of)));
        } else if *verdict < Verdict::Witnessed && !signers.missing.is_subset(&signers.authors) {
            let missing = self.owners(&signers.missing);
            checks.push(format!("The author can ask {missing} with 'polity witness'."));
        }
        checks.join(" ")
    }

    /// `3 of 9 tasks`.
    fn share(&self, verdict: Verdict) -> String {
        let tasks = &self.summary.signers.tasks;
        let some = text::format_number(tasks.get(&verdict).map_or(0, |count| *count as u64));
        format!("{some} of {}", plural(tasks.values().sum(), self.unit()))
    }

    fn unit(&self) -> &'static str {
        if self.summary.computation.later_segments > 0 { "segment" } else { "task" }
    }

    fn owners(&self, owners: &BTreeSet<PublicKey>) -> String {
        let mut names: Vec<_> = owners.iter().map(|owner| self.owner(owner)).collect();
        names.sort();
        self.list(names)
    }

    fn owner(&self, owner: &PublicKey) -> String {
        let is_author = self.summary.signers.authors.contains(owner);
        self.name_of(owner) + if is_author { " (the author)" } else { "" }
    }

    fn name_of(&self, owner: &PublicKey) -> String {
        self.summary.signers.names.get(owner).map_or_else(|| owner.short(), |name| self.quote(name))
    }

    fn paths<'p>(&self, paths: impl IntoIterator<Item = &'p PathBuf>) -> String {
        self.list(paths.into_iter().map(|path| self.quote(&path.to_string_lossy())))
    }

    fn names<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> String {
        self.list(names.into_iter().map(|name| self.quote(name)))
    }

    fn quote(&self, chosen: &str) -> String {
        let whole = quoted(chosen);
        if self.is_detailed || whole.chars().count() <= MAX_CHARS {
            return whole;
        }
        // Escapes make a text longer, and a cut through one could leave a bare quote.
        let kept = MAX_CHARS * chosen.chars().count() / whole.chars().count();
        quoted(&text::truncate_middle(chosen, kept))
    }

    fn list(&self, items: impl IntoIterator<Item = String>) -> String {
        listed(items, self.is_detailed)
    }
}

/// `a, b and c`.
pub(in crate::verify) fn listed(
    items: impl IntoIterator<Item = String>,
    is_detailed: bool,
) -> String {
    text::join_with_and(abridged(items, is_detailed))
}

/// The items, or the first few and the number of the others.
pub(in crate::verify) fn abridged(
    items: impl IntoIterator<Item = String>,
    is_detailed: bool,
) -> Vec<String> {
    let items: Vec<_> = items.into_iter().collect();
    if is_detailed || items.len() <= MAX_ITEMS {
        items
    } else {
        text::abridge(items, MAX_ITEMS - 2)
    }
}

/// A sentence, unless the list is empty.
fn introduced((introduction, list): (&str, String)) -> Option<String> {
    (!list.is_empty()).then(|| format!("{introduction}: {list}."))
}

/// Models default to the empty text.
fn is_default_seed(seed: &Digest) -> bool {
    [None, Some("")].into_iter().any(|text| api::defaults::seed(text) == *seed)
}

fn seed_text(seed: &Digest) -> String {
    let is_from = |text: &str| api::defaults::seed(Some(text)) == *seed;
    if is_default_seed(seed) {
        return "the default".into();
    }
    match (0..=MAX_GUESSED_SEED).find(|number| is_from(&number.to_string())) {
        Some(number) => format!("{number}, chosen by the author"),
        None => format!("chosen by the author (hash …{})", text::short_id(seed)),
    }
}

fn date(time: Time) -> String {
    text::format_time(time).replace('T', " ").replace('Z', " UTC")
}
