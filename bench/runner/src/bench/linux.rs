//! The bench `linux`: scripts as Linux tasks, beside the same packages outside Polity.

use super::{
    bench_env::BenchEnv,
    conda::CondaProject,
    figure::{Figure, Goal, Unit},
    sample::geometric_mean,
};
use anyhow::Context as _;
use xtask_lib::{background_node::BackgroundNode, included::entries, steps::Steps};

/// The name of a language, the extension of its scripts, and its interpreter.
const LANGUAGES: [(&str, &str, &str); 2] = [("Python", "py", "python"), ("R", "R", "Rscript")];

fn project(env: &BenchEnv) -> anyhow::Result<CondaProject<'_>> {
    CondaProject::copy(env, "linux", &["bench/programs", "bench/linux"])?.installed()
}

pub(super) fn prepare(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<()> {
    project(env).map(drop)
}

pub(super) fn run(env: &BenchEnv, _steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let project = project(env)?;
    let node = BackgroundNode::new(&env.polity, &env.new_dir("home")?);
    let mut figures = Vec::new();
    for (language, extension, interpreter) in LANGUAGES {
        let mut scripts = entries(&project.dir)?;
        scripts.retain(|script| script.extension().is_some_and(|found| found == extension));
        if env.quick {
            scripts.truncate(1);
        }
        let mut ours_ms = Vec::new();
        let mut plain_ms = Vec::new();
        for script in &scripts {
            let name = script.file_name().and_then(|name| name.to_str()).context("no name")?;
            let time_both = || {
                let mut run = node.polity(&["run", name, "--linux", "--fresh", "-o"]);
                let ours = project.time(run.arg(env.unused_path("out")))?;
                anyhow::Ok((ours, project.time_plain(&[interpreter, name])?))
            };
            // Afterwards both sides have the script's packages in memory.
            time_both()?;
            let (ours, plain) = time_both()?;
            ours_ms.push(ours.as_secs_f64() * 1e3);
            plain_ms.push(plain.as_secs_f64() * 1e3);
        }
        let plain = Figure::new("outside Polity").with("", geometric_mean(&plain_ms), Unit::Ms);
        let figure =
            Figure::new(format!("{} scripts in {language}, geometric mean", scripts.len()))
                .with("", geometric_mean(&ours_ms), Unit::Ms)
                .compared_with(&plain)
                .ratio_goal("", Goal::AtMost(1.1));
        figures.push(figure.printed());
    }
    Ok(figures)
}
