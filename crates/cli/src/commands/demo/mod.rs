//! `polity demo`: runs a network, a job and a lying node on this machine, and shows that the lie
//! and a forged result are detected.

mod example;
mod lending;
mod liars;
mod model;
mod network;
mod private;
mod tamper;

use crate::{
    context::Context,
    installing::models::program_file,
    local_node::{
        connect,
        launch::{LocalEngine, rerun},
    },
    ordering::{
        program_args::ProgramArgs,
        run_options::{ExecutionOptions, ResultOptions, RunFlags, RunOptions, TaskOptions},
        sweep,
    },
    terminal::out::{Out, Tone},
    verifying::{evidence, witnesses},
};
use client::{
    data::{DataDir, read_genesis},
    exit::Exit,
    failure::Failure,
    job::{
        interpreter,
        layout::{EVIDENCE, RECEIPT},
    },
    model::program::LLAMA,
    text,
    verify::{self, Checked, NetworkPins, ReceiptCheck, RerunInputs, Review, Summary},
    witness::WitnessOptions,
};
use identity::NetworkId;
use liars::Liar;
use network::{DemoNetwork, RunningNetwork};
use protocol::Verification;
use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// How often removing the directory is attempted, and the pause between attempts.
const REMOVALS: u32 = 50;
const REMOVAL_INTERVAL: Duration = Duration::from_millis(50);

const AFTER: &str = "\
Without --program the demo finds the daily cycle in a year of weather at two
airports, one week for each task. If gVisor is installed, the owners then run a
shell command on each other's machines.

Examples:
  polity demo
  polity demo --model
  polity demo --private
  polity demo --nodes 7 --liars 2 --keep
  polity demo --program fit.wasm --each 'data/*.csv' --arg {}";

/// `polity demo`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// Number of nodes, each with its own owner
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u8).range(4..=16))]
    nodes: u8,
    /// Number of nodes that lie about some results: at most (nodes - 1) / 3
    #[arg(long, value_name = "N", default_value_t = 1)]
    liars: u8,
    /// Keep the nodes' directories, the results and the receipt
    #[arg(long)]
    keep: bool,
    /// Ask a language model instead, which the liars swap for a cheaper one. Default:
    /// HuggingFaceTB/SmolLM2-135M-Instruct, a download of 270 MB
    #[arg(
        long, value_name = "SOURCE", num_args = 0..=1, conflicts_with = "program",
        default_missing_value = model::DEFAULT_SOURCE
    )]
    model: Option<String>,
    /// Study the patients of five hospitals instead, and show what each party could see
    #[arg(long, conflicts_with_all = ["nodes", "liars", "model", "program"])]
    private: bool,
    /// Another program to run
    #[arg(long, value_name = "PROGRAM.wasm", env = "POLITY_DEMO_PROGRAM", requires = "each")]
    program: Option<PathBuf>,
    /// The files to run it on, one task for each
    #[arg(
        long, value_name = "GLOB", num_args = 1.., env = "POLITY_DEMO_EACH", requires = "program"
    )]
    each: Vec<String>,
    #[command(flatten)]
    arguments: ProgramArgs,
}

/// What the nodes compute.
enum DemoSubject {
    Sweep(Box<RunOptions>),
    /// The source of a language model.
    Model(String),
    Hospitals,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    check_liars(args.nodes, args.liars)?;
    if args.program.is_none() && !args.arguments.0.is_empty() {
        return Err(Failure::usage("the demo's own program takes no arguments")
            .next("name another one with --program"));
    }
    let dir = client::private_dir::create("polity-demo-")
        .map_err(|error| Failure::file(&std::env::temp_dir(), &error))?;
    let dir = DemoDir { path: dir.keep(), keep: args.keep };
    let subject = match args.model {
        Some(source) => DemoSubject::Model(source),
        None if args.private => DemoSubject::Hospitals,
        None => {
            let (program, each) = match args.program {
                Some(program) => (program, args.each),
                None => example::write(&dir.path.join("example"))?,
            };
            let verify = Some(Verification { k: 2, n: 3 });
            let output = Some(dir.path.join("out"));
            let order = RunOptions {
                program,
                tasks: TaskOptions { each, args: args.arguments, ..TaskOptions::default() },
                execution: ExecutionOptions { verify, ..ExecutionOptions::default() },
                result_options: ResultOptions { output, ..ResultOptions::default() },
                ..RunOptions::default()
            };
            DemoSubject::Sweep(Box::new(order))
        }
    };
    let demo = Demo { out: context.out, dir: &dir.path, started: Instant::now() };
    let shown = tokio::select! {
        // Ctrl-C comes first, because the job below would otherwise print how to continue it.
        biased;
        interrupted = tokio::signal::ctrl_c() => {
            interrupted.map_err(Failure::internal)?;
            context.out.print_message("\nInterrupted; the nodes have stopped.");
            Ok(Exit::Interrupted)
        }
        shown = demo.run_steps(args.nodes, args.liars, subject, context) => shown,
    };
    if shown == Ok(Exit::Success) {
        match args.private {
            true => demo.print_private_next_steps(dir.keep),
            false => demo.print_next_steps(&dir, args.liars > 0)?,
        }
    }
    dir.remove(context.out).await;
    shown
}

/// With more lying nodes than the validators tolerate, the lies could win.
fn check_liars(nodes: u8, liars: u8) -> Result<(), Failure> {
    let most = (nodes - 1) / 3;
    if liars <= most {
        return Ok(());
    }
    let message = format!(
        "{nodes} nodes tolerate at most {}: with more, nobody can tell a lie from the truth",
        text::plural(usize::from(most), "liar")
    );
    let next = match u16::from(liars) * 3 + 1 {
        needed if needed <= 16 => format!("use --liars {most}, or --nodes {needed}"),
        _ => format!("use --liars {most}"),
    };
    Err(Failure::usage(message).next(next))
}

/// The demo's directory. It is removed at the end, unless `--keep` is given.
struct DemoDir {
    path: PathBuf,
    keep: bool,
}

impl DemoDir {
    async fn remove(self, out: Out) {
        if self.keep {
            return;
        }
        let mut left = REMOVALS;
        // Killed nodes may still write for a moment.
        while let Err(error) = fs::remove_dir_all(&self.path) {
            left -= 1;
            if left == 0 {
                out.print_message(format!(
                    "{} could not be removed: {error}",
                    text::path(&self.path)
                ));
                return;
            }
            sleep(REMOVAL_INTERVAL).await;
        }
    }
}

struct StartedDemo {
    network: RunningNetwork,
    network_id: NetworkId,
    liars: Vec<Liar>,
}

/// Runs the steps of the demo.
struct Demo<'a> {
    out: Out,
    dir: &'a Path,
    started: Instant,
}

impl Demo<'_> {
    async fn run_steps(
        &self,
        nodes: u8,
        liars: u8,
        subject: DemoSubject,
        context: &Context<'_>,
    ) -> Result<Exit, Failure> {
        match subject {
            DemoSubject::Hospitals => self.run_private().await,
            DemoSubject::Sweep(order) => {
                let plan = sweep::check(&order, context.launch.engine, context.out)?;
                let inputs = RerunInputs {
                    inputs: sweep::source_files(&order.program, &plan),
                    interpreters: interpreter::all_installed(),
                    ..RerunInputs::default()
                };
                let started =
                    self.start(nodes, liars, "wrong-result", "lie about some results").await?;
                let tasks = text::plural(plan.table.len(), "task");
                self.step(&format!("A job of {tasks}: two owners must agree on each result"));
                // The user's own program may fail, and then the job's messages say why.
                let is_example = order.program.starts_with(self.dir);
                let out = if is_example { self.out.muted() } else { self.out };
                let home = started.network.first();
                let flags = RunFlags::default();
                let exit = sweep::order_and_wait(*order, &flags, plan, home, out).await?;
                if exit != Exit::Success {
                    self.step(why_it_ends(exit));
                    return Ok(exit);
                }
                self.check_results(started, &inputs, is_example, context.launch.engine).await
            }
            DemoSubject::Model(source) => {
                program_file(LLAMA, context).await?;
                let action = "run a cheaper model, with half of the layers";
                let started = self.start(nodes, liars, "cheaper-model", action).await?;
                let inputs =
                    self.ask_model(&source, started.network.first(), &started.liars).await?;
                self.check_results(started, &inputs, false, context.launch.engine).await
            }
        }
    }

    /// `lie` is the setting of the lying nodes, and `action` describes it.
    async fn start(
        &self,
        nodes: u8,
        liars: u8,
        lie: &str,
        action: &str,
    ) -> Result<StartedDemo, Failure> {
        self.step(&format!("{nodes} owners found a network, and start their nodes"));
        let network = DemoNetwork::found(self.dir, nodes, liars, lie)?;
        let (network_id, liars) = (network.genesis.network(), network.liars.clone());
        let mut network = network.start()?;
        network.wait().await?;
        self.print_indented(&format!("network {network_id}"));
        for Liar { node, name, .. } in &liars {
            self.print_indented(&format!("{name} tells its node …{} to {action}", node.short()));
        }
        Ok(StartedDemo { network, network_id, liars })
    }

    async fn check_results(
        &self,
        started: StartedDemo,
        rerun_inputs: &RerunInputs,
        shows_lending: bool,
        engine: &dyn LocalEngine,
    ) -> Result<Exit, Failure> {
        let StartedDemo { network, network_id, liars } = started;
        let evidence = self.check_liars_are_accused(network.first(), &liars).await?;
        self.step("The author could pick friends, so most owners repeat it as witnesses");
        let results = self.dir.join("out");
        let options = WitnessOptions::default();
        let witnesses =
            witnesses::ask(&results, options, None, network.first(), self.out.muted()).await?;
        if witnesses.exit != Exit::Success {
            witnesses::print_ending(&witnesses, self.out);
            return Ok(witnesses.exit);
        }
        let pins = NetworkPins::one(network_id, "the founding above");
        let honest = Vec::from_iter(network.homes().take(network.homes().count() - liars.len()));
        let obstacle = match shows_lending {
            true => self.run_at_lenders(&honest, &pins).await?,
            false => None,
        };
        self.step("All nodes stop. The receipt can be verified without them");
        network.stop().await?;
        let mut exit = self.tamper_with_result(&pins)?;
        if exit == Exit::Success
            && let Some(evidence) = evidence
        {
            exit = self.rerun(&evidence, &pins, rerun_inputs, engine)?;
        }
        if exit != Exit::Success {
            return Ok(exit);
        }
        self.step("The verdict that a reviewer gets");
        let checked = verify::check_at(&results, None, &pins)?;
        let review = Review { inputs: rerun_inputs.inputs.clone(), ..Review::default() };
        let summary = Summary::of(&checked, &review);
        let summary = summary.ok_or_else(|| Failure::internal("the demo's job has no receipt"))?;
        let mut overview = summary.overview(true);
        overview.facts.retain(|(label, _)| ["You trust", "Program", "Checks"].contains(label));
        self.out.print_lines(overview.text().trim_end());
        if let Some(obstacle) = obstacle {
            self.step("The owners can also run ordinary programs, but not yet on this machine");
            self.print_indented(&obstacle);
        }
        Ok(summary.exit)
    }

    /// Checks that the ledger accuses exactly the lying nodes, and stores the evidence against the
    /// first one.
    async fn check_liars_are_accused(
        &self,
        data: &DataDir,
        liars: &[Liar],
    ) -> Result<Option<PathBuf>, Failure> {
        let named = liars::wait_for_findings(data, liars).await?;
        let Some(first) = named.evidence.first() else {
            self.print_indented("No node lied, and no owner is sanctioned.");
            return Ok(None);
        };
        self.step("The ledger names the node that lied");
        for info in &named.sanctions {
            let until = text::format_time(info.sanction.until);
            self.print_indented(&format!("{} gets no tasks until {until}.", info.owner_name));
        }
        let path = self.dir.join("out").join(EVIDENCE);
        let node = connect::node(data)?;
        evidence::fetch(&node, data, *first, &path).await?;
        Ok(Some(path))
    }

    /// Verifies the receipt, first with the original results, then with one changed bit.
    fn tamper_with_result(&self, pins: &NetworkPins) -> Result<Exit, Failure> {
        let receipt = self.dir.join("out").join(RECEIPT);
        let check = verify::check(&receipt, None, pins)?;
        if check.exit() != Exit::Success {
            self.print_indented(check.text().trim_end());
            return Ok(check.exit());
        }
        self.step("All results match. The demo flips one bit, and verification fails");
        let forged = tamper::flip(&check, self.dir)?;
        let again = verify::check(&receipt, None, pins)?;
        forged.restore()?;
        if !fails_only_for(&again, forged.path()) {
            return Err(Failure::new(Exit::Unverified, "the changed file was not found"));
        }
        self.print_indented(
            &self.out.paint(Tone::Bad, &format!("FAIL: {}", text::path(forged.path()))),
        );
        if verify::check(&receipt, None, pins)?.exit() != Exit::Success {
            return Err(Failure::new(Exit::Unverified, "the restored file does not verify"));
        }
        Ok(Exit::Success)
    }

    /// Runs the task with the false result again, with nothing but the evidence and the inputs.
    fn rerun(
        &self,
        evidence: &Path,
        pins: &NetworkPins,
        rerun_inputs: &RerunInputs,
        engine: &dyn LocalEngine,
    ) -> Result<Exit, Failure> {
        self.step("The lie is checked again, by running the task on this machine");
        let mut checked = verify::check_any(evidence, None, pins)?;
        rerun_on_own_thread(&mut checked, rerun_inputs, engine)?;
        match checked.exit() {
            Exit::Success => self.print_indented("The ledger is right: that result was wrong."),
            _ => self.print_indented(checked.text().trim_end()),
        }
        Ok(checked.exit())
    }

    fn step(&self, text: &str) {
        let at = text::format_duration(self.started.elapsed());
        self.out.print_message(format!("{} {text}", self.out.paint(Tone::Dim, &format!("[{at}]"))));
    }

    fn print_indented(&self, text: &str) {
        self.out.print_message(
            text.lines().map(|line| format!("  {line}")).collect::<Vec<_>>().join("\n"),
        );
    }

    fn print_next_steps(&self, demo_dir: &DemoDir, lied: bool) -> Result<(), Failure> {
        let dir = text::path(self.dir);
        if demo_dir.keep {
            let network = read_genesis(&self.dir.join("genesis.polity"))?.network();
            self.step("Done. What to run next");
            if lied {
                let file = format!("{dir}/out/{EVIDENCE}");
                self.print_indented(&format!("polity verify {file} --genesis {network}"));
            }
            self.print_indented(&format!(
                "polity verify {dir}/out --genesis {network}\n\
                 polity verify {dir}/out --with-page (and then the same in a browser)\n\
                 polity up --data {dir}/owner-1      (and owner-2, owner-3, … likewise)\n\
                 polity ledger head --data {dir}/owner-1"
            ));
        } else {
            self.step("Done. To keep the results and check them yourself, add --keep");
        }
        Ok(())
    }
}

/// Why the demo ends after a job that did not succeed.
fn why_it_ends(exit: Exit) -> &'static str {
    match exit {
        Exit::Program(_) | Exit::Stopped => {
            "The demo ends here, because the program failed\n  \
             Give it arguments with --arg, or keep its output with --keep."
        }
        _ => "The demo ends here, because the job did not succeed",
    }
}

/// The engine may need its own runtime, which cannot start on a thread that already has one.
fn rerun_on_own_thread(
    checked: &mut Checked,
    rerun_inputs: &RerunInputs,
    engine: &dyn LocalEngine,
) -> Result<(), Failure> {
    let ran = std::thread::scope(|scope| {
        scope
            .spawn(|| checked.rerun(rerun_inputs, &|order| rerun(engine, order), &|_, _| {}))
            .join()
    });
    ran.unwrap_or_else(|_| Err(Failure::internal("the engine panicked")))
}

/// Whether the check fails because of exactly this file.
fn fails_only_for(check: &ReceiptCheck, path: &Path) -> bool {
    let files = check.result.as_ref().ok().and_then(|held| held.files.as_ref());
    files.is_some_and(|files| {
        matches!(files.wrong.as_slice(), [(wrong, verify::Difference::Changed)] if wrong == path)
    })
}

#[cfg(test)]
mod tests {
    use super::{
        super::tests::world::{Engine, FakeLaunch, World},
        *,
    };

    fn liar(world: &World, n: usize) -> Liar {
        let node = world.polity.nodes[n].public();
        let founders = &world.polity.genesis.founders;
        let founder = founders.iter().find(|founder| founder.payload.node == node).unwrap();
        Liar { node, owner: founder.by, name: founder.payload.name.clone() }
    }

    fn block_on<T>(future: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
    }

    #[test]
    fn the_demo_accuses_the_liar_and_detects_a_forgery() {
        let world = World::new();
        assert_eq!(world.sweep(&["a.csv", "lie.csv"]), Exit::Success);
        let demo = Demo { out: Out::new(false), dir: &world.path(""), started: Instant::now() };
        let pins = NetworkPins::one(world.polity.genesis.network(), "test");
        let named = block_on(demo.check_liars_are_accused(&world.data, &[liar(&world, 3)]));
        let evidence = named.unwrap().unwrap();
        assert_eq!(demo.tamper_with_result(&pins), Ok(Exit::Success));
        let rerun_inputs = RerunInputs {
            program: Some(world.path("program.wasm")),
            inputs: vec![world.path("in")],
            ..RerunInputs::default()
        };
        for (engine, exit) in [(Engine::Right, Exit::Success), (Engine::Wrong, Exit::Unverified)] {
            let launch = FakeLaunch { engine, ..FakeLaunch::default() };
            assert_eq!(demo.rerun(&evidence, &pins, &rerun_inputs, &launch), Ok(exit));
        }
        for liars in [&[liar(&world, 2)][..], &[]] {
            let failure = block_on(demo.check_liars_are_accused(&world.data, liars)).unwrap_err();
            assert_eq!(failure.exit, Exit::Unverified, "somebody else is named");
        }
    }

    #[test]
    fn too_many_liars_are_refused_with_advice() {
        for (nodes, liars) in [(4, 1), (5, 0), (5, 1), (7, 2), (16, 5)] {
            assert_eq!(check_liars(nodes, liars), Ok(()), "{liars} of {nodes}");
        }
        let failure = check_liars(5, 2).unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert_eq!(failure.next.unwrap(), "use --liars 1, or --nodes 7");
        assert_eq!(check_liars(16, 200).unwrap_err().exit, Exit::Usage);
    }

    #[test]
    fn a_failed_program_is_named_as_the_reason_for_the_end() {
        assert!(why_it_ends(Exit::Program(2)).contains("--arg"));
        assert!(!why_it_ends(Exit::NotAgreed).contains("program"));
    }
}
