//! The bench `models`: the model programs beside llama.cpp and onnxruntime, with one thread. The
//! scripts in `bench/models` measure both sides.

use super::{
    baselines::interpreter_with,
    bench_env::BenchEnv,
    figure::{Figure, Goal, Unit},
    process,
};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::{path::PathBuf, process::Command, time::Duration};
use xtask_lib::{project::Project, steps::Steps};

pub(crate) const RUNNER: (&str, &str) = ("execution", "program");
pub(crate) const IMPORTER: (&str, &str) = ("model-import", "import");

const LIMIT: Duration = Duration::from_secs(1800);
const PACKAGES: &str =
    "gguf==0.19.0 huggingface_hub onnx onnxruntime==1.32.0 safetensors tokenizers==0.23.3";
/// Only published as source, so pip builds it for this processor. conda-forge's build lacks AVX.
const LLAMA_CPP: &str = "llama-cpp-python==0.3.38";

pub(crate) fn run(env: &BenchEnv, steps: &Steps) -> anyhow::Result<Vec<Figure>> {
    let scripts = Scripts::install(env, steps)?;
    if env.summary {
        return speeds(&scripts.measure("language.py", "llama.wasm", &["--summary"])?, &["INT8"]);
    }
    let mut figures = language(&scripts.measure("language.py", "llama.wasm", &[])?)?;
    figures.extend(onnx(&scripts.measure("onnx_models.py", "onnx.wasm", &[])?)?);
    let mut script = scripts.command("commands.py");
    figures.extend(commands(&scripts.results(script.arg(&env.polity))?)?);
    Ok(figures)
}

fn commands(results: &Value) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for (name, goal) in [("product", Some(Goal::AtMost(2.0))), ("solve", None), ("svd", None)] {
        let title = format!("numpy's {name}, 1,000² in f64");
        figures.push(beside(&title, &results[name], "numpy", Unit::Ms, goal)?);
    }
    let (title, target) = ("a warm `model run` whose task ends at once", "the design's target");
    let start = serde_json::json!({ "polity": results["start"], target: 300 });
    figures.push(beside(title, &start, target, Unit::Ms, Some(Goal::AtMost(1.0)))?);
    Ok(figures)
}

fn speeds(results: &Value, precisions: &[&str]) -> anyhow::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for precision in precisions {
        for phase in ["prompt", "generation"] {
            let title = format!("SmolLM2-135M in {precision}, tokens of the {phase}");
            let rates = &results[precision.to_lowercase()][phase];
            figures.push(beside(&title, rates, "llama.cpp", Unit::PerS, Some(Goal::AtLeast(1.0)))?);
        }
    }
    Ok(figures)
}

fn language(results: &Value) -> anyhow::Result<Vec<Figure>> {
    let mut figures = speeds(results, &["INT8", "INT4"])?;
    let mut perplexity = Figure::new("SmolLM2-135M, perplexity of the start of the GPL 3");
    for precision in ["FP32", "FP16", "BF16", "INT8", "INT4"] {
        let value = number(&results[precision.to_lowercase()], "perplexity")?;
        perplexity = perplexity.with(precision, value, Unit::Ratio);
    }
    figures.push(perplexity);
    Ok(figures)
}

fn onnx(results: &Value) -> anyhow::Result<Vec<Figure>> {
    let models = [
        ("minilm", "MiniLM, 128 tokens", Some(Goal::AtMost(1.5))),
        ("resnet18", "ResNet-18, one image", None),
    ];
    let figures = models.into_iter().map(|(name, title, goal)| {
        let difference = number(&results[name], "difference")?;
        let figure = beside(title, &results[name], "onnxruntime", Unit::Ms, goal)?;
        Ok(figure.note(format!("results differ by at most {difference:.1e}")))
    });
    figures.collect()
}

/// `values` has a number for `polity` and for `peer`. The goal is for their ratio.
fn beside(
    title: &str,
    values: &Value,
    peer: &str,
    unit: Unit,
    goal: Option<Goal>,
) -> anyhow::Result<Figure> {
    let other = Figure::new(peer).with("", number(values, peer)?, unit);
    let figure = Figure::new(title).with("", number(values, "polity")?, unit);
    Ok(figure.compared_with(&other).headline(title, "", &other, goal))
}

fn number(values: &Value, name: &str) -> anyhow::Result<f64> {
    values[name].as_f64().with_context(|| format!("{values} has no number {name}"))
}

struct Scripts<'a> {
    env: &'a BenchEnv,
    steps: &'a Steps,
    python: PathBuf,
    directory: PathBuf,
    programs: PathBuf,
}

impl<'a> Scripts<'a> {
    fn install(env: &'a BenchEnv, steps: &'a Steps) -> anyhow::Result<Self> {
        let project = Project::find()?;
        let (directory, programs) = (project.root.join("bench/models"), project.interpreters());
        let is_built = programs.join("llama.wasm").exists();
        ensure!(is_built, "the model programs are missing; run: cargo xtask models");
        let python = interpreter_with(env, steps, PACKAGES)?;
        let settings = directory.join("llama_cpp.cmake");
        let mut pip = steps.command(&python);
        pip.env("CMAKE_ARGS", format!("-DCMAKE_PROJECT_llama_cpp_INCLUDE={}", settings.display()));
        // A cached wheel may be for another processor.
        pip.args([
            "-m",
            "pip",
            "install",
            "--no-cache-dir",
            "--disable-pip-version-check",
            LLAMA_CPP,
        ]);
        process::run(&env.scratch, &mut pip, LIMIT)?;
        Ok(Self { env, steps, python, directory, programs })
    }

    fn measure(&self, script: &str, program: &str, options: &[&str]) -> anyhow::Result<Value> {
        let (env, mut command) = (self.env, self.command(script));
        command.args(options).args([env.example(RUNNER.1)?, env.example(IMPORTER.1)?]);
        self.results(command.arg(self.programs.join(program)))
    }

    fn command(&self, script: &str) -> Command {
        let mut command = self.steps.command(&self.python);
        command.arg(self.directory.join(script));
        command
    }

    fn results(&self, command: &mut Command) -> anyhow::Result<Value> {
        let env = self.env;
        command.arg(env.new_dir("models")?);
        command.arg(if env.summary || env.quick { "--rounds=2" } else { "--rounds=5" });
        let output = process::run(&env.scratch, command, LIMIT)?.stdout;
        serde_json::from_str(&output).context(output)
    }
}
