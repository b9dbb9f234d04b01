//! The README of a publication, for a reviewer who has never heard of Polity.

use super::{
    PlannedConfirmation,
    description::{Description, VERSION, task_counts},
    plan::{interpreter_of, program_path},
};
use crate::{
    job::interpreter::published_name,
    model::program::ModelProgram,
    text::{abridge, escape, join_with_and, plural},
    verify::{
        Verdict,
        study::{Signer, Step, StepKind},
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The verifier's report has the complete lists.
const MAX_LISTED: usize = 20;

const INTRODUCTION: &str = "\
The folder `study` has the data, scripts and results of this study; the paths below start there. \
Each step has a receipt, in which the machines that ran it have signed what it read and wrote. \
Nobody has signed this README, so check the receipts before you rely on it.";
const OTHER_FILES: &str = "\
`genesis.polity` is the network's founding document, and `publication.json` lists the steps. For \
archives, `ro-crate-metadata.json` describes the folder as a Process Run Crate, and `tro.jsonld` \
is an unsigned TRACE declaration.";

pub(super) fn text(description: &Description<'_>) -> String {
    let options = description.options;
    let mut blocks = vec![format!("# {}", prose(&options.title))];
    let authors: Vec<_> = options.authors.iter().map(|name| prose(name)).collect();
    blocks.extend((!authors.is_empty()).then(|| format!("By {}.", authors.join("; "))));
    blocks.extend(options.licence.iter().map(|licence| format!("Licence: {}", prose(licence))));
    blocks.push(INTRODUCTION.into());
    for (heading, body) in [
        ("Results", results(description)),
        ("Steps", bullets(description.steps().map(|(_, step)| step_line(description, step)))),
        ("Withheld files", withheld(description)),
        ("Confirmations", confirmations(description)),
        ("Check it", checking(description)),
        ("Run it again", rerunning(description)),
        ("For the paper's methods", methods(description)),
        ("Other files", OTHER_FILES.into()),
    ] {
        blocks.extend((!body.is_empty()).then(|| format!("## {heading}\n{}", body.trim_end())));
    }
    blocks.join("\n\n") + "\n"
}

fn results(description: &Description<'_>) -> String {
    let study = description.study;
    let names = |paths: BTreeSet<&String>| listed(paths.into_iter().map(|path| code(path)));
    let groups = bullets(study.finals.iter().map(|group| {
        let steps = group.trace.steps.iter().map(|at| step_name(description, &study.steps[*at]));
        format!(
            "{}: {}\n  - Raw data: {}\n  - Code: {}\n  - Steps, in order: {}",
            names(description.paths(&group.files)),
            group.trace.verdict.label(),
            names(description.paths(&group.trace.data)),
            names(description.paths(&group.trace.scripts)),
            listed(steps),
        )
    }));
    let meaning = match study.verdict {
        Verdict::Witnessed => {
            "the owners of most of the machines that keep the network's ledger (its validators) \
             got these results"
        }
        Verdict::Confirmed => {
            "the owners of most of the machines that keep the network's ledger (its validators) \
             got these results at least once"
        }
        Verdict::Agreed if has_only_questions(description) => {
            "these results follow from totals that other owners signed, whom the author could choose"
        }
        Verdict::Agreed => {
            "other owners computed the same results, but the author could choose them"
        }
        _ if description.plan.is_confirmed() => {
            "the receipts alone rest on the author's word; see the confirmations below"
        }
        _ => "nobody else vouches for at least one step, so run it again yourself",
    };
    let doubts =
        bullets(study.overview(false).doubts.iter().map(|doubt| format!("BUT: {}", prose(doubt))));
    format!(
        "{groups}\n\n{} means that {meaning}. The raw data is the author's word, other runs may \
         exist, and no receipt shows that a script is right.\n\n{doubts}",
        study.verdict.label()
    )
}

fn step_name(description: &Description<'_>, step: &Step) -> String {
    code(&step.recording().map_or_else(|| description.name(&step.dir), |_| step.title.clone()))
}

fn step_line(description: &Description<'_>, step: &Step) -> String {
    let name = |step: &Step| step_name(description, step);
    let computed = owners(step.signers.iter().filter(|signer| signer.has_computed));
    let mut line = match step.recording() {
        Some(_) => {
            format!("{}, with its receipt in {}.", name(step), code(&description.name(&step.dir)))
        }
        None => format!("{}: {}, {}.", name(step), prose(&step.title), task_counts(step)),
    };
    if step.kind != StepKind::Command {
        line += &format!(" Computed by {computed}.");
    }
    let links = step.links.iter().map(|link| {
        format!("{} ({})", name(&description.study.steps[link.from]), prose(&link.text))
    });
    if !step.links.is_empty() {
        line += &format!(" It reads {}.", listed(links));
    }
    line
}

fn withheld(description: &Description<'_>) -> String {
    let files = bullets(description.plan.files.iter().filter_map(|(path, file)| {
        let reason = file.withheld?;
        Some(format!("{} ({reason}): CID `{}`", code(path), file.cid?))
    }));
    if files.is_empty() {
        return files;
    }
    format!(
        "{files}\n\n`publication.json` has their sizes and hashes. If the author gives you \
         these files, put them at these paths, and the check covers them too. A step cannot run \
         again without its inputs."
    )
}

fn confirmations(description: &Description<'_>) -> String {
    let all = &description.plan.confirmations;
    let Some(first) = all.first() else { return String::new() };
    let lines = bullets(all.iter().map(|confirmation| {
        let PlannedConfirmation { path, fingerprint, confirmed, not_repeated, unconfirmed } =
            confirmation;
        let mut lines = format!("{}, signed with the key `{fingerprint}`.", code(path));
        for (label, steps) in [
            ("Confirmed steps", confirmed),
            ("Steps that it does not confirm", unconfirmed),
            ("Of those, steps that did not repeat", not_repeated),
        ] {
            if !steps.is_empty() {
                lines += &format!("\n  - {label}: {}", listed(steps.iter().map(|step| code(step))));
            }
        }
        lines
    }));
    let labs = match description.study.steps.iter().any(|step| step.labs_network().is_some()) {
        true => "To count the labs too, add `--genesis HASH --trust-labs`.\n\n",
        false => "",
    };
    format!(
        "These files say what somebody found by running steps again.\n\n{lines}\n\n\
         Anybody can make a key, so get each signer's public SSH key from that person or their \
         institution, and not from the author. Paste it into `verify.html`, or run this here. The \
         steps that it confirms are then CONFIRMED, and you do not need the network's hash:\n\n    \
         polity verify . --signers PATH/TO/THEIR/KEY.pub\n\n{labs}\
         OpenSSH alone can check a signature and show its key:\n\n    \
         ssh-keygen -Y check-novalidate -n polity -s study/{0}.sig < study/{0}",
        first.path
    )
}

/// The verdict of a native step rests on the network only if it names lenders or labs.
fn needs_network(description: &Description<'_>) -> bool {
    description
        .study
        .steps
        .iter()
        .any(|step| !step.is_native() || step.is_lent() || step.labs_network().is_some())
}

fn checking(description: &Description<'_>) -> String {
    let network = description.plan.genesis.network();
    let others = other_owners(description);
    let ask = match others.is_empty() {
        true => "Only the author's machines took part, so nobody else can confirm it".into(),
        false => format!(
            "Ask somebody other than the author, at an address that you look up yourself: {}. \
             Their `polity status` shows it. This matters because anybody can found a network \
             and invent its members",
            owners(others)
        ),
    };
    let steps = match needs_network(description) {
        true => format!(
            "2. Get the network's hash. The author says that it is `{network}`. {ask}. \
             Also ask for the network's current epoch, which you can give with `--epoch`.\n\
             3. Open `verify.html` in a browser, drop this folder or its zip file on it, and enter \
             the hash. Or run this here; neither needs a network connection:\n\n       polity \
             verify . --genesis HASH"
        ),
        false => {
            "2. Open `verify.html` in a browser, and drop this folder or its zip file on it. Or \
                  run this here; neither needs a network connection:\n\n       polity verify ."
                .into()
        }
    };
    let packages = match description.plan.has_linux_steps() {
        true => {
            "\n\nIf you are online, `--check-packages` also checks the packages against your own \
             channels."
        }
        false => "",
    };
    format!(
        "1. Get a verifier that did not come from the author, because a changed one can say \
         anything. Build Polity {VERSION} or later from its source, or ask anybody who has \
         such a version for their `verify.html`, which is the same for all studies.\n{steps}{packages}\n\n\
         Pass the folder on as a zip file. A copy without the hidden `.polity` folders, or with \
         converted line ends, fails the check."
    )
}

fn rerunning(description: &Description<'_>) -> String {
    let is_image = |step: &Step| step.is_native() && step.environment().is_none();
    if has_only_questions(description) || description.study.steps.iter().all(is_image) {
        return String::new();
    }
    let programs: BTreeMap<_, _> = description
        .steps()
        .filter_map(|(_, step)| Some((interpreter_of(step)?, step.program_name)))
        .collect();
    let programs = bullets(programs.into_iter().map(|(cid, name)| {
        let path = program_path(cid);
        let source = if description.plan.included().any(|(other, _)| *other == path) {
            format!("It is included as `{path}`")
        } else if let Some(name) = published_name(cid) {
            format!("Get it with `polity install {name}`")
        } else if let Some(program) = ModelProgram::with_cid(cid) {
            format!("Get it with `{}`", program.install_command())
        } else {
            format!("Ask the author for the file with the CID `{cid}`")
        };
        format!("You need {}. {source}.", name.unwrap_or("the author's own interpreter"))
    }));
    let (option, linux) = match description.plan.locks.is_empty() {
        true => ("--genesis HASH --rerun", String::new()),
        false => ("--rerun --allow-linux", linux_steps(description)),
    };
    let details = (linux + &programs).trim_end().to_owned();
    format!(
        "This repeats the jobs on your machine, so that you need not trust those who ran them. \
         Add `--sample 10` to repeat only ten random tasks.\n\n    polity verify . \
         {option}\n\n{details}\n\n\
         To vouch for the results to other readers, add `--write-confirmation ../rerun.json`. The \
         command then says how to sign that file with your SSH key."
    )
}

fn linux_steps(description: &Description<'_>) -> String {
    let steps = description.steps().filter(|(_, step)| step.environment().is_some());
    let steps = listed(steps.map(|(_, step)| step_name(description, step)));
    let source = description.plan.source_of_packages();
    format!(
        "`--allow-linux` runs the author's native code for {steps}, and needs Linux on x86-64. Only \
         your kernel confines that code, so use a machine without secrets. Each such step lists \
         its packages in its `environment.lock`. {source}.\n\n"
    )
}

fn has_only_questions(description: &Description<'_>) -> bool {
    description.study.steps.iter().all(|step| step.kind == StepKind::Question)
}

fn methods(description: &Description<'_>) -> String {
    let Description { study, plan, .. } = description;
    let steps = plural(study.steps.len(), "step");
    let tasks = plural(study.steps.iter().map(|step| step.tasks.len()).sum(), "task");
    let network = plan.genesis.network();
    let place = match study.steps.iter().all(|step| step.network == Some(network)) {
        true => format!("the Polity network `{network}`"),
        false if study.steps.iter().any(|step| step.labs_network() == Some(network)) => {
            format!("our own machines and the Polity network `{network}`")
        }
        false => "several Polity networks".into(),
    };
    let mut sentences = vec![format!(
        "The analysis ran in {steps} ({tasks}) on {place}, and was packaged with Polity {VERSION}."
    )];
    let programs: BTreeSet<_> = study.steps.iter().filter_map(|step| step.program_name).collect();
    sentences.extend(programs.iter().map(|name| format!("It used {name}.")));
    for (_, step) in description.steps().filter(|(_, step)| step.kind == StepKind::Question) {
        let facts = step.overview(true).facts.into_iter();
        let facts: Vec<_> =
            facts.map(|(label, fact)| format!("{label}: {}.", prose(&fact))).collect();
        let name = code(&description.name(&step.dir));
        sentences.push(format!("{name} has {}. {}", step.title, facts.join(" ")));
    }
    let others = owners(other_owners(description));
    sentences.push(match study.verdict {
        Verdict::Confirmed => format!(
            "The owners of more than half of the network's validators repeated every task behind \
             the reported results, and each of them reproduced its outputs at least once; besides \
             us, {others} took part."
        ),
        Verdict::Witnessed => format!(
            "The owners of more than half of the network's validators computed every task \
             behind the reported results, and obtained identical outputs; besides us, {others} \
             took part."
        ),
        Verdict::Agreed if has_only_questions(description) => format!(
            "The rows stayed at their sites, and the reported results follow from signed totals, \
             to which {} contributed.",
            owners(
                study
                    .steps
                    .iter()
                    .flat_map(|step| &step.signers)
                    .filter(|signer| signer.has_computed)
            )
        ),
        Verdict::Agreed => format!(
            "Other members of the network, whom we were able to choose, reproduced the reported \
             results; {others} took part."
        ),
        _ if plan.is_confirmed() => {
            "The supplementary material has signed confirmations that each step gave identical \
             results in a rerun."
                .into()
        }
        _ => "At least one step was not confirmed by an independent party.".into(),
    });
    if study.steps.iter().any(|step| matches!(step.kind, StepKind::Question | StepKind::Command)) {
        sentences.push(
            "Values that sites or devices contributed are their own statements, and cannot be \
             recomputed."
                .into(),
        );
    }
    sentences.push(
        "The supplementary material has signed receipts that link each result to its inputs and \
         code, and that can be verified offline."
            .into(),
    );
    if let count @ 1.. = plan.files.len() - plan.included().count() {
        sentences.push(format!("It identifies {} by hash only.", plural(count, "withheld file")));
    }
    format!("> {}", sentences.join(" "))
}

fn other_owners<'a>(description: &Description<'a>) -> Vec<&'a Signer> {
    let signers = description.study.steps.iter().flat_map(|step| &step.signers);
    let authors: BTreeSet<_> = signers
        .clone()
        .filter(|signer| signer.is_author || signer.has_asked_labs)
        .map(|signer| signer.key)
        .collect();
    signers.filter(|signer| signer.has_computed && !authors.contains(&signer.key)).collect()
}

fn owners<'a>(signers: impl IntoIterator<Item = &'a Signer>) -> String {
    let distinct: BTreeSet<_> =
        signers.into_iter().map(|signer| (&signer.name, signer.key, signer.is_author)).collect();
    listed(
        distinct
            .into_iter()
            .map(|(name, _, is_author)| prose(name) + if is_author { " (the author)" } else { "" }),
    )
}

fn listed(items: impl Iterator<Item = String>) -> String {
    let items = abridge(items.collect(), MAX_LISTED);
    if items.is_empty() { "none".into() } else { join_with_and(items) }
}

fn bullets(items: impl Iterator<Item = String>) -> String {
    let items = abridge(items.collect(), MAX_LISTED);
    items.iter().map(|item| format!("- {item}")).collect::<Vec<_>>().join("\n")
}

/// Users' text within a line of Markdown.
fn prose(text: &str) -> String {
    let mut escaped = String::new();
    for letter in escape(text).chars() {
        escaped.extend("\\`*_[]<>&#~$|".contains(letter).then_some('\\'));
        escaped.push(letter);
    }
    escaped
}

fn code(text: &str) -> String {
    match text {
        "" => "`.`".into(),
        _ if text.contains('`') => format!("\"{}\"", prose(text)),
        _ => format!("`{}`", escape(text)),
    }
}
