//! The options that describe the code of a stage. `pipe`, `try` and `swap` share them.

use client::{
    failure::Failure,
    flow::{CodeDraft, StageProgram},
    job::argument,
};
use std::{env, path::PathBuf};

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
pub(super) struct CodeOptions {
    /// An argument for the program; repeat the option for more
    #[arg(long = "arg", value_name = "TEXT", allow_hyphen_values = true)]
    args: Vec<String>,
    /// An option for the program, which gets it as --NAME=VALUE. NAME alone means NAME=true
    #[arg(long, value_name = "NAME=VALUE", value_parser = option)]
    with: Vec<(String, String)>,
    /// A variable for the program's environment. NAME alone copies the value from your environment.
    /// Everybody who runs or verifies the stage can read it
    #[arg(long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// A file or directory that the program finds in /in; repeat the option for more
    #[arg(long, value_name = "PATH")]
    input: Vec<PathBuf>,
    /// A pip requirements file with the packages that the script imports
    #[arg(long, value_name = "FILE")]
    requirements: Option<PathBuf>,
    /// The rules, which the program finds in /in/rules
    #[arg(long, value_name = "FILE")]
    rules: Option<PathBuf>,
}

fn option(text: &str) -> Result<(String, String), String> {
    match text.split_once('=').unwrap_or((text, "true")) {
        ("", _) => Err("write NAME=VALUE, such as size=1m".into()),
        (name, value) => Ok((name.into(), value.into())),
    }
}

impl CodeOptions {
    /// The code with these options and this program.
    pub(super) fn draft(self, run: Option<&str>) -> Result<CodeDraft, Failure> {
        Ok(CodeDraft {
            run: run.map(|typed| StageProgram::find(typed, |path| path.into())).transpose()?,
            args: self.args,
            with: self.with,
            env: argument::variables(&self.env, |name| env::var(name).ok())?,
            files: self.input,
            requirements: self.requirements,
            rules: self.rules,
        })
    }
}
