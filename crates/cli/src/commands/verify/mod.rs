//! `polity verify`: checks a receipt with its result files, or evidence, without a node or a
//! network.

mod help;

use crate::{
    context::Context,
    terminal::out::Out,
    verifying::{
        confirming::{self, SignerChoices},
        linux_reruns, proofs,
        report::{print_headline, write_page},
        rerun_files, reruns, source_paths,
        trusted_networks::{data_dirs, load_pins},
        zip_files,
    },
};
use client::{
    embargo,
    exit::Exit,
    failure::Failure,
    job::{interpreter, manifest::Manifest},
    text,
    verify::{
        self, Checked, Environment, Expectation, NetworkPins, Overview, ProofCheck, QuestionCheck,
        RerunInputs, Review, Sample, SignedConfirmation, SignerKeys, Summary, Verdict,
        statement::StatementCheck,
        study::{Step, Study, project_of},
    },
};
use identity::{NetworkId, PublicKey};
use serde_json::json;
use std::{
    num::NonZeroUsize,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// `polity verify`
#[derive(Debug, clap::Args)]
#[command(after_help = help::AFTER)]
pub(super) struct Args {
    /// A receipt, a directory of results, a study, an evidence file, a statement or a proof
    #[arg(value_name = "RECEIPT|EVIDENCE")]
    file: PathBuf,
    /// More directories, which are checked with the first one as the steps of one study
    #[arg(value_name = "DIR", conflicts_with_all = ["outputs", "challenge", "commitment", "released"])]
    more: Vec<PathBuf>,
    /// Directory of the results. Default: the receipt's directory
    #[arg(long, value_name = "DIR")]
    outputs: Option<PathBuf>,
    /// The network that you trust: the hash of its genesis, or its genesis file
    #[arg(long, value_name = "HASH|FILE")]
    genesis: Option<String>,
    /// The key of an owner or a node that you trust. Of several, most must have computed each task
    #[arg(long = "owner", value_name = "KEY")]
    owners: Vec<PublicKey>,
    /// Count only witnesses of this epoch or a later one, which 'polity validator list' shows
    #[arg(long, value_name = "N")]
    epoch: Option<u64>,
    /// A colleague's confirmation, beside its signature FILE.sig; repeat it for each
    #[arg(long = "confirmation", value_name = "FILE", requires = "signers")]
    confirmations: Vec<PathBuf>,
    /// The public SSH keys whose confirmations you trust, or a file of allowed signers
    #[arg(long, value_name = "FILE")]
    signers: Vec<PathBuf>,
    /// Let the network's labs confirm Linux steps, besides the signers
    #[arg(long, requires = "signers")]
    trust_labs: bool,
    /// Judge the signers' valid-before and valid-after by this day, on which you had their confirmations
    #[arg(long, value_name = "DAY", requires = "signers")]
    signed_on: Option<protocol::linux::Day>,
    /// Public SSH keys that never count, one on each line
    #[arg(long, value_name = "FILE", requires = "signers")]
    revoked: Vec<PathBuf>,
    /// Fail if the verdict is weaker than this, or if any line is marked BUT
    #[arg(long, value_name = "VERDICT", ignore_case = true)]
    require: Option<RequiredVerdict>,
    /// Print the whole report, with all tasks, names, keys and checks
    #[arg(long)]
    details: bool,
    /// Check the packages of Linux tasks against your own channels, without running or downloading
    /// them
    #[arg(long)]
    check_packages: bool,
    /// Also run the tasks on this machine, and compare the results
    #[arg(long)]
    rerun: bool,
    /// For --rerun: also run the author's Linux programs, in a box
    #[arg(long, requires = "rerun")]
    allow_linux: bool,
    /// For --rerun: the program
    #[arg(long, value_name = "FILE", requires = "rerun")]
    program: Option<PathBuf>,
    /// Scripts and data, or directories that contain them, to compare and for --rerun
    #[arg(long, value_name = "PATH", num_args = 1..)]
    inputs: Vec<PathBuf>,
    /// For --rerun: run only the tasks with these names
    #[arg(long = "task", value_name = "NAME", num_args = 1.., requires = "rerun")]
    tasks: Vec<String>,
    /// For --rerun: run only N random tasks, or segments of tasks with checkpoints
    #[arg(long, value_name = "N", requires = "rerun", conflicts_with = "tasks")]
    sample: Option<NonZeroUsize>,
    /// For --rerun: the number of tasks at once. Default: one for each core, if memory allows
    #[arg(long, value_name = "N", requires = "rerun")]
    parallel: Option<NonZeroUsize>,
    /// For --rerun: save what repeated in this new file, for you to sign
    #[arg(long, value_name = "FILE", requires = "rerun")]
    write_confirmation: Option<PathBuf>,
    /// For --write-confirmation: accept the doubts about these files or packages, which you have examined, such as raw.rds or '*.whl'
    #[arg(long, value_name = "NAME|HASH", num_args = 1.., requires = "write_confirmation")]
    accept: Vec<String>,
    /// For --write-confirmation: your own words, which readers will see
    #[arg(long, value_name = "TEXT", requires = "write_confirmation")]
    remarks: Option<String>,
    /// For a study: your copy of its manuscript, to name in a confirmation or to compare with one
    #[arg(long = "manuscript", value_name = "FILE", num_args = 1..)]
    manuscripts: Vec<PathBuf>,
    /// For a study: figures and tables that the author has submitted, each of which must be a result
    #[arg(long, value_name = "FILE", num_args = 1..)]
    submitted: Vec<PathBuf>,
    /// Also write verify.html beside the receipt: a page that does these checks in a browser
    #[arg(long)]
    with_page: bool,
    /// For a proof: the challenge that you sent, which it must answer
    #[arg(long, value_name = "TEXT")]
    challenge: Option<String>,
    /// For a proof of possession: the commitment that you got earlier
    #[arg(long, value_name = "FILE")]
    commitment: Option<PathBuf>,
    /// For a commitment: the released file or directory, to compare with it
    #[arg(long, value_name = "DATA", conflicts_with_all = ["challenge", "commitment"])]
    released: Option<PathBuf>,
    /// The temporary directory that has the content of a zip file.
    #[arg(skip)]
    unpacked_in: PathBuf,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum RequiredVerdict {
    Agreed,
    Confirmed,
    Witnessed,
    Repeated,
}

impl Args {
    /// Why a report is not good enough for `--require`.
    fn shortfall(&self, overview: &Overview) -> Option<String> {
        let required = match self.require? {
            RequiredVerdict::Agreed => Verdict::Agreed,
            RequiredVerdict::Confirmed => Verdict::Confirmed,
            RequiredVerdict::Witnessed => Verdict::Witnessed,
            RequiredVerdict::Repeated => Verdict::Repeated,
        };
        if overview.verdict < required {
            Some(format!(
                "The verdict is {}, but you require {}.",
                overview.verdict.label(),
                required.label()
            ))
        } else if !overview.doubts.is_empty() {
            Some("The report has lines marked BUT, and --require accepts none.".into())
        } else {
            None
        }
    }

    fn review(&self) -> Result<Review, Failure> {
        let confirmations = self.confirmations.iter().map(|path| SignedConfirmation::paths(path));
        for path in confirmations.map(|[path, _]| path).chain(self.inputs.clone()) {
            path.metadata().map_err(|error| Failure::file(&path, &error))?;
        }
        let mut signers = SignerKeys::default();
        for path in &self.signers {
            confirming::refuse_key_among(path, std::iter::once(&self.file).chain(&self.more))?;
            signers.read(
                path,
                self.signed_on.map_or_else(client::machine::now, protocol::linux::Day::start),
            )?;
        }
        self.revoked.iter().try_for_each(|path| signers.revoke(path))?;
        let is_file = |named: &str| named.parse::<NetworkId>().is_err();
        Ok(Review {
            inputs: self.inputs.clone(),
            sources: Vec::new(),
            owners: self.owners.iter().copied().collect(),
            has_genesis_file: self.genesis.as_deref().is_some_and(is_file),
            min_epoch: self.epoch.unwrap_or(0),
            page: Some(client::page::html),
            base: self.unpacked_in.clone(),
            confirmations: self.confirmations.clone(),
            signers,
            trusts_labs: self.trust_labs,
            manuscripts: self.manuscripts.clone(),
            submitted: self.submitted.clone(),
            is_network_optional: self.allow_linux || self.has_confirmation_options(),
        })
    }

    fn has_confirmation_options(&self) -> bool {
        !self.signers.is_empty() || self.write_confirmation.is_some()
    }

    fn signer_choices(&self) -> SignerChoices<'_> {
        let remarks = self.remarks.as_deref().unwrap_or_default();
        SignerChoices { is_sample: self.sample.is_some(), accepted: &self.accept, remarks }
    }

    fn rerun_options(&self) -> Result<RerunInputs, Failure> {
        let seed = client::machine::nonce()?;
        Ok(RerunInputs {
            sample: self.sample.map(|size| Sample { size: size.get(), seed }),
            interpreters: interpreter::all_installed(),
            journal_dir: reruns::journal_dir(),
            ..RerunInputs::default()
        })
    }

    /// The returned directory must outlive the rerun.
    fn prepare_linux(
        &self,
        environments: Vec<&mut Environment>,
        dir: &Path,
        context: &Context<'_>,
    ) -> Result<Option<TempDir>, Failure> {
        if !self.allow_linux {
            return Ok(None);
        }
        linux_reruns::allow(environments, dir, self.program.as_deref(), context)
    }

    /// Other files must not seem to pass the checks that only the results of jobs have.
    fn refuse_review(&self) -> Result<(), Failure> {
        if self.require.is_some() || self.epoch.is_some() {
            return Err(Failure::usage(
                "--require and --epoch are for studies and the results of jobs",
            )
            .next("leave out the option"));
        }
        if self.has_confirmation_options() {
            return Err(Failure::usage("only studies and the results of jobs can be confirmed")
                .next("leave out --signers and --write-confirmation"));
        }
        if self.owners.is_empty() && (self.inputs.is_empty() || self.rerun) {
            return Ok(());
        }
        Err(Failure::usage("--owner and --inputs are for the results of jobs")
            .next("leave out the option"))
    }
}

pub(super) fn run(mut args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let pins = load_pins(args.genesis.as_deref(), context)?;
    if args.with_page && client::unzip::is_zip(&args.file) {
        return Err(Failure::usage("--with-page cannot write into a zip file")
            .next("unpack it, and name the folder"));
    }
    args.write_confirmation.as_deref().map_or(Ok(()), confirming::check_path)?;
    confirming::refuse_zipped(&args.confirmations)?;
    let unpacked = zip_files::unpack(std::iter::once(&mut args.file).chain(&mut args.more))?;
    args.unpacked_in = unpacked.first().map(|dir| dir.path().into()).unwrap_or_default();
    verify_place(&args, &pins, context).map_err(|failure| zip_files::hide_dirs(failure, &unpacked))
}

fn verify_place(args: &Args, pins: &NetworkPins, context: &Context<'_>) -> Result<Exit, Failure> {
    // With one of these options, a genuine receipt must not pass in place of a proof.
    let expects_proof =
        args.challenge.is_some() || args.commitment.is_some() || args.released.is_some();
    let may_be_study = !expects_proof && args.outputs.is_none();
    if !args.more.is_empty() || (may_be_study && Study::is_at(&args.file)) {
        return verify_study(&args.file, None, args, pins, context);
    }
    let may_be_result = may_be_study && Study::may_be_recorded_result(&args.file);
    let result = args.file.canonicalize().ok().filter(|_| may_be_result);
    let project = result.as_deref().and_then(project_of);
    if project.is_none() && args.manuscripts.len() + args.submitted.len() > 0 {
        return Err(Failure::usage("--manuscript and --submitted are for studies")
            .next("name the publication, or the directory that has the results and their data"));
    }
    if expects_proof || ProofCheck::is_proof(&args.file) {
        args.refuse_review()?;
        return verify_proof(args, pins, context.out);
    }
    if let Some(receipt) = QuestionCheck::find(&args.file) {
        args.refuse_review()?;
        return verify_question(&receipt, args, pins, context.out);
    }
    if let Some(statement) = StatementCheck::find(&args.file) {
        args.refuse_review()?;
        return verify_statement(&statement, args, pins, context.out);
    }
    if let Some(project) = project {
        return verify_study(project, result.as_deref(), args, pins, context);
    }
    let mut checked = verify::check_abridged(&args.file, args.outputs.as_deref(), pins)?;
    if matches!(checked, Checked::Command(_) | Checked::Evidence(_)) {
        args.refuse_review()?;
    }
    let directory = args.file.parent().filter(|_| !args.file.is_dir()).unwrap_or(&args.file);
    let results = args.outputs.as_deref().unwrap_or(directory);
    let mut review = args.review()?;
    if args.inputs.is_empty() && !checked.valid_receipts().is_empty() {
        review.sources = sources_of(results, context).unwrap_or_else(|failure| {
            context.out.print_message(format!("Cannot look up the inputs: {}", failure.message));
            Vec::new()
        });
    }
    if args.write_confirmation.is_some() {
        confirming::refuse_author([&checked], context)?;
    }
    if args.check_packages && !args.allow_linux {
        linux_reruns::look_up(checked.environments_mut(), context)?;
    }
    if args.rerun {
        let mut inputs = RerunInputs {
            program: args.program.clone(),
            inputs: review.paths(),
            tasks: args.tasks.clone(),
            ..args.rerun_options()?
        };
        let _temporary = rerun_files::prepare(&checked, results, &mut inputs, context)?;
        let _outputs = args.prepare_linux(checked.environments_mut(), results, context)?;
        let unit = if inputs.state_dir.is_some() { "segment" } else { "task" };
        reruns::with_engine(unit, args.parallel, context, |runner, on_progress| {
            checked.rerun_with(&inputs, runner, on_progress)
        })?;
    }
    let out = context.out;
    let summary = Summary::of(&checked, &review);
    let summary = if args.sample.is_some() { summary.map(Summary::of_sample) } else { summary };
    let mut report = if out.json { checked.lazy_json() } else { json!({}).into() };
    let mut exit = summary.as_ref().map_or(checked.exit(), |summary| summary.exit);
    let mut caveats: Vec<_> =
        checked.unsuccessful_tasks().into_iter().chain(checked.caveats()).collect();
    if let Some(summary) = &summary {
        let overview = summary.overview(out.json || args.details);
        let shortfall = args.shortfall(&overview);
        if shortfall.is_some() {
            exit = Exit::Unverified;
        }
        if out.json {
            report = checked.description().add_to(report);
        }
        report.value["exit"] = json!(exit.code());
        report.value["sample"] = json!(summary.sample);
        report.value["verdict"] = json!(summary.verdict);
        report.value["summary"] = json!(overview);
        report.value["labs"] = summary.labs_json();
        report.value["confirmations"] = summary.confirmations_json();
        out.lazy_data(report, || match args.details {
            true => {
                format!("{}{}\n{}", overview.text(), checked.description().text(), checked.text())
            }
            false => overview.text(),
        })?;
        if let Some(shortfall) = shortfall {
            out.print_message(shortfall);
        }
        add_caveat(&overview, &mut caveats);
    } else {
        out.lazy_data(report, || checked.text())?;
    }
    if may_be_result && args.file.is_file() {
        let file = text::shell_quote(&text::path(&args.file));
        out.print_message(format!(
            "To compare a copy of a result with its study, run: polity verify STUDY --submitted {file}"
        ));
    }
    if args.with_page {
        add_page(directory, exit, out)?;
    }
    if args.file.is_dir() && checked.compared_files().is_empty() {
        caveats.push("the receipt covers no file in this directory".into());
    }
    if let Some(path) = &args.write_confirmation {
        let name = results.file_name().unwrap_or_default().to_string_lossy();
        confirming::write(path, &args.signer_choices(), context, |confirmation| {
            confirmation.add_step(&name, &checked);
            summary.iter().for_each(|summary| summary.add_doubts_to(confirmation));
        })?;
    }
    print_last_line(exit, summary.as_ref().is_some_and(Summary::has_diverged), &caveats, out);
    Ok(exit)
}

/// The script and inputs of the user's own run, if they are below the current directory.
fn sources_of(results: &Path, context: &Context<'_>) -> Result<Vec<PathBuf>, Failure> {
    let Some(manifest) = Manifest::read(results)? else { return Ok(Vec::new()) };
    let here = std::env::current_dir().map_err(Failure::internal)?;
    let mut files = Vec::new();
    for data in data_dirs(context)? {
        files.extend(source_paths::find_below(&here, &data, &manifest.run)?);
    }
    Ok(files)
}

fn verify_study(
    root: &Path,
    result: Option<&Path>,
    args: &Args,
    pins: &NetworkPins,
    context: &Context<'_>,
) -> Result<Exit, Failure> {
    if !args.tasks.is_empty() {
        return Err(Failure::usage("--task is for one directory of results, not for a study")
            .next("name that step's directory and add --inputs, or use --sample N"));
    }
    let out = context.out;
    let roots = [vec![root.to_path_buf()], args.more.clone()].concat();
    let mut review = args.review()?;
    review.inputs.extend(args.program.clone());
    let mut study = Study::check(&roots, pins, &review, statistics::check_sum)?;
    if result.is_some_and(|result| !study.focus_on(result)) {
        let root = text::shell_quote(&text::path(root));
        return Err(Failure::usage(format!("no step made {}", text::path(&args.file)))
            .next(format!("check the whole project with: polity verify {root}")));
    }
    if args.write_confirmation.is_some() {
        confirming::refuse_author(study.steps.iter().filter_map(Step::checked), context)?;
    }
    if args.check_packages && !args.allow_linux && study.exit != Exit::Unverified {
        linux_reruns::look_up(study.environments_mut(), context)?;
        study.conclude();
    }
    if args.rerun && study.exit != Exit::Unverified {
        let root = study.root.clone();
        let _outputs = args.prepare_linux(study.environments_mut(), &root, context)?;
        let mut options = args.rerun_options()?;
        options.interpreters.extend(args.program.clone());
        let prepare = |step: &Step, inputs: &mut RerunInputs| {
            step.checked()
                .map(|checked| rerun_files::prepare(checked, &step.dir, inputs, context))
                .transpose()
        };
        reruns::with_engine("task", args.parallel, context, |runner, on_progress| {
            study.rerun_with(&options, prepare, runner, on_progress)
        })?;
    }
    let overview = study.overview(false);
    let shortfall = args.shortfall(&overview);
    let exit = if shortfall.is_some() { Exit::Unverified } else { study.exit };
    let mut report = if out.json { study.lazy_json() } else { json!({}).into() };
    report.value["exit"] = json!(exit.code());
    out.lazy_data(report, || study.text(args.details))?;
    if args.with_page {
        add_page(root, exit, out)?;
    }
    if let Some(shortfall) = shortfall {
        out.print_message(shortfall);
    }
    if let Some(path) = &args.write_confirmation {
        confirming::write(path, &args.signer_choices(), context, |confirmation| {
            confirmation.add_study(&study);
        })?;
    }
    let mut caveats = Vec::new();
    add_caveat(&overview, &mut caveats);
    print_last_line(exit, study.has_diverged(), &caveats, out);
    Ok(exit)
}

fn print_last_line(exit: Exit, has_diverged: bool, caveats: &[String], out: Out) {
    if exit == Exit::NotComparable && has_diverged {
        out.print_message("The checks succeeded, but tasks did not repeat on this machine");
    } else {
        print_headline(exit, caveats, out);
    }
}

/// Adds what the last line has to say about a verdict.
fn add_caveat(overview: &Overview, caveats: &mut Vec<String>) {
    if overview.verdict == Verdict::AuthorOnly {
        caveats.push("this rests on its author's word".into());
    } else if caveats.is_empty() && !overview.doubts.is_empty() {
        caveats.push("read the lines marked BUT before you rely on this".into());
    } else if overview.verdict == Verdict::Agreed {
        caveats.push("the author could choose who computed this".into());
    }
}

fn add_page(directory: &Path, exit: Exit, out: Out) -> Result<(), Failure> {
    match write_page(directory, out) {
        // A failed check is the more important error.
        Err(failure) if exit == Exit::Unverified => out.fail(&failure),
        written => written?,
    }
    Ok(())
}

fn verify_proof(args: &Args, pins: &NetworkPins, out: Out) -> Result<Exit, Failure> {
    if args.rerun || args.with_page || args.outputs.is_some() {
        return Err(Failure::usage("--rerun, --outputs and --with-page do not apply to proofs")
            .next("leave out the option"));
    }
    let checked = match &args.released {
        Some(data) => {
            proofs::with_bar(out, |on_read| embargo::check_release(data, &args.file, on_read))?
        }
        None => {
            let challenge = args.challenge.as_deref().map(proofs::parse_challenge).transpose()?;
            let commitment = args.commitment.as_deref().map(ProofCheck::read_commitment);
            let expected = Expectation { challenge, commitment: commitment.transpose()? };
            ProofCheck::new(&args.file, &expected, pins)?
        }
    };
    out.data(&checked.json(), || checked.text())?;
    print_headline(checked.exit(), checked.caveats(), out);
    Ok(checked.exit())
}

fn verify_question(
    receipt: &Path,
    args: &Args,
    pins: &NetworkPins,
    out: Out,
) -> Result<Exit, Failure> {
    if args.rerun {
        return Err(Failure::usage("a question cannot run again here: its rows stay at the sites")
            .next("leave out --rerun"));
    }
    let outputs = args.outputs.as_deref().or(args.file.is_dir().then_some(args.file.as_path()));
    let checked = QuestionCheck::new(receipt, outputs, pins, statistics::check_sum)?;
    out.data(&checked.json(), || checked.text())?;
    if args.with_page {
        add_page(disk::parent_dir(receipt), checked.exit(), out)?;
    }
    print_headline(checked.exit(), &checked.caveats(), out);
    Ok(checked.exit())
}

fn verify_statement(
    path: &Path,
    args: &Args,
    pins: &NetworkPins,
    out: Out,
) -> Result<Exit, Failure> {
    if args.rerun || args.with_page {
        return Err(Failure::usage("--rerun and --with-page are for receipts, not for statements")
            .next("leave out the option"));
    }
    let exports = args.outputs.as_deref().or(args.file.is_dir().then_some(args.file.as_path()));
    let checked = StatementCheck::new(path, exports, pins)?;
    out.data(&checked.json(), || checked.text())?;
    print_headline(checked.exit(), &checked.caveats(), out);
    Ok(checked.exit())
}
