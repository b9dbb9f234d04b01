//! The bench `warm`: single trivial tasks, one after the other, measured from the start of the
//! client's process to its end.

use super::{
    baselines,
    bench_env::BenchEnv,
    figure::{Figure, Goal},
    local_network::LocalNetwork,
    process,
    sample::Sample,
    trivial,
};
use std::{path::Path, time::Duration};
use xtask_lib::steps::Steps;

/// How long one task may take.
const LIMIT: Duration = Duration::from_secs(120);

/// Options of `polity run`, and the goals for its time.
struct Case {
    title: &'static str,
    args: [&'static str; 4],
    /// In milliseconds.
    p50_goal: f64,
    p95_goal: Option<f64>,
}

impl Case {
    /// Whether the client may end without output files. With `--wait outcome` it ends after the
    /// first outcome, which no other node has confirmed yet.
    fn may_lack_files(&self) -> bool {
        self.args.contains(&"outcome")
    }
}

const CASES: [Case; 4] = [
    Case {
        title: "warm run, single, to outcome",
        args: ["--verify", "single", "--wait", "outcome"],
        p50_goal: 30.0,
        p95_goal: Some(65.0),
    },
    Case {
        title: "warm run, single, to agreed",
        args: ["--verify", "single", "--wait", "agreed"],
        p50_goal: 30.0,
        p95_goal: Some(65.0),
    },
    Case {
        title: "warm run, 2of3, to agreed",
        args: ["--verify", "2of3", "--wait", "agreed"],
        p50_goal: 60.0,
        p95_goal: None,
    },
    Case {
        title: "warm run, 2of3, to final",
        args: ["--verify", "2of3", "--wait", "final"],
        p50_goal: 150.0,
        p95_goal: Some(400.0),
    },
];

/// Measures all cases, and the baselines.
pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let times = env.full_or_quick(100, 20);
    let mut ours = Vec::new();
    let mut runs_without_files = 0;
    {
        let network = LocalNetwork::start(env, 5, 4)?;
        let program = trivial::write_program(&env.new_dir("program")?)?;
        // Afterwards every node that the draw can choose has compiled the program.
        for _ in 0..15 {
            run_to_final(env, &network, &program, &[])?;
        }
        for case in &CASES {
            let mut taken = Vec::new();
            for _ in 0..times {
                let (took, has_files) = run_task(env, &network, &program, case, &[])?;
                runs_without_files += u64::from(!has_files);
                taken.push(took);
            }
            ours.push(Sample::of_times(&taken)?);
        }
    }
    let baselines = baselines::single(env, steps, times)?;
    let figures = CASES.iter().zip(&ours).map(|(case, sample)| {
        let mut figure = Figure::new(case.title).with_times(sample);
        figure = figure.goal("p50", Goal::AtMost(case.p50_goal));
        if let Some(goal) = case.p95_goal {
            figure = figure.goal("p95", Goal::AtMost(goal));
        }
        figure = figure.note(format!("{times} times"));
        if case.may_lack_files() && runs_without_files > 0 {
            figure = figure.note("without the output on the client's disk");
        }
        baselines.iter().fold(figure, Figure::compared_with)
    });
    Ok(figures.collect())
}

/// The time until one task with 2of3 and these further options is final.
pub(super) fn run_to_final(
    env: &BenchEnv,
    network: &LocalNetwork,
    program: &Path,
    options: &[String],
) -> anyhow::Result<Duration> {
    Ok(run_task(env, network, program, &CASES[3], options)?.0)
}

/// Runs one task with a new input. Returns the time, and whether there was an output file, which is
/// checked after the clock has stopped.
fn run_task(
    env: &BenchEnv,
    network: &LocalNetwork,
    program: &Path,
    case: &Case,
    options: &[String],
) -> anyhow::Result<(Duration, bool)> {
    let numbers = env.unused_numbers(1);
    let (inputs, out) = (env.new_dir("in")?, env.unused_path("out"));
    trivial::write_inputs(&inputs, numbers.clone())?;
    let name = format!("{}.bin", numbers.start);
    let mut command = network.home().polity(&["run"]);
    command.arg(program).arg("--input").arg(inputs.join(&name)).args(["--arg", &name]);
    command.args(case.args).args(options).arg("-o").arg(&out);
    let client = process::run(&env.scratch, &mut command, LIMIT)?;
    let has_files = !case.may_lack_files() || out.join(&name).exists();
    if has_files {
        trivial::check_outputs(&out, numbers)?;
    }
    Ok((client.took, has_files))
}
