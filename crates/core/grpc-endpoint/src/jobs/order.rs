//! Turns the messages that order tasks into the orders of the REST API.

use crate::{
    error::malformed,
    fields::{known, parse, parse_all, parse_optional, time},
    pb,
};
use api::{
    ApiError, InterpreterName, JobOrder, LimitsOrder, ProgramName, TaskOrder,
    request::list::AddTasks,
};
use identity::PublicKey;
use objects::Cid;
use protocol::{Class, JobId, Kind, NodeRequirements, Placement, Priority, TaskIndex};
use std::collections::BTreeMap;

pub(super) fn job_order(request: pb::OrderJobRequest) -> Result<JobOrder, ApiError> {
    let pb::TaskLimits { fuel, memory_bytes, output_bytes, wall_ms } =
        request.limits.unwrap_or_default();
    Ok(JobOrder {
        program: program(&request.program)?,
        kind: match known::<pb::JobKind>("kind", request.kind)? {
            pb::JobKind::Unspecified | pb::JobKind::Sweep => Kind::Sweep,
            pb::JobKind::Standing => Kind::Standing,
            pb::JobKind::Private => Kind::Private,
        },
        upload: request.upload,
        arguments: request.arguments,
        inputs: inputs(request.inputs)?,
        input_places: request
            .input_places
            .into_iter()
            .map(|(name, path)| (name, Some(path).filter(|path| !path.is_empty())))
            .collect(),
        environment: request.environment.into_iter().collect(),
        tasks: Some(tasks(request.tasks)?).filter(|tasks| !tasks.is_empty()),
        verify: parse_optional("verify", request.verify)?,
        placement: match known::<pb::Placement>("placement", request.placement)? {
            pb::Placement::Unspecified => None,
            pb::Placement::Fast => Some(Placement::Fast),
            pb::Placement::Sealed => Some(Placement::Sealed),
        },
        seed: request.seed,
        limits: LimitsOrder { fuel, memory_bytes, output_bytes, wall_ms },
        timeout_ms: request.timeout_ms,
        after: parse_all::<JobId, _>("after", &request.after)?,
        priority: match known::<pb::Priority>("priority", request.priority)? {
            pb::Priority::Critical => Priority::Critical,
            pb::Priority::High => Priority::High,
            pb::Priority::Unspecified | pb::Priority::Normal => Priority::Normal,
            pb::Priority::Low => Priority::Low,
            pb::Priority::Background => Priority::Background,
        },
        deadline: request.deadline.map(|deadline| time("deadline", deadline)).transpose()?,
        needs: requirements(request.needs.unwrap_or_default())?,
        price: parse_optional("price", request.price)?,
        budget: parse_optional("budget", request.budget)?,
        segments: request.segments,
        state_limit_bytes: request.state_limit_bytes,
        idempotency_key: request.idempotency_key,
    })
}

pub(super) fn added_tasks(request: pb::AddTasksRequest) -> Result<AddTasks, ApiError> {
    Ok(AddTasks {
        job: parse("job", &request.job)?,
        arguments: request.arguments,
        inputs: inputs(request.inputs)?,
        environment: request.environment.into_iter().collect(),
        tasks: tasks(request.tasks)?,
        first: request.first.map(TaskIndex),
    })
}

fn program(text: &str) -> Result<ProgramName, ApiError> {
    match InterpreterName::ALL.into_iter().find(|name| name.as_str() == text) {
        Some(name) => Ok(ProgramName::Interpreter(name)),
        None => parse("program", text).map(ProgramName::Cid).map_err(|error| {
            error.next("give the CID from PutFile or UploadFile, 'python' or 'javascript'")
        }),
    }
}

fn inputs(named: BTreeMap<String, String>) -> Result<Vec<(String, Cid)>, ApiError> {
    let input = |(path, cid): (String, String)| match cid.parse::<Cid>() {
        Ok(cid) => Ok((path, cid)),
        Err(error) => Err(malformed(&format!("inputs[{path:?}]"), error)),
    };
    named.into_iter().map(input).collect()
}

fn tasks(tasks: Vec<pb::TaskOrder>) -> Result<Vec<TaskOrder>, ApiError> {
    let numbered = |(at, order): (usize, pb::TaskOrder)| {
        task(order).map_err(|error| ApiError {
            message: format!("tasks[{at}].{}", error.message),
            ..error
        })
    };
    tasks.into_iter().enumerate().map(numbered).collect()
}

fn task(task: pb::TaskOrder) -> Result<TaskOrder, ApiError> {
    Ok(TaskOrder {
        name: task.name,
        inputs: inputs(task.inputs)?,
        stdin: parse_optional("stdin", task.stdin)?,
        parameters: task.parameters.into_iter().collect(),
    })
}

fn requirements(needs: pb::NodeRequirements) -> Result<NodeRequirements, ApiError> {
    let count = |field: &str, count: u32| {
        u16::try_from(count).map_err(|_| malformed(field, "it must be at most 65535"))
    };
    Ok(NodeRequirements {
        labels: needs.labels,
        arch: needs.arch,
        cpus: count("needs.cpus", needs.cpus)?,
        gpus: count("needs.gpus", needs.gpus)?,
        disk_bytes: needs.disk_bytes,
        owners: parse_all::<PublicKey, _>("needs.owners", &needs.owners)?,
        nodes: parse_all::<PublicKey, _>("needs.nodes", &needs.nodes)?,
        near_ms: needs.near_ms,
        class: match known::<pb::NodeClass>("needs.node_class", needs.node_class)? {
            pb::NodeClass::Unspecified | pb::NodeClass::Public => Class::Public,
            pb::NodeClass::Internal => Class::Internal,
            pb::NodeClass::Restricted => Class::Restricted,
        },
        min_trust: parse_optional("needs.min_trust", needs.min_trust.map(|it| it.to_string()))?,
        measured_boot: needs.measured_boot,
    })
}
