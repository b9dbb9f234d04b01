//! `polity notebook`: prints the script that runs a notebook. The Python package asks for it, too.

use crate::context::Context;
use client::{
    exit::Exit,
    failure::Failure,
    job::script::{self, notebook::Notebook},
};
use serde_json::json;
use std::path::PathBuf;

const AFTER: &str = "\
'polity run' sends this script in place of the notebook. It has the code cells,
but no outputs. With it, 'polity verify --rerun' needs no notebook.

With --json the command also lists the modules that travel with the script.

Examples:
  polity notebook analysis.ipynb > analysis-as-run.py";

/// `polity notebook`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// A Jupyter notebook in Python
    #[arg(value_name = "FILE.ipynb")]
    file: PathBuf,
    /// Print the script as sent with --param, which overrides the cell tagged 'parameters'
    #[arg(long)]
    with_parameters: bool,
}

pub(super) fn run(args: &Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let notebook = Notebook::read(&args.file)?;
    let text =
        if args.with_parameters { notebook.script_with_parameters() } else { notebook.script() };
    if context.out.json {
        let found = script::modules_of(&args.file, &notebook)?;
        let modules: Vec<_> = found.files.keys().collect();
        let withheld: Vec<_> = found.withheld.keys().collect();
        let report = json!({ "script": text, "modules": modules, "withheld": withheld });
        context.out.data(&report, String::new)?;
    } else {
        context.out.program_output(text.as_bytes())?;
    }
    Ok(Exit::Success)
}
