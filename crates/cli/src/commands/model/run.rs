//! `polity model run`: orders a job that answers prompts or files with a model.

use super::{answers, generation_options::GenerationOptions};
use crate::{
    content::bar::Bar,
    context::Context,
    installing::models::program_file,
    local_node::connect,
    options::local_path,
    ordering::{
        conclude::Ending,
        input_options::InputOptions,
        job::{limit_options, origin::RunOrigin},
        job_plan::stem,
        order_job::{OrderRequest, order_with_dir},
        private_job,
        run_options::{ExecutionOptions, ResultOptions},
    },
    terminal::out::Out,
};
use client::{
    Session,
    exit::Exit,
    failure::Failure,
    job::{content::Content, earlier_results::EarlierResults, files, order::Plan, results},
    model::{Model, program::ModelProgram},
    run::Reuse,
};
use inference::{AnswerFile, Batch, Item, fetch_model};
use model_format::{Options, Purpose};
use protocol::Distinct;
use std::{
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

const MAX_STDIN_BYTES: u64 = 64 << 20;

const AFTER: &str = "\
The nodes that run or check a task see its prompts and files, and any member of
your network can fetch them, unless the job is --private.

Each input gets a file NAME.json with its answer. Inputs are grouped into tasks;
no answer depends on its group. The exit codes are those of 'polity run':
1 means that the model refused an input.

Examples:
  polity model run smol --prompt 'Why is the sky blue?' -o out
  polity model run smol@^1 --prompt - --temperature 0.7 --seed a
  polity model run minilm --each 'texts/*.txt' --verify 2of3 -o out";

/// `polity model run`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER, mut_args = describe_computed_limit)]
pub(in crate::commands) struct Args {
    /// NAME, NAME@VERSION or OWNER/NAME
    model: String,
    /// A text for the model; - reads it from stdin. Can be given several times
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, required_unless_present = "each")]
    prompt: Vec<String>,
    /// Texts, images or tensors, one in each file. Give paths, quoted patterns such as
    /// 'texts/*.txt',
    /// - for a list of paths on stdin, or @LIST for a file with such a list
    #[arg(long, value_name = "GLOB|-|@LIST", num_args = 1.., conflicts_with = "prompt")]
    each: Vec<String>,
    #[command(flatten)]
    earlier: InputOptions,
    /// For embeddings: put this before every text, such as 'query: '. Default: the model's prefix
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    prefix: Option<String>,
    /// Take texts exactly as they are, in UTF-8: keep outer spaces and CRLF, and accept blank texts
    #[arg(long)]
    verbatim: bool,
    /// Directory for the answers and the receipt. Default: a new one in the working directory
    #[arg(short, long, value_name = "DIR", value_parser = local_path::parser())]
    output: Option<PathBuf>,
    /// Write verify.html beside the receipt: a page that lets anybody verify it in a browser
    #[arg(long)]
    with_page: bool,
    /// Run every task, even if its result is known
    #[arg(long)]
    fresh: bool,
    /// If the job succeeds, have the owners of most validators repeat it, as 'polity witness' does
    #[arg(long)]
    witness: bool,
    #[command(flatten)]
    generation: GenerationOptions,
    #[command(flatten)]
    execution: ExecutionOptions,
    /// Keep prompts, files and answers among your nodes and those of --owner. These compare their
    /// results, and nobody else audits them
    #[arg(long, help_heading = "When and where they run")]
    private: bool,
}

fn describe_computed_limit(arg: clap::Arg) -> clap::Arg {
    let is_limit = ["fuel", "memory", "output_limit", "wall"].contains(&arg.get_id().as_str());
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    match help.split_once("Default:").filter(|_| is_limit) {
        Some((what, _)) => {
            arg.help(format!("{what}Default: computed from the model and the inputs"))
        }
        None => arg,
    }
}

impl Args {
    fn items(&self, out: Out) -> Result<Vec<Item>, Failure> {
        if self.prompt.is_empty() {
            let mut earlier = EarlierResults::new(self.earlier.policy(None));
            let paths =
                files::all_checked(&self.each, &files::PatternOptions::default(), &mut earlier)?;
            earlier.into_notes().iter().for_each(|note| out.print_message(note));
            if let Some(dir) = &self.output {
                results::check_inputs_are_elsewhere(dir, paths.iter().map(PathBuf::as_path))?;
            }
            let item = |(name, path)| Item { name, content: Content::File(path) };
            return Ok(files::with_distinct_names(paths)?.into_iter().map(item).collect());
        }
        let item = |(prompt, number): (&String, usize)| {
            let bytes = if prompt == "-" { read_stdin()? } else { prompt.clone().into() };
            if !self.verbatim && bytes.trim_ascii().is_empty() {
                return Err(Failure::usage("the prompt is empty").next("give a text with --prompt"));
            }
            let name =
                if self.prompt.len() == 1 { "prompt".into() } else { format!("prompt-{number}") };
            Ok(Item { name, content: Content::Bytes(bytes.into()) })
        };
        self.prompt.iter().zip(1..).map(item).collect()
    }
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (data, out, items) = (context.data()?, context.out, args.items(context.out)?);
    let Session { node, home, .. } = Session::open(connect::node(&data)?, &data).await?;
    let node = Arc::new(node);
    let model = Model::find(node.clone(), &args.model).await?;
    let reads_files =
        matches!(model.manifest.purpose, Purpose::ImageClassification | Purpose::Tensors);
    if reads_files && !args.prompt.is_empty() {
        return Err(Failure::usage(format!("{} does not read text", model.reference()))
            .next("name its images or tensors with --each"));
    }
    if args.prefix.is_some() && model.manifest.purpose != Purpose::TextEmbedding {
        return Err(Failure::usage(format!("{} does not embed texts", model.reference()))
            .next("leave out --prefix"));
    }
    let options = Options {
        prefix: args.prefix,
        verbatim: args.verbatim,
        ..args.generation.options(&model)?
    };
    let batch = Batch { options, model: &model, items };
    let program = program_file(ModelProgram::of(&model.manifest.architecture), context).await?;
    let mut plan = batch.plan(&program, home.genesis.params.verdict_fuel)?;
    if args.private {
        plan = Plan { limits: private_job::rounded_up(plan.limits), ..plan }.into_private(true)?;
    }
    let plan = Plan { limits: args.execution.limits(plan.limits), ..plan };
    limit_options::warn_of_tiny_memory(args.execution.memory, out);
    limit_options::check(&plan.limits)?;
    let (run, name_base) = (plan.run(), stem(Path::new(&model.name)));
    let dir = args.output.unwrap_or_else(|| results::default_dir(&name_base, run));
    results::check_output_dir(&dir, &run)?;

    let bar = Bar::new(out, None);
    let fetched =
        fetch_model(&*node, &model, |bytes| bar.set(bytes, Some(model.size_bytes()))).await;
    bar.close();
    fetched?;
    out.print_message(match home.status.distinct {
        Distinct::Nodes => "The executors see your prompts and files; all are on this machine.",
        Distinct::Owners if args.private => "The executors see your prompts and files.",
        Distinct::Owners => {
            "The executors see your prompts and files, and any member can fetch them."
        }
    });
    let table = plan.table.clone();
    let request = OrderRequest {
        plan,
        has_default_limits: false,
        execution: args.execution,
        old_verification: false,
        result_options: ResultOptions {
            output: Some(dir),
            witness: args.witness,
            with_page: args.with_page,
            ..ResultOptions::default()
        },
        origin: RunOrigin::default(),
        name_base,
        program_name: None,
        reuse: if args.fresh { Reuse::Nothing } else { Reuse::Known },
        dry_run: false,
    };
    // The answers take the place of the job's own JSON.
    let mut messages_only = out;
    messages_only.json = false;
    let Ending { exit, dir, .. } = order_with_dir(request, &data, messages_only).await?;
    if let Some(dir) = dir {
        answers::print(&model, &dir, &AnswerFile::all(&table, &dir), out)?;
    }
    Ok(exit)
}

fn read_stdin() -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = io::stdin().take(MAX_STDIN_BYTES + 1).read_to_end(&mut bytes);
    if read.map_err(|error| Failure::file(Path::new("stdin"), &error))? as u64 > MAX_STDIN_BYTES {
        return Err(Failure::usage("stdin has more than 64 MiB").next("give a shorter prompt"));
    }
    Ok(bytes)
}
