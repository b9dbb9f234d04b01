//! Turns a model and its items into the plan of a job, and the job's results into answers.

use crate::groups;
use api::{MaintenanceTask, PinMode, StorageApi};
use bytes::Bytes;
use client::{
    Exit, Failure,
    content::maintenance,
    job::{
        content::Content,
        inputs::{Inputs, TaskDraft},
        order::{self, Plan},
    },
    model::{Model, registry},
    text,
};
use model_format::{Answer, ITEMS_DIR, MAX_FILE_BYTES, MODEL_DIR, OPTIONS_FILE, Options};
use protocol::{Input, TaskTable, limits};
use std::{
    fs, io,
    path::{Path, PathBuf},
};
use tokio::sync::Notify;

/// The items of one job must fit into its task table.
const MAX_JOB_ITEMS: usize = 30_000;
const ANSWER_SUFFIX: &str = ".json";

/// A text, an image or a tensor.
pub struct Item {
    pub name: String,
    pub content: Content,
}

/// All items of one job.
pub struct Batch<'a> {
    pub model: &'a Model,
    pub options: Options,
    pub items: Vec<Item>,
}

/// The file with the answer to an item.
pub struct AnswerFile {
    pub item: String,
    pub path: PathBuf,
}

/// Makes the node fetch the blocks of a model that it lacks. `on_progress` gets bytes.
///
/// # Errors
/// If no node that is online has them.
pub async fn fetch_model(
    node: &impl StorageApi,
    model: &Model,
    on_progress: impl Fn(u64),
) -> Result<(), Failure> {
    let fetch =
        MaintenanceTask::Fetch { root: model.root, mode: PinMode::Recursive, from: Vec::new() };
    // The blocks that link the content add far less than the margin.
    let (max_bytes, too_large) =
        (model.size_bytes() + model.size_bytes() / 8 + (1 << 20), Notify::new());
    let on_progress =
        |bytes, _| if bytes > max_bytes { too_large.notify_one() } else { on_progress(bytes) };
    tokio::select! {
        fetched = maintenance::run(node, fetch, on_progress) => {
            fetched.map(drop).map_err(|failure| registry::unavailable(&model.reference(), failure))
        }
        () = too_large.notified() => {
            let message = format!("{} is larger than its manifest says", model.reference());
            Err(Failure::new(Exit::Unverified, message).next("ask its owner to add it again"))
        }
    }
}

impl Batch<'_> {
    fn options_file(&self) -> Bytes {
        serde_json::to_vec(&self.options).expect("options are JSON").into()
    }

    /// The job for the model's program. `dispute_fuel` is the fuel that validators may spend on a
    /// disputed task.
    ///
    /// # Errors
    /// Which option or item cannot be used.
    pub fn plan(&self, program: &Path, dispute_fuel: u64) -> Result<Plan, Failure> {
        self.check()?;
        let sizes = self.items.iter().map(Item::checked_size).collect::<Result<Vec<_>, _>>()?;
        let cost = |bytes| (bytes, model_import::cost(&self.model.manifest, &self.options, bytes));
        let groups = groups::divide(sizes.into_iter().map(cost), dispute_fuel);
        let mut files = self.items.iter().map(|item| format!("{ITEMS_DIR}/{}", item.name)).zip(0..);
        let tasks = groups.iter().zip(1..).map(|(group, number)| TaskDraft {
            name: format!("group-{number:04}"),
            inputs: files.by_ref().take(group.items).collect(),
            stdin: None,
            params: Vec::new(),
        });
        let contents = self.items.iter().map(|item| item.content.clone());
        let inputs = Inputs {
            contents: contents.chain([Content::Bytes(self.options_file())]).collect(),
            tasks: tasks.collect(),
            common: vec![(OPTIONS_FILE.into(), self.items.len())],
            ..Inputs::default()
        };
        let limits = groups::limits(&groups, dispute_fuel);
        let seed = order::seed(Some(&self.options.seed));
        let plan = Plan::of(order::read_program(program)?, Vec::new(), inputs, limits, seed)?;
        let stored = self.model.files.iter().map(|(name, cid, size_bytes)| Input {
            name: format!("{MODEL_DIR}/{name}"),
            cid: *cid,
            size_bytes: *size_bytes,
        });
        plan.with_stored_inputs(stored.collect())
    }

    fn check(&self) -> Result<(), Failure> {
        let Options { max_tokens, temperature, top_p, ref stop, .. } = self.options;
        if self.items.len() > MAX_JOB_ITEMS {
            let [count, max] =
                [self.items.len(), MAX_JOB_ITEMS].map(|it| text::format_number(it as u64));
            return Err(Failure::usage(format!("{count} inputs; one job can have at most {max}"))
                .next("split them into several runs"));
        }
        let rules = [
            (!self.items.is_empty(), "there is no input"),
            (max_tokens > 0, "the maximum number of tokens must be at least 1"),
            ((0.0..=2.0).contains(&temperature), "the temperature must be from 0 to 2"),
            (top_p > 0.0 && top_p <= 1.0, "top-p must be above 0 and at most 1"),
            (!stop.iter().any(String::is_empty), "a stop text must not be empty"),
        ];
        let broken = rules.into_iter().find(|(holds, _)| !holds);
        broken.map_or(Ok(()), |(_, rule)| Err(Failure::usage(rule)))
    }
}

impl Item {
    fn checked_size(&self) -> Result<u64, Failure> {
        let size_bytes = match &self.content {
            Content::Bytes(bytes) => bytes.len() as u64,
            Content::Stored(root) => root.size_bytes,
            Content::File(path) => {
                path.metadata().map_err(|error| Failure::file(path, &error))?.len()
            }
        };
        let (cause, next) = if size_bytes > MAX_FILE_BYTES {
            ("is larger than 1 GiB", "split it")
        } else if self.name.len() + ITEMS_DIR.len() + ANSWER_SUFFIX.len() > limits::NAME_BYTES {
            ("has too long a name", "rename it")
        } else {
            return Ok(size_bytes);
        };
        Err(Failure::usage(format!("{} {cause}", text::escape(&self.name))).next(next))
    }
}

impl AnswerFile {
    /// The answers of a batch's job in its directory of results, in the order of the items.
    pub fn all(table: &TaskTable, dir: &Path) -> Vec<Self> {
        let prefix = format!("{ITEMS_DIR}/");
        let mut files = Vec::new();
        for task in table.tasks() {
            let dir = if table.len() == 1 { dir.into() } else { dir.join(&task.name) };
            for item in task.inputs.iter().filter_map(|input| input.name.strip_prefix(&prefix)) {
                let path = dir.join(format!("{item}{ANSWER_SUFFIX}"));
                files.push(Self { item: item.into(), path });
            }
        }
        files
    }

    /// `None` if the item's task has no result, or ended before this item.
    ///
    /// # Errors
    /// If the file cannot be read, or is not an answer.
    pub fn read(&self) -> Result<Option<Answer>, Failure> {
        match fs::read(&self.path) {
            Ok(json) => serde_json::from_slice(&json).map(Some).map_err(|error| {
                let message = format!("{} is not an answer: {error}", text::path(&self.path));
                Failure::new(Exit::Unverified, message)
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Failure::file(&self.path, &error)),
        }
    }
}
