//! `polity model …`: adds models to the catalog, and runs them.

mod add;
mod answers;
mod describe;
mod embedding_options;
mod generation_options;
mod list;
mod run;
mod serve;

use crate::{content::names, context::Context, local_node::connect};
use client::{exit::Exit, failure::Failure, model::registry};

const AFTER: &str = "\
A model has a name and a version in the catalog, like other content. NAME means
its highest version, and OWNER/NAME is another owner's model.

Examples:
  polity install models
  polity model add smol@1.0.0 HuggingFaceTB/SmolLM2-135M-Instruct
  polity model run smol --prompt 'Why is the sky blue?' -o out
  polity model list
  polity model describe smol
  polity model remove smol@1.0.0";

/// `polity model`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(super) enum Command {
    /// Add a model from the Hugging Face Hub, a folder or a file
    Add(add::Args),
    /// Answer prompts or files with a model, and get a receipt
    Run(Box<run::Args>),
    /// Serve all models to clients of OpenAI's API
    Serve(serve::Args),
    /// List the models of all owners
    List,
    /// Show the source, licence, precision and files of a model
    Describe {
        /// NAME or NAME@VERSION
        #[arg(value_name = "MODEL")]
        model: String,
    },
    /// Delete a version of a model from the catalog
    Remove {
        /// NAME@VERSION
        #[arg(value_name = "MODEL", required = true)]
        models: Vec<String>,
    },
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    match command {
        Command::Add(args) => add::run(args, context).await,
        Command::Run(args) => run::run(*args, context).await,
        Command::Serve(args) => serve::run(args, context).await,
        Command::List => list::run(context).await,
        Command::Describe { model } => describe::run(&model, context).await,
        Command::Remove { models } => remove(models, context).await,
    }
}

async fn remove(models: Vec<String>, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = connect::node(&context.data()?)?;
    for model in &models {
        let entry = registry::entry(&node, model).await?;
        if entry.version.is_some() && !model.contains('@') {
            let highest = client::text::shell_quote(&entry.reference);
            return Err(Failure::usage("name the version that you want to remove").next(format!(
                "to remove the highest version, run: polity model remove {highest}"
            )));
        }
    }
    names::remove(models, context).await
}
