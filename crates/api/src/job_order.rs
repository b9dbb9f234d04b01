//! An order for a job as people write it: JSON with names and CIDs, which the node completes and
//! signs.

use crate::{ApiError, Code, ProgramName, path::JOBS_PATH, request::list::AddTasks};
use objects::Cid;
use protocol::{
    Common, Input, InputPlace, JobId, Kind, Limits, NodeRequirements, Placement, Priority,
    TaskIndex, TaskSpec, TaskTable, Time, Verification, accounts::Amount, case_name,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a job should do. Everything but the program has the same default as in `polity run`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct JobOrder {
    /// The program: the CID of a WebAssembly file, `python` or `javascript`.
    pub program: ProgramName,
    /// `standing` for an order to which tasks are added later, with `POST /v1/jobs/{job}/tasks`. It
    /// has no `tasks`, `arguments`, `inputs` or `environment` of its own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kind: Kind,
    /// For the kind `private`: the name under which its files went to `POST /v1/uploads/{upload}`.
    /// The job runs on nodes of this owner and of `needs.owners`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<String>,
    /// Arguments after the program's name. `{}` stands for the name of the task, and `{x}` for its
    /// parameter `x`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
    /// Files that every task finds in `/in` besides its own, by path.
    #[serde(default, with = "crate::named", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::name_schemas::inputs"))]
    pub inputs: Vec<(String, Cid)>,
    /// For scripts: the paths under which the working directory lists inputs or directories of
    /// inputs, such as `{"a.csv": "data/a.csv"}`. `null` leaves one out. All still open by their
    /// names. It has no effect until the `script_engine` in the node's status is ready.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub input_places: BTreeMap<String, Option<String>>,
    /// Environment variables of every task. They do not change the names of tasks.
    #[serde(default, with = "crate::named", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::name_schemas::environment"))]
    pub environment: Vec<(String, String)>,
    /// The tasks. Default: one task without inputs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    #[serde(deserialize_with = "protocol::json_object::optional_list")]
    pub tasks: Option<Vec<TaskOrder>>,
    /// How many replicas must agree: `single`, or K`of`N such as `2of3`. Default: the best that the
    /// connected owners allow.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        with = "crate::verify_text::optional"
    )]
    #[cfg_attr(
        feature = "schema",
        schemars(
            with = "Option<String>",
            regex(pattern = r"^(single|[1-9][0-9]?of[1-9][0-9]?)$"),
            extend("format" = "k-of-n")
        )
    )]
    pub verify: Option<Verification>,
    /// How the executors are drawn. Default: `fast`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<Placement>,
    /// Any text. It seeds the random numbers of the tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<String>,
    /// The limits of each task.
    #[serde(default, skip_serializing_if = "LimitsOrder::is_default")]
    #[serde(deserialize_with = "protocol::json_object::one")]
    pub limits: LimitsOrder,
    /// How long the job may take, in milliseconds. Default: a day, and more for long tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub timeout_ms: Option<u64>,
    /// Jobs of the same node that must succeed before this one starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<JobId>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub priority: Priority,
    /// When the job should be done, in milliseconds since 1970-01-01 UTC. Among jobs of equal
    /// priority, the earliest deadline goes first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
    /// Requirements for the nodes that run the job.
    #[serde(default, skip_serializing_if = "is_default")]
    #[serde(deserialize_with = "protocol::json_object::one")]
    pub needs: NodeRequirements,
    /// What the owner pays to other owners for a billion units of fuel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Amount>,
    /// The cost at which the job stops. It needs a price.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Amount>,
    /// Turns on checkpoints: a task that exits with 85 runs again with the files that it wrote, in
    /// at most this many segments. The limits apply to each segment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub segments: Option<u32>,
    /// With `segments`: the size of all states at which no further segment starts. Default: 64 GiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_limit_bytes: Option<u64>,
    /// Any text that is new for each job. If the node has a job that was ordered with the same key,
    /// it answers with that one and starts none. So a client that got no answer can repeat its
    /// request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = crate::path::IDEMPOTENCY_KEY_CHARS)))]
    pub idempotency_key: Option<String>,
}

/// One task of a [`JobOrder`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct TaskOrder {
    /// Its name, which no other task has. Default: the name of its only input, its parameters, or
    /// its number.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::name_schemas::task"))]
    pub name: Option<String>,
    /// The files that the program finds in `/in`, by path.
    #[serde(with = "crate::named", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::name_schemas::inputs"))]
    pub inputs: Vec<(String, Cid)>,
    /// The file that the program reads from stdin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdin: Option<Cid>,
    /// Its parameters: the program's environment, and `{x}` in the arguments.
    #[serde(with = "crate::named", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::name_schemas::parameters"))]
    pub parameters: Vec<(String, String)>,
}

/// The limits that differ from the default: none if only the owner's nodes can run the job, or else
/// [`Limits::default`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct LimitsOrder {
    /// Units of work: about one for each WebAssembly instruction.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub fuel: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// Everything that a task writes: files, stdout and stderr together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<u64>,
    /// Wall time of one replica, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub wall_ms: Option<u64>,
}

/// A job that the node has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OrderedJob {
    pub job: JobId,
    /// Number of tasks.
    pub tasks: u32,
    /// How many replicas must agree.
    #[serde(with = "crate::verify_text")]
    #[cfg_attr(
        feature = "schema",
        schemars(with = "String", regex(pattern = r"^(single|[1-9][0-9]?of[1-9][0-9]?)$"))
    )]
    pub verify: Verification,
    /// The reason for that, in words.
    pub verify_reason: String,
    pub placement: Placement,
    /// The time after which results are no longer accepted.
    pub expires: Time,
    /// Whether an earlier request with the same idempotency key had ordered the job.
    #[serde(default)]
    pub repeated: bool,
    pub paths: JobPaths,
}

/// The paths at which a client can follow a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JobPaths {
    /// The state of the job and its tasks.
    pub state: String,
    /// Its events, one JSON object per line, until the job is finished.
    pub events: String,
    /// What its tasks wrote.
    pub results: String,
    /// The receipt, once the job is finished.
    pub receipt: String,
}

impl JobPaths {
    pub fn of(job: &JobId) -> Self {
        let state = format!("{JOBS_PATH}/{job}");
        let below = |name: &str| format!("{state}/{name}");
        Self {
            events: below("events"),
            results: below("results"),
            receipt: below("receipt"),
            state,
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl LimitsOrder {
    fn is_default(&self) -> bool {
        is_default(self)
    }

    /// All limits, with the default for those that the order does not name.
    pub fn limits(&self) -> Limits {
        self.with_defaults(Limits::default())
    }

    /// All limits, with `defaults` for those that the order does not name.
    pub fn with_defaults(&self, defaults: Limits) -> Limits {
        Limits {
            fuel: self.fuel.unwrap_or(defaults.fuel),
            memory_bytes: self.memory_bytes.unwrap_or(defaults.memory_bytes),
            output_bytes: self.output_bytes.unwrap_or(defaults.output_bytes),
            wall_ms: self.wall_ms.unwrap_or(defaults.wall_ms),
        }
    }
}

impl JobOrder {
    /// An order for one task without inputs, with every default.
    pub fn of(program: impl Into<ProgramName>) -> Self {
        Self {
            program: program.into(),
            kind: Kind::default(),
            arguments: Vec::new(),
            inputs: Vec::new(),
            input_places: BTreeMap::new(),
            environment: Vec::new(),
            tasks: None,
            verify: None,
            placement: None,
            seed: None,
            limits: LimitsOrder::default(),
            timeout_ms: None,
            after: Vec::new(),
            priority: Priority::default(),
            deadline: None,
            needs: NodeRequirements::default(),
            price: None,
            budget: None,
            segments: None,
            state_limit_bytes: None,
            idempotency_key: None,
            upload: None,
        }
    }

    /// The task table. `size_of` gives the size of an input in bytes.
    ///
    /// # Errors
    /// [`Code::Refused`] with the name or count that is out of bounds.
    pub fn table(&self, size_of: impl Fn(&Cid) -> u64) -> Result<TaskTable, ApiError> {
        if self.kind.accepts_tasks() {
            let has_none =
                self.arguments.is_empty() && self.inputs.is_empty() && self.environment.is_empty();
            if self.tasks.is_none() && self.input_places.is_empty() && has_none {
                return Ok(TaskTable::of(Vec::new(), Vec::new()));
            }
            let message = "a standing order has no 'tasks', 'arguments', 'inputs' or 'environment' of its own";
            return Err(ApiError::new(Code::Refused, message)
                .next(format!("add them afterwards with POST {JOBS_PATH}/JOB/tasks")));
        }
        let one = [TaskOrder::default()];
        let tasks = self.tasks.as_deref().unwrap_or(&one);
        if tasks.is_empty() {
            return Err(ApiError::new(Code::Malformed, "the order's list of tasks is empty")
                .next("leave 'tasks' out to run the program once without inputs"));
        }
        let name = |at, task: &TaskOrder| task.default_name(at, tasks.len());
        let places = self.input_places.clone().into_iter();
        let places = places.map(|(name, path)| InputPlace { name, path }).collect();
        let common = Common { places, ..common_of(&self.inputs, &self.environment, &size_of) };
        table_of(&self.arguments, common, tasks, name, size_of)
    }
}

fn common_of(
    inputs: &[(String, Cid)],
    environment: &[(String, String)],
    size_of: &impl Fn(&Cid) -> u64,
) -> Common {
    let inputs = inputs_of(inputs, size_of);
    Common { inputs, env: environment.to_vec(), ..Common::default() }
}

fn inputs_of(named: &[(String, Cid)], size_of: impl Fn(&Cid) -> u64) -> Vec<Input> {
    let input = |(name, cid): &(String, Cid)| Input {
        name: name.clone(),
        cid: *cid,
        size_bytes: size_of(cid),
    };
    named.iter().map(input).collect()
}

/// The task table of some tasks. `default_name` names those without a name.
fn table_of(
    arguments: &[String],
    common: Common,
    tasks: &[TaskOrder],
    default_name: impl Fn(usize, &TaskOrder) -> String,
    size_of: impl Fn(&Cid) -> u64,
) -> Result<TaskTable, ApiError> {
    let spec = |(at, task): (usize, &TaskOrder)| TaskSpec {
        name: task.name.clone().unwrap_or_else(|| default_name(at, task)),
        inputs: inputs_of(&task.inputs, &size_of),
        stdin: task.stdin,
        params: task.parameters.clone(),
    };
    let specs: Vec<_> = tasks.iter().enumerate().map(spec).collect();
    let names: BTreeSet<_> = specs.iter().map(|task| task.name.clone()).collect();
    let table = TaskTable::of(arguments.to_vec(), specs).with_common(common);
    table.check().map_err(|error| {
        let error = ApiError::new(Code::Refused, error.to_string());
        let is_twice = names.len() < tasks.len();
        if is_twice { error.next("give each task a 'name' of its own") } else { error }
    })?;
    Ok(table)
}

/// The table of tasks that are added to a standing order from index `first` on. A task without a
/// name is named after its number in the job.
///
/// # Errors
/// [`Code::Refused`] with the name or count that is out of bounds.
pub fn table_of_added(
    request: &AddTasks,
    first: TaskIndex,
    size_of: impl Fn(&Cid) -> u64,
) -> Result<TaskTable, ApiError> {
    let name = |at: usize, _: &TaskOrder| (u64::from(first.0) + at as u64).to_string();
    let common = common_of(&request.inputs, &request.environment, &size_of);
    table_of(&request.arguments, common, &request.tasks, name, size_of)
}

/// Tasks that were added to a standing order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AddedTasks {
    /// The index of the first of them in the job. The others follow it.
    pub first: TaskIndex,
    /// Their number.
    pub tasks: u32,
}

impl TaskOrder {
    /// The name of a task that the order does not name: as in `polity run`, that of its only file
    /// with its parameters.
    fn default_name(&self, at: usize, count: usize) -> String {
        let file = match self.inputs.as_slice() {
            [(only, _)] => Some(only.as_str()),
            _ => None,
        };
        match (file, self.parameters.is_empty()) {
            (Some(file), true) => file.into(),
            (None, true) if count == 1 => "task".into(),
            (None, true) => (at + 1).to_string(),
            (_, false) => case_name(file, &self.parameters),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    fn cid() -> Cid {
        Cid::of(Codec::Raw, b"content")
    }

    fn order(text: &str) -> Result<JobOrder, serde_json::Error> {
        serde_json::from_str(&text.replace("CID", &cid().to_string()))
    }

    fn names(tasks: &str) -> Vec<String> {
        let order = order(&format!(r#"{{"program":"CID","tasks":{tasks}}}"#)).unwrap();
        let table = order.table(|_| 7).unwrap();
        table.rows().iter().map(|task| task.name.clone()).collect()
    }

    #[test]
    fn an_order_needs_only_a_program() {
        let least = order(r#"{"program":"CID"}"#).unwrap();
        assert_eq!(least, JobOrder::of(cid()));
        assert_eq!(least.limits.limits(), Limits::default());
        let table = least.table(|_| 0).unwrap();
        assert_eq!((table.len(), table.name(0).as_deref()), (1, Some("task")));
        assert_eq!(serde_json::to_string(&least).unwrap(), format!(r#"{{"program":"{}"}}"#, cid()));
    }

    #[test]
    fn a_full_order_is_read_as_it_was_written() {
        let text = r#"{"program":"CID","arguments":["{x}"],"tasks":[{"name":"a","inputs":
            {"b.csv":"CID","a.csv":"CID"},"stdin":"CID","parameters":{"y":"1","x":"2"}}],
            "inputs":{"lib/a.py":"CID"},"environment":{"MODE":"fast"},
            "verify":"2of3","placement":"sealed","seed":"s","limits":{"fuel":5},"timeout_ms":9,
            "after":["CID"],"priority":"low","deadline":8,"needs":{"cpus":2},
            "idempotency_key":"k"}"#;
        let order = order(text).unwrap();
        let again: JobOrder =
            serde_json::from_value(serde_json::to_value(&order).unwrap()).unwrap();
        // JSON values sort the names of an object; texts keep them in order.
        assert_eq!(again.verify, Some(Verification { k: 2, n: 3 }));
        let text = serde_json::to_string(&order).unwrap();
        assert_eq!(serde_json::from_str::<JobOrder>(&text).unwrap(), order);
        let table = order.table(|_| 7).unwrap();
        let task = &table.rows()[0];
        assert_eq!(task.inputs[0], Input { name: "b.csv".into(), cid: cid(), size_bytes: 7 });
        assert_eq!(task.params[1], ("x".into(), "2".into()));
        assert_eq!(table.task(0).unwrap().inputs[2].name, "lib/a.py");
        assert_eq!(table.common().env, [("MODE".to_string(), "fast".to_string())]);
        assert_eq!(order.limits.limits(), Limits { fuel: 5, ..Limits::default() });
    }

    #[test]
    fn unknown_fields_are_refused_by_name() {
        for (text, name) in [
            (r#"{"program":"CID","argument":[]}"#, "argument"),
            (r#"{"program":"CID","tasks":[{"input":{}}]}"#, "input"),
            (r#"{"program":"CID","limits":{"memory":1}}"#, "memory"),
            (r#"{"program":"CID","verify":"2 of 3"}"#, "2of3"),
            (r#"{"arguments":[]}"#, "program"),
        ] {
            let error = order(text).unwrap_err().to_string();
            assert!(error.contains(&format!("`{name}`")) || error.contains(name), "{error}");
        }
    }

    #[test]
    fn tasks_without_a_name_are_named_as_in_polity_run() {
        assert_eq!(names(r#"[{"inputs":{"a.csv":"CID"}}]"#), ["a.csv"]);
        assert_eq!(names(r#"[{"stdin":"CID"}]"#), ["task"]);
        assert_eq!(names("[{},{}]"), ["1", "2"]);
        assert_eq!(
            names(r#"[{"parameters":{"x":"1"}},{"inputs":{"a":"CID"},"parameters":{"x":"1"}}]"#),
            ["x=1", "a,x=1"]
        );
    }

    #[test]
    fn a_standing_order_has_no_tasks_until_some_are_added() {
        let read = |rest: &str| order(&format!(r#"{{"program":"CID","kind":"standing"{rest}}}"#));
        let open = read("").unwrap();
        assert!(open.kind.accepts_tasks() && open.table(|_| 7).unwrap().is_empty());
        for rest in [
            r#","tasks":[{}]"#,
            r#","arguments":["a"]"#,
            r#","inputs":{"a":"CID"}"#,
            r#","environment":{"A":"b"}"#,
        ] {
            let error = read(rest).unwrap().table(|_| 7).unwrap_err();
            assert!(error.next.unwrap().contains("/v1/jobs/JOB/tasks"), "{rest}");
        }
        let text = r#"{"job":"CID","inputs":{"a.csv":"CID"},"tasks":[{},{"name":"b"}]}"#;
        let added = serde_json::from_str(&text.replace("CID", &cid().to_string())).unwrap();
        let table = table_of_added(&added, TaskIndex(17), |_| 7).unwrap();
        assert_eq!([0, 1].map(|at| table.name(at).unwrap().into_owned()), ["17", "b"]);
        assert_eq!(table.common().inputs[0].name, "a.csv");
    }

    #[test]
    fn a_table_that_cannot_be_is_refused_with_advice() {
        let refusal = |tasks: &str| {
            let order = order(&format!(r#"{{"program":"CID","tasks":{tasks}}}"#)).unwrap();
            order.table(|_| 7).unwrap_err()
        };
        let twice = refusal(r#"[{"inputs":{"a":"CID"}},{"inputs":{"a":"CID"}}]"#);
        assert!(twice.message.contains("two tasks are named a"), "{twice}");
        assert!(twice.next.unwrap().contains("'name'"));
        assert!(refusal("[]").message.contains("list of tasks is empty"));
        assert!(refusal(r#"[{"parameters":{"a-b":"1"}}]"#).message.contains("a-b"));
        assert!(refusal(r#"[{"inputs":{"a/../b":"CID"}}]"#).message.contains(".."));
    }
}
