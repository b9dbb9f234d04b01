//! `polity publish`: writes results, with everything that a reviewer needs, into a directory or a
//! zip file.

mod listing;
mod witnessing;

use crate::{
    content::bar::Bar,
    context::Context,
    installing::environment,
    local_node::connect,
    terminal::{advice::path_arg, confirm::confirmed, interruption::Interruption},
    verifying::{confirming::refuse_zipped, witness_plan::WitnessPlan},
};
use client::{
    Exit, Failure,
    data::DirOrigin,
    publish::{self, Destination, PublishOptions, PublishPlan},
    text,
    verify::Verdict,
};
use serde_json::json;
use std::{path::PathBuf, time::Instant};
use witnessing::WitnessArgs;

const AFTER: &str = "\
The command traces the results back to their raw data, and verifies each step.
It lists what it would disclose and what witnesses would cost, and asks you.
Then it has the tasks witnessed, if your network allows that, and writes data,
scripts, results and receipts, with a README and verify.html. The output is a
Process Run Crate with a TRACE declaration. Nothing is uploaded.

The data and results of private jobs stay out, and so do files that are too
large. The publication names them by their hashes.

Linux steps go to the labs that lend to you only with --labs, or if you answer a
second question; --yes alone sends none. See 'polity witness'. Locks are
included, and --with-packages adds the packages themselves. Images stay out.
--confirmation includes a colleague's signed rerun, which counts for every step
that has not changed since.

Exit codes:
  0    the publication is complete and verifies; otherwise nothing is written
  2    labs got different results for a Linux step
  120  too few witnesses or labs computed the tasks
  121  too few labs lend to you for --labs
  123  a step is stale or does not verify, or witnesses got different results
  124  --timeout expired
  125  the output exists, an option is wrong, or you did not agree

Examples:
  polity publish figure -o paper --dry-run
  polity publish figure table.csv -o paper.zip --manuscript paper.pdf
  polity publish . -o paper.zip --labs
  polity publish . -o paper.zip --confirmation rerun.json
  polity publish figure -o paper --withhold raw cleaned --no-witness";

/// `polity publish`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// Directories of results, or files that steps made
    #[arg(value_name = "RESULTS", required = true)]
    results: Vec<PathBuf>,
    /// A new directory, or a new file whose name ends with .zip
    #[arg(short, long, value_name = "PATH")]
    output: PathBuf,
    /// The directory that contains all steps
    #[arg(long, value_name = "DIR", default_value = ".")]
    from: PathBuf,
    /// Scripts and data outside that directory
    #[arg(long, value_name = "PATH", num_args = 1..)]
    inputs: Vec<PathBuf>,
    /// Add files that no step used, such as a Makefile
    #[arg(long, value_name = "FILE", num_args = 1..)]
    attach: Vec<PathBuf>,
    /// Add the paper itself, so that a confirmation names this version of it
    #[arg(long = "manuscript", value_name = "FILE", num_args = 1..)]
    manuscripts: Vec<PathBuf>,
    /// Include a colleague's confirmation, with its signature FILE.sig; repeat it for each
    #[arg(long = "confirmation", value_name = "FILE")]
    confirmations: Vec<PathBuf>,
    /// Leave out these inputs or results, and name them by their hashes
    #[arg(long, value_name = "PATH", num_args = 1..)]
    withhold: Vec<PathBuf>,
    /// Include these files even if they are private or too large
    #[arg(long, value_name = "PATH", num_args = 1..)]
    disclose: Vec<PathBuf>,
    /// Leave out data and results above this size
    #[arg(long, value_name = "SIZE", default_value = "10G", value_parser = text::parse_size)]
    max_file_size: u64,
    /// Include the interpreter, so that reviewers need not install it
    #[arg(long)]
    with_interpreter: bool,
    /// Include the packages of Linux steps, so that reviewers can rerun them without a network
    #[arg(long)]
    with_packages: bool,
    /// Leave out even the packages that PyPI, CRAN and other public registries may change or remove
    #[arg(long, conflicts_with = "with_packages")]
    without_packages: bool,
    /// The study's title. Default: the name of the output
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// An author's name; repeat it for each author
    #[arg(long = "author", value_name = "NAME")]
    authors: Vec<String>,
    /// The licence, such as CC-BY-4.0
    #[arg(long, alias = "license", value_name = "NAME|URL")]
    licence: Option<String>,
    #[command(flatten)]
    witnesses: WitnessArgs,
    /// List every file on its own line
    #[arg(long)]
    details: bool,
    /// Only list the files and the cost
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let out = context.out;
    let destination = Destination::new(&args.output)?;
    refuse_zipped(&args.confirmations)?;
    let options = PublishOptions {
        results: args.results,
        root: args.from,
        inputs: args.inputs,
        attach: args.attach,
        manuscripts: args.manuscripts,
        confirmations: args.confirmations,
        withhold: args.withhold,
        disclose: args.disclose,
        max_file_bytes: args.max_file_size,
        with_interpreter: args.with_interpreter,
        title: args.title.unwrap_or_else(|| destination.name.clone()),
        authors: args.authors,
        licence: args.licence,
        check_sum: statistics::check_sum,
    };
    let mut plan = PublishPlan::new(&options)?;
    if !options.withhold.is_empty() {
        let data = context.data()?;
        if let Some(genesis) = data.genesis()?
            && data.origin() != DirOrigin::Embedded
        {
            plan.note_exposure(genesis.network());
        }
    }
    let packages = match (args.with_packages, args.without_packages) {
        (true, _) => plan.add_all_packages(&environment::directory()?)?,
        (_, false) if plan.has_linux_steps() => {
            plan.add_perishable_packages(&environment::directory()?)?
        }
        _ => Vec::new(),
    };
    let witnesses = args.witnesses.witnesses(&plan, context).await?;
    let mut labs = args.witnesses.labs(&plan, context).await?;
    let mut listing = listing::text(&plan, args.details);
    listing += &match labs.as_ref().filter(|labs| !labs.is_empty()) {
        Some(labs) if witnesses.is_empty() => labs.text(&plan),
        Some(labs) => witnesses.text(&plan) + &labs.text(&plan),
        None => witnesses.text(&plan),
    };
    if plan.has_named_recordings {
        listing += &listing::blind_review(&plan, &context.data()?);
    }
    let output = text::path(&destination.path);
    let report = |plan: &PublishPlan, labs: &Option<WitnessPlan>| {
        let mut report = if out.json { json!(plan) } else { json!({}) };
        report["output"] = json!(output);
        report["witnesses"] = json!(witnesses);
        report["labs"] = json!(labs);
        report
    };
    match args.dry_run {
        true => out.data(&report(&plan, &labs), || listing)?,
        false => out.print_lines(&listing),
    }
    destination.check_room(plan.included_bytes())?;
    witnesses.check_budget(args.witnesses.budget)?;
    if args.dry_run {
        return Ok(Exit::Success);
    }
    if !confirmed(args.yes, &format!("Write this to {output}?"), out)? {
        return Err(Failure::usage("nothing was published"));
    }
    if labs.is_none() && !args.yes {
        labs = args.witnesses.offer_labs(&plan, context).await?;
    }
    if !packages.is_empty() {
        environment::fetch(packages, context).map_err(|failure| match args.with_packages {
            true => failure,
            false => failure.next("try again, or leave the packages out with --without-packages"),
        })?;
    }
    let started = Instant::now();
    witnessing::ask(&witnesses, &mut plan, "add --no-witness", started, context).await?;
    if let Some(labs) = &labs {
        witnessing::ask(labs, &mut plan, "publish without labs", started, context).await?;
    }

    let mut interruption = Interruption::listen()?;
    let bar = Bar::new(out, Some(plan.included_bytes()));
    let on_copied = |bytes| bar.add(bytes);
    let connect = || connect::node(&context.data()?);
    let written = tokio::select! {
        biased;
        () = interruption.wait() => Err(Failure::new(Exit::Interrupted, "nothing was published")),
        written = publish::write(&mut plan, &options, &destination, connect, &on_copied) => written,
    };
    bar.close();
    let overview = written?;
    let mut report = report(&plan, &labs);
    report["verdict"] = json!(overview.verdict);
    report["summary"] = json!(overview);
    out.data(&report, || {
        let confirmed_overview = plan.confirmed_overview.iter().map(listing::verdict);
        let confirmed_overview =
            confirmed_overview.map(|it| format!("\nReaders who trust each signer will see:\n{it}"));
        listing::verdict(&overview) + &String::from_iter(confirmed_overview)
    })?;
    out.print_message(format!(
        "Wrote and verified {output}. Its README.md has a paragraph for your methods."
    ));
    if !plan.confirmations.is_empty() {
        out.print_advice(format!(
            "A confirmation counts once the reader gives its signer's public key:\n  \
             polity verify{} --signers KEY.pub",
            text::shell_args(&[path_arg(&destination.path)])
        ));
    }
    if (plan.has_linux_steps() || plan.steps.iter().any(|step| !step.unwitnessed.is_empty()))
        && overview.verdict < Verdict::Confirmed
        && !plan.is_confirmed()
    {
        out.print_advice(rerun_advice(&plan, &options, &destination));
    }
    Ok(Exit::Success)
}

fn rerun_advice(plan: &PublishPlan, options: &PublishOptions, destination: &Destination) -> String {
    let quoted = |path: &PathBuf| text::shell_args(&[path_arg(path)]);
    let mut command = format!("polity verify{} --rerun", quoted(&destination.path));
    let mut place = "";
    if plan.has_linux_steps() {
        command += " --allow-linux";
        place = ", on a machine that has not joined a network";
    }
    if plan.files.values().any(|file| file.withheld.is_some()) {
        command += " --inputs";
        command.extend([&options.root].into_iter().chain(&options.inputs).map(quoted));
    }
    format!(
        "Without witnesses or labs, which 'polity witness' asks, reviewers have to repeat the\n\
         tasks. A colleague who adds --write-confirmation rerun.json can vouch for them.\n\
         Try that rerun yourself{place}:\n  {command}"
    )
}
