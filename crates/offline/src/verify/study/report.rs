//! Puts a study into words, for a reviewer who knows nothing of Polity.

use super::{
    FileKind, FileState, FinalFiles, Step, StepInput, StepKind, Study, other_files::NOT_HERE,
};
use crate::{
    exit::Exit,
    lazy_json::LazyJson,
    text::{self, plural},
    verify::{
        Overview, Summary, Verdict,
        confirmations::Coverage,
        files::LINE_ENDS,
        summary::{OTHER_PAGE, proven},
        words::{MAX_CHARS, abridged, introduced, listed, quoted},
    },
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

/// The limits of a short report.
const MAX_RESULTS: usize = 5;
const MAX_STEPS: usize = 8;
const MAX_PROBLEMS: usize = 12;
const UNPINNED: &str = "anybody may have founded this network";
const UNPROVEN: &str = "\
    The raw data is the author's word, and other runs may exist that are not shown here. Polity \
    does not check that the scripts are right.";
const UNSIGNED: &str = " The README, verify.html and the metadata files are unsigned.";
const CONVERTED: &str = "\
    Some files differ only in their line ends (CRLF), which Git or a transfer may have converted. \
    Ask for the zipped original.";

pub(super) type Fact = (&'static str, String);

pub(super) struct StudyWording<'a> {
    pub(super) study: &'a Study,
    pub(super) is_detailed: bool,
}

impl Study {
    pub fn overview(&self, is_detailed: bool) -> Overview {
        let wording = StudyWording { study: self, is_detailed };
        let (mut doubts, facts) = match self.verdict {
            Verdict::Failed => (wording.failures(), Vec::new()),
            _ => (wording.doubts(), wording.facts()),
        };
        if !is_detailed && doubts.len() > MAX_PROBLEMS {
            let more = plural(doubts.split_off(MAX_PROBLEMS - 1).len(), "more line");
            doubts.push(format!("The whole report has {more} like these. Read them too."));
        }
        let advice = self.recording_advice().filter(|_| self.verdict == Verdict::Failed);
        doubts.extend(advice.map(|advice| format!("To repeat the stale steps, {advice}.")));
        // The lists are short already, so the layout must cut nothing.
        Overview {
            verdict: self.verdict,
            headline: wording.headline(),
            doubts,
            facts,
            is_detailed: true,
        }
    }

    /// The detailed text also has the report of each step.
    pub fn text(&self, is_detailed: bool) -> String {
        let mut text = self.overview(is_detailed).text();
        for label in ["Result  ", "Step  ", "Author  "] {
            text = text.replacen(&format!("\n{label}"), &format!("\n\n{label}"), 1);
        }
        if !is_detailed {
            return text + "For the whole report, add --details.\n";
        }
        for step in self.ordered_steps() {
            text += &format!("\n== {} ==\n{}", self.name(&step.dir), step.overview(true).text());
            text += &step.description().text();
        }
        text
    }

    pub fn json(&self) -> Value {
        self.lazy_json().into_value()
    }

    /// As [`Self::json`], for writing.
    pub fn lazy_json(&self) -> LazyJson<'_> {
        let steps = self.steps.iter().map(|step| {
            let mut value = json!(step);
            value["summary"] = json!(step.overview(true));
            value["confirmed_by"] = json!(step.confirmed_by());
            value["labs"] = step.check.summary.as_ref().map(Summary::labs_json).unwrap_or_default();
            step.description().add_to(value.into())
        });
        let copies = self.copies.iter().map(|(path, file)| (path.to_string_lossy(), file));
        let unrelated = self.unrelated.iter().chain(&self.unused_inputs);
        let value = json!({
            "kind": "study",
            "holds": self.verdict != Verdict::Failed,
            "verdict": self.verdict,
            "exit": self.exit.code(),
            "network": self.network,
            "root": self.root.to_string_lossy(),
            "summary": self.overview(true),
            "order": self.order,
            "files": self.files,
            "finals": self.finals,
            "copies": copies.collect::<Vec<_>>(),
            "unrelated": unrelated.map(|path| path.to_string_lossy()).collect::<Vec<_>>(),
            "sample": self.sample,
            "submitted": self.submitted,
            "confirmations": self.confirmations.json(&coverage_of(&self.steps)),
        });
        LazyJson::with_list(value, "steps", steps)
    }

    pub(super) fn ordered_steps(&self) -> impl Iterator<Item = &Step> {
        self.order.iter().map(|at| &self.steps[*at])
    }
}

impl Step {
    pub fn overview(&self, is_detailed: bool) -> Overview {
        let verdict = self.verdict;
        let mut overview = match &self.check.summary {
            Some(summary) if verdict != Verdict::Failed => summary.overview(is_detailed),
            _ => Overview {
                verdict,
                headline: vouched(verdict, &[self], is_detailed),
                doubts: abridged(self.failures.iter().cloned(), is_detailed),
                facts: Vec::new(),
                is_detailed,
            },
        };
        if verdict != Verdict::Failed {
            overview.doubts.extend(self.check.doubts.iter().cloned());
            overview.doubts.extend(sentences(joined(&self.check.listed_doubts, is_detailed)));
            overview.facts.extend(self.own_facts(is_detailed));
        }
        overview
    }

    /// The signers who confirmed all its tasks.
    pub fn confirmed_by(&self) -> Vec<&String> {
        let summary = self.check.summary.iter().filter(|_| self.verdict != Verdict::Failed);
        summary.flat_map(|summary| summary.coverage().signers_of_all_tasks()).collect()
    }

    fn own_facts(&self, is_detailed: bool) -> impl Iterator<Item = Fact> {
        self.check.facts.iter().cloned().chain(joined(&self.check.listed_facts, is_detailed))
    }
}

impl StudyWording<'_> {
    fn headline(&self) -> String {
        let study = self.study;
        if study.verdict == Verdict::Failed {
            return "FAILED: do not rely on these results".into();
        }
        let mut headline = self.verdict_with_owners();
        headline += match study.verdict {
            Verdict::AuthorOnly
                if study.steps.iter().all(|step| step.verdict == Verdict::AuthorOnly) =>
            {
                " computed this"
            }
            Verdict::AuthorOnly => " vouches for some of these steps",
            Verdict::Agreed => ", whom the author could choose",
            _ => "",
        };
        let mut limits = &study.file_doubts.limits() | &study.changes.limits;
        limits.extend(study.has_other_submissions().then_some("submitted files are not results"));
        let native = study.withheld_of_linux_steps();
        for step in &study.steps {
            match &step.check.summary {
                Some(summary) => limits.extend(summary.limits()),
                None if study.exit == Exit::Unpinned || study.review.has_genesis_file => {
                    limits.insert(UNPINNED);
                }
                None => {}
            }
            let is_withheld_code = |input: &StepInput| {
                input.kind.is_code()
                    && study.is_withheld(input)
                    && !native.contains(&input.origin())
            };
            if step.inputs.iter().any(is_withheld_code) {
                limits.insert("code is withheld");
            }
        }
        if !study.lookalikes.is_empty() {
            limits.insert("files differ from what ran");
        }
        if study
            .files_with_ids()
            .any(|(at, it)| it.state != FileState::Intact && !native.contains(&at))
        {
            limits.insert(NOT_HERE);
        }
        match self.list(limits.into_iter().map(String::from)) {
            limits if limits.is_empty() => headline,
            limits => format!("{headline}, BUT {limits}"),
        }
    }

    fn verdict_with_owners(&self) -> String {
        let study = self.study;
        let traced: BTreeSet<_> =
            study.finals.iter().flat_map(|group| &group.trace.steps).collect();
        let steps: Vec<_> = match traced.is_empty() && study.verdict == Verdict::Confirmed {
            true => study.steps.iter().collect(),
            false => traced.iter().map(|at| &study.steps[**at]).collect(),
        };
        vouched(study.verdict, &steps, self.is_detailed)
    }

    fn failures(&self) -> Vec<String> {
        let study = self.study;
        let own = study.ordered_steps().flat_map(|step| {
            let bare = step.failures.iter().map(|line| line.trim_end_matches(LINE_ENDS).trim_end());
            let mut failures: Vec<_> =
                bare.filter(|line| !line.ends_with(':')).map(String::from).collect();
            // The last line may give the cause of all others.
            if !self.is_detailed && failures.len() > 4 {
                let more = plural(failures.drain(2..failures.len() - 1).count(), "more failure");
                failures.insert(2, format!("{}: {more}", study.name(&step.dir)));
            }
            failures
        });
        let mut failures: Vec<_> = own.chain(study.failures.iter().cloned()).collect();
        if study.steps.iter().flat_map(|step| &step.failures).any(|line| line.ends_with(LINE_ENDS))
        {
            failures.insert(0, CONVERTED.into());
        }
        let stale = study.ordered_steps().filter(|step| step.is_stale && step.failures.is_empty());
        let affected = study.finals.iter().filter(|group| group.trace.verdict == Verdict::Failed);
        failures.extend(sentences([
            ("These later steps are stale too", self.paths(stale.map(|step| &step.dir))),
            ("This affects", self.files(affected.flat_map(|group| &group.files))),
        ]));
        failures
    }

    fn doubts(&self) -> Vec<String> {
        let study = self.study;
        let mut doubts = study.confirmations.doubts(&coverage_of(&study.steps), &study.changes);
        doubts.extend(self.doubts_about_files());
        // A doubt about many steps appears once.
        let mut shared = BTreeMap::<String, Vec<&PathBuf>>::new();
        for step in study.ordered_steps() {
            for doubt in step.overview(self.is_detailed).doubts {
                shared.entry(doubt).or_default().push(&step.dir);
            }
        }
        for (doubt, dirs) in shared {
            match dirs.len() == study.steps.len() {
                true => doubts.insert(0, doubt),
                false => doubts.push(format!(
                    "{}: {}",
                    self.paths(dirs),
                    doubt.trim_start_matches("Note: ")
                )),
            }
        }
        self.doubts_about_paper().chain(doubts).collect()
    }

    fn facts(&self) -> Vec<Fact> {
        let study = self.study;
        let shown = |limit| if self.is_detailed { usize::MAX } else { limit };
        let mut facts = vec![("You trust", self.trust())];
        facts.extend(study.confirmations.facts(&coverage_of(&study.steps), &study.changes));
        facts.extend(self.facts_about_paper());
        if study.verdict >= Verdict::Confirmed
            && study.steps.iter().any(|it| it.environment().is_some())
        {
            facts.push(("Checked", proven(&coverage_of(&study.steps)).into()));
        }
        facts.extend(
            study.finals.iter().take(shown(MAX_RESULTS)).flat_map(|group| self.result(group)),
        );
        if let more @ 1.. = study
            .finals
            .iter()
            .skip(shown(MAX_RESULTS))
            .map(|group| group.files.len())
            .sum::<usize>()
        {
            facts.push(("", format!("and {}, with no weaker verdict", plural(more, "more file"))));
        }
        let shared = self.shared_settings();
        let authors: BTreeSet<_> = study.steps.iter().flat_map(authors_of).collect();
        facts.extend(
            study
                .ordered_steps()
                .take(shown(MAX_STEPS))
                .flat_map(|step| self.step(step, &shared, authors.len() > 1)),
        );
        if let more @ 1.. = study.steps.len().saturating_sub(shown(MAX_STEPS)) {
            let mut others =
                study.ordered_steps().skip(MAX_STEPS).flat_map(|step| &step.check.summary);
            let remark = match others.any(Summary::has_outvoted_labs) {
                true => ", where a lab got a different result",
                false => "",
            };
            facts.push(("", format!("and {}{remark}", plural(more, "more step"))));
        }
        let programs: BTreeSet<_> =
            study.steps.iter().filter_map(|step| step.program_name).collect();
        let copies = study
            .copies
            .iter()
            .map(|(path, file)| format!("{} is {}", study.name(path), self.files([file])));
        facts.extend([
            ("Author", self.list(authors)),
            ("Program", programs.into_iter().collect::<Vec<_>>().join("; ")),
        ]);
        facts.extend(shared);
        let others = self.paths(study.unused_inputs.iter().chain(study.unrelated_files().1));
        facts.extend([
            ("Rerun", self.rerun()),
            ("Page", self.page().into()),
            ("Copies", self.list(copies)),
            ("Other", sentences([("No step made or read", others)]).collect()),
            (
                "Unproven",
                UNPROVEN.to_owned() + if study.claims.is_published { UNSIGNED } else { "" },
            ),
        ]);
        facts.retain(|(_, fact)| !fact.is_empty());
        facts
    }

    fn page(&self) -> &'static str {
        let Study { review, root, steps, claims, .. } = self.study;
        let published = claims.own_files.iter().filter_map(|path| path.parent());
        let dirs: BTreeSet<_> = published
            .chain([root.as_path()])
            .chain(steps.iter().map(|step| step.dir.as_path()))
            .collect();
        match dirs.into_iter().filter_map(|dir| review.has_own_page(dir)).min() {
            Some(true) => "verify.html equals this command's own page.",
            Some(false) => OTHER_PAGE,
            None => "",
        }
    }

    fn trust(&self) -> String {
        let Study { steps, verdict, .. } = self.study;
        let summaries = steps.iter().filter_map(|step| step.check.summary.as_ref());
        let has_witnesses = summaries.clone().any(Summary::has_witnessed_tasks);
        match summaries.min_by_key(|summary| summary.strength(*verdict)) {
            Some(weakest) => weakest.trust(*verdict, has_witnesses, &coverage_of(steps)),
            None => "the owners of the data, and those who added it up.".into(),
        }
    }

    fn result(&self, FinalFiles { files, trace }: &FinalFiles) -> [Fact; 3] {
        let study = self.study;
        let mut scripts = Vec::new();
        let mut data: Vec<String> = trace.data.iter().map(|file| self.files([file])).collect();
        // Jobs of earlier versions also read receipts, which must not crowd out the data.
        data.sort_by_key(|name| name.contains(".polity"));
        let mut unnamed = trace.scripts.clone();
        for step in trace.steps.iter().map(|at| &study.steps[*at]) {
            let mut own = Vec::from_iter(&step.inputs);
            own.sort_by_key(|input| input.kind != FileKind::Script);
            own.retain(|input| unnamed.remove(&input.file));
            let title = (step.kind != StepKind::Job).then(|| step.title.clone());
            let names = self.list(own.iter().map(|input| self.files([&input.file])).chain(title));
            // Only the command says which of these files ran.
            let is_in_title = |input: &&StepInput| step.title.contains(&input.path);
            match step.recording() {
                Some(_) if own.iter().all(is_in_title) => scripts.push(study.name(&step.dir)),
                Some(_) => scripts.push(format!("{} ({names})", study.name(&step.dir))),
                None => scripts.extend((!names.is_empty()).then_some(names)),
            }
            if matches!(step.kind, StepKind::Question | StepKind::Command) {
                data.insert(0, format!("what others reported for {}", study.name(&step.dir)));
            }
        }
        let data = if data.is_empty() { "no data files".into() } else { self.list(data) };
        [
            ("Result", format!("{}: {}", self.files(files), trace.verdict.label())),
            ("  made by", abridged(scripts, self.is_detailed).join(", then ")),
            ("  from", data),
        ]
    }

    /// The recorded steps of a project usually have one environment, which then appears once.
    fn shared_settings(&self) -> Vec<Fact> {
        let steps = &self.study.steps;
        if steps.iter().any(|step| step.recording().is_none()) {
            return Vec::new();
        }
        let summaries = steps.iter().flat_map(|step| &step.check.summary);
        let mut all = summaries.map(|summary| summary.settings(self.is_detailed));
        let mut shared = all.next().unwrap_or_default();
        shared.retain(|(label, _)| ["Packages", "Clock", "Labs", "Notes"].contains(label));
        all.for_each(|settings| shared.retain(|fact| settings.contains(fact)));
        shared
    }

    fn step(&self, step: &Step, shared: &[Fact], names_author: bool) -> Vec<Fact> {
        let study = self.study;
        let is_main = |kind| matches!(kind, FileKind::Script | FileKind::Program);
        let what = match step.inputs.iter().find(|input| is_main(input.kind)) {
            _ if step.recording().is_some() => String::new(),
            Some(script) => {
                format!("{} of {}, ", plural(step.tasks.len(), "task"), self.files([&script.file]))
            }
            None => format!("{}, ", step.title),
        };
        let mut verdict = vouched(step.verdict, &[step], self.is_detailed);
        if step.check.summary.is_some() && verdict == self.verdict_with_owners() {
            verdict = step.verdict.label().into();
        }
        let raw = step
            .inputs
            .iter()
            .map(|input| &input.file)
            .filter(|file| study.files[**file].kind == FileKind::Data);
        let links = step
            .links
            .iter()
            .map(|link| format!("{}: {}", study.name(&study.steps[link.from].dir), link.text));
        let mut facts = vec![
            ("Step", format!("{}: {what}{verdict}", study.name(&step.dir))),
            ("  by", self.list(authors_of(step).filter(|_| names_author))),
            ("  reads", self.files(raw)),
        ];
        facts.extend(abridged(links, self.is_detailed).into_iter().map(|link| ("  takes", link)));
        let settings =
            step.check.summary.iter().flat_map(|summary| summary.settings(self.is_detailed));
        let settings = settings.filter(|fact| !shared.contains(fact));
        let is_in_name = step.recording().is_some() && step.title.chars().count() <= MAX_CHARS;
        if step.recording().is_some() {
            facts.push(("  writes", self.files(&Vec::from_iter(step.check.files.clone()))));
        }
        for (label, fact) in settings.chain(step.own_facts(self.is_detailed)) {
            facts.push(match label {
                "Command" | "Directory" | "Stdout" if is_in_name => continue,
                "Stdin" => ("  stdin", fact),
                "Maps" => ("  maps", fact),
                "Unopened" => ("  sees", format!("only the names and sizes of {fact}")),
                "Dirs" => ("  sees", format!("the directories {fact}")),
                "Archives" => ("  archive", fact),
                "Rereads" => ("  rereads", fact),
                "Supplied" => {
                    ("  given", format!("by the author, in a directory of its results: {fact}"))
                }
                "Replaces" => ("  changes", format!("{fact} in place")),
                "Variables" => ("  with", fact),
                "Command" => ("  runs", fact),
                "Clock" => ("  clock", fact),
                "Logs" => ("  logs", fact),
                "Lenders" => ("  lenders", fact),
                "Labs" => ("  labs", fact),
                "Table" => ("  table", fact),
                "Order" => ("  order", fact),
                "Task" => ("  task", fact),
                "Sees" => ("  sees", fact),
                "Notes" => ("  notes", fact),
                _ => ("  with", format!("{}: {fact}", label.to_lowercase())),
            });
        }
        facts
    }

    fn rerun(&self) -> String {
        let Some(sample) = self.study.sample else { return String::new() };
        let mut tables =
            self.study.steps.iter().filter_map(Step::checked).flat_map(|checked| checked.tables());
        let unit = if tables.any(|table| table.has_checkpoints()) { "segment" } else { "task" };
        let repeated = text::format_number(sample.repeated as u64);
        let mut words = format!(
            "{repeated} of {} gave the same result on this machine.",
            plural(sample.of, unit)
        );
        if let (percent @ 1.., false) = (sample.miss_percent(), self.study.has_diverged()) {
            words += &format!(" Such a sample misses one false {unit} {percent}% of the time.");
        }
        words
    }

    pub(super) fn files<'f>(&self, files: impl IntoIterator<Item = &'f usize>) -> String {
        self.paths(files.into_iter().map(|file| &self.study.files[*file].path))
    }

    pub(super) fn paths<'p>(&self, paths: impl IntoIterator<Item = &'p PathBuf>) -> String {
        self.list(paths.into_iter().map(|path| self.study.name(path)))
    }

    pub(super) fn list(&self, items: impl IntoIterator<Item = String>) -> String {
        listed(items, self.is_detailed)
    }
}

fn authors_of(step: &Step) -> impl Iterator<Item = String> {
    let authors = step.signers.iter().filter(|signer| signer.is_author);
    authors.map(|author| format!("{} (key …{})", quoted(&author.name), author.key.short()))
}

pub(super) fn coverage_of<'s>(steps: impl IntoIterator<Item = &'s Step>) -> Coverage {
    Coverage::sum(steps.into_iter().flat_map(|step| &step.check.summary).map(Summary::coverage))
}

fn joined(lists: &[(&'static str, Vec<String>)], is_detailed: bool) -> impl Iterator<Item = Fact> {
    let lists = lists.iter().filter(|(_, items)| !items.is_empty());
    lists.map(move |(label, items)| (*label, listed(items.iter().cloned(), is_detailed)))
}

/// A sentence for each list that is not empty.
pub(super) fn sentences(lists: impl IntoIterator<Item = Fact>) -> impl Iterator<Item = String> {
    lists.into_iter().filter_map(introduced)
}

/// A verdict with the owners behind it.
fn vouched(verdict: Verdict, steps: &[&Step], is_detailed: bool) -> String {
    if verdict == Verdict::Confirmed {
        return coverage_of(steps.iter().copied()).headline(is_detailed);
    }
    let mut owners = BTreeMap::<_, bool>::new();
    for signer in steps.iter().flat_map(|step| &step.signers) {
        if (verdict == Verdict::Agreed && signer.has_computed)
            || (verdict == Verdict::Witnessed && signer.is_witness)
        {
            *owners.entry((&signer.name, signer.key)).or_default() |= signer.is_author;
        }
    }
    let names = owners
        .into_iter()
        .map(|((name, _), is_author)| quoted(name) + if is_author { " (the author)" } else { "" });
    match listed(names, is_detailed) {
        names if names.is_empty() => verdict.label().into(),
        names => format!("{} by {names}", verdict.label()),
    }
}
