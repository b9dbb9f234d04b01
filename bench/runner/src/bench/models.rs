//! The bench `models`: a language model beside llama.cpp, and linear algebra beside native numpy, with
//! one thread. The scripts in `bench/models` measure both sides.

use super::{
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    process,
    python::interpreter_with,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{path::PathBuf, time::Duration};
use xtask_lib::{project::Project, steps::Steps};

pub(super) const RUNNER: (&str, &str) = ("execution", "program");
pub(super) const IMPORTER: (&str, &str) = ("model-import", "import");

const LIMIT: Duration = Duration::from_secs(1800);
const PACKAGES: &str = "gguf==0.19.0 huggingface_hub";
/// Only published as source, so pip builds it for this processor. conda-forge's build lacks AVX.
const LLAMA_CPP: &str = "llama-cpp-python==0.3.38";
/// Prints the directory of the model.
const DOWNLOAD: &str = "\
from huggingface_hub import snapshot_download
files = ['*.json', '*.safetensors']
print(snapshot_download('HuggingFaceTB/SmolLM2-135M-Instruct', allow_patterns=files), end='')
";

pub(super) fn prepare(env: &BenchEnv, steps: &Steps) -> anyhow::Result<()> {
    install(env, steps).map(drop)
}

/// Returns a Python with the peers, and the directory of the model.
fn install(env: &BenchEnv, steps: &Steps) -> anyhow::Result<(PathBuf, String)> {
    let python = interpreter_with(env, steps, PACKAGES)?;
    let settings = Project::find()?.root.join("bench/models/llama_cpp.cmake");
    let mut pip = steps.command(&python);
    pip.env("CMAKE_ARGS", format!("-DCMAKE_PROJECT_llama_cpp_INCLUDE={}", settings.display()));
    // A cached wheel may be for another processor.
    pip.args(["-m", "pip", "install", "--no-cache-dir", "--disable-pip-version-check", LLAMA_CPP]);
    process::run(&env.scratch, &mut pip, LIMIT)?;
    let model = process::run(&env.scratch, steps.command(&python).args(["-c", DOWNLOAD]), LIMIT)?;
    Ok((python, model.stdout))
}

pub(super) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    env.require_python()?;
    let program = env.installed("llama.wasm");
    ensure!(program.exists(), "the model programs are missing; run: cargo xtask models");
    let examples = [env.example(RUNNER.1)?, env.example(IMPORTER.1)?];
    let (python, model) = install(env, steps)?;
    let measure = |script: &str, paths: &[PathBuf]| -> anyhow::Result<Value> {
        let mut command = steps.command(&python);
        command.arg(Project::find()?.root.join("bench/models").join(script)).args(paths);
        command.arg(env.new_dir("models")?).arg(format!("--rounds={}", env.full_or_quick(3, 1)));
        let output = process::run(&env.scratch, &mut command, LIMIT)?.stdout;
        serde_json::from_str(&output).context(output)
    };
    let rates = measure("language.py", &[&examples[..], &[program, model.into()]].concat())?;
    let times = measure("linear_algebra.py", std::slice::from_ref(&env.polity))?;
    let tokens = |phase: &str| {
        let title = format!("SmolLM2-135M in INT8, {phase} tokens");
        let figure = beside(&title, &rates[phase], "llama.cpp", Unit::PerS)?;
        anyhow::Ok(figure.ratio_goal("", Goal::AtLeast(1.0)))
    };
    let algebra = |name: &str| {
        beside(&format!("numpy's {name}, 1,000² in f64"), &times[name], "numpy", Unit::Ms)
    };
    Ok(vec![
        tokens("prompt")?,
        tokens("generation")?,
        algebra("product")?.ratio_goal("", Goal::AtMost(2.0)),
        algebra("solve")?,
        algebra("svd")?,
    ])
}

/// `values` has a number for `polity` and for `peer`.
fn beside(title: &str, values: &Value, peer: &str, unit: Unit) -> anyhow::Result<Figure> {
    let number =
        |name: &str| values[name].as_f64().with_context(|| format!("{values} has no {name}"));
    let other = Figure::new(peer).with("", number(peer)?, unit);
    Ok(Figure::new(title).with("", number("polity")?, unit).compared_with(&other))
}
