//! `polity demo --model`: asks a language model until the nodes with a cheaper one are caught.

use super::{Demo, liars::Liar};
use crate::local_node::connect;
use api::NodeApi;
use client::{
    data::DataDir, exit::Exit, failure::Failure, model::program::LLAMA, text, verify::RerunInputs,
};
use std::{fs, process::Stdio};
use tokio::process::Command;

pub(super) const DEFAULT_SOURCE: &str = "HuggingFaceTB/SmolLM2-135M-Instruct";
const NAME: &str = "demo@1.0.0";
const COUNTRIES: [&str; 6] = ["France", "Japan", "Italy", "Egypt", "Spain", "Norway"];
/// Even among 16 nodes, a draw misses a node this many times in only one of a million demos.
const MAX_QUESTIONS: usize = 200;

impl Demo<'_> {
    /// Leaves the last answer in `out`, and returns the files that every task needs to run again.
    pub(super) async fn ask_model(
        &self,
        source: &str,
        data: &DataDir,
        liars: &[Liar],
    ) -> Result<RerunInputs, Failure> {
        self.step("The first owner adds a language model");
        let mut add = polity(data, &["model", "add", NAME, "--quantize", "int8", "--", source])?;
        output(add.stderr(Stdio::inherit())).await?;
        let (copy, out) = (self.dir.join("model"), self.dir.join("out"));
        output(polity(data, &["get", NAME, "-o"])?.arg(&copy)).await?;

        self.step("Questions: nodes of two different owners must agree on every answer");
        let (node, mut inputs) = (connect::node(data)?, vec![copy, out.clone()]);
        for (number, country) in COUNTRIES.iter().cycle().take(MAX_QUESTIONS).enumerate() {
            if number > 0 {
                let earlier = self.dir.join(format!("out-{number}"));
                fs::rename(&out, &earlier).map_err(|error| Failure::file(&out, &error))?;
                inputs.push(earlier);
            }
            let question = format!("What is the capital of {country}?");
            let mut ask = polity(data, &["model", "run", NAME, "--fresh", "--verify", "2of3"])?;
            ask.args(["--max-tokens", "16", "--stop", ".", "--prompt", &question, "-o"]).arg(&out);
            let answer = output(&mut ask).await?;
            self.print_indented(&format!("{question}  {}.", text::escape(answer.trim())));
            let evidence = node.evidence().await?;
            if liars.iter().all(|liar| evidence.iter().any(|it| it.finding.node == liar.node)) {
                break;
            }
        }
        Ok(RerunInputs { program: LLAMA.find(), inputs, ..RerunInputs::default() })
    }
}

/// A command of this program for one node. It ends with the demo.
fn polity(data: &DataDir, args: &[&str]) -> Result<Command, Failure> {
    let mut command = Command::new(std::env::current_exe().map_err(Failure::internal)?);
    command.arg("--data").arg(data.root()).args(args).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Ok(command)
}

async fn output(command: &mut Command) -> Result<String, Failure> {
    let child = command.spawn().map_err(Failure::internal)?;
    let done = child.wait_with_output().await.map_err(Failure::internal)?;
    if done.status.success() {
        return Ok(String::from_utf8_lossy(&done.stdout).into());
    }
    let message = format!("the demo cannot continue\n{}", String::from_utf8_lossy(&done.stderr));
    Err(Failure::new(Exit::Refused, message.trim_end()))
}
