//! Runs one program, from its request to its result.

use crate::{
    GuestInterface, MemoryBudget, MemoryShare, RunOutput, RunRequest, RunResult,
    limiter::MemoryLimiter,
    pool::CancelToken,
    program_cache::{LinkedCode, LinkedProgram},
    stop_reason::StopReason,
    warm_images::{AttachedImage, WarmImages},
    wasi::{StoreData, WasiContext, components},
    watch,
};
use protocol::{End, NoResult, port::RunWatcher};
use std::{
    mem,
    sync::Arc,
    time::{Duration, Instant},
};
use wasmtime::{
    Engine, Error, GcHeapOutOfMemory, Memory, OutOfMemory, Store, ThrownException, UpdateDeadline,
};

/// Decides when a run must stop without a result.
#[derive(Clone)]
pub(crate) struct StopCondition {
    /// Set when the caller no longer waits for the result.
    cancel: CancelToken,
    /// When the request's wall time ends; `None` if that is too far away to be represented.
    deadline: Option<Instant>,
    /// See [`crate::Ceiling`].
    pub(crate) memory_bytes: u64,
    pub(crate) share: Arc<MemoryShare>,
}

impl StopCondition {
    pub(crate) fn new(
        cancel: CancelToken,
        wall_ms: u64,
        memory_bytes: u64,
        budget: &MemoryBudget,
    ) -> Self {
        let deadline = Instant::now().checked_add(Duration::from_millis(wall_ms));
        Self { cancel, deadline, memory_bytes, share: Arc::new(budget.empty_share()) }
    }

    pub(crate) fn after(wall_ms: u64) -> Self {
        Self::new(CancelToken::default(), wall_ms, u64::MAX, &MemoryBudget::new(u64::MAX))
    }

    /// The reason to stop now, if there is one.
    pub(crate) fn reached(&self) -> Option<NoResult> {
        if self.cancel.is_cancelled() {
            return Some(NoResult::Cancelled);
        }
        self.share.give_way();
        let is_late = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        self.share.failure().or(is_late.then_some(NoResult::WallTime))
    }
}

/// The memory of a program that has run. Returning it to the system takes milliseconds.
pub(crate) struct UsedStore {
    store: Store<StoreData>,
    image: Option<(AttachedImage, Memory)>,
}

impl Drop for UsedStore {
    fn drop(&mut self) {
        if let Some((image, memory)) = self.image.take() {
            image.detach(memory.data_mut(&mut self.store));
        }
    }
}

/// The kernel failed while it replaced a part of a program's memory.
#[derive(Debug, thiserror::Error)]
#[error("its memory image could not be mapped")]
struct LostMemory(#[source] std::io::Error);

/// Runs a program to its end. The epoch must be ticking meanwhile, or the stop condition is never
/// checked.
pub(crate) fn run(
    engine: &Engine,
    images: &Arc<WarmImages>,
    program: &LinkedProgram,
    interface: GuestInterface,
    request: RunRequest,
    stop: &StopCondition,
) -> (RunResult, Option<UsedStore>) {
    if !interface.has_kernels() && program.imports_kernels() {
        return (RunResult::NoResult(NoResult::BadProgram), None);
    }
    let watcher = request.watcher.clone().inspect(|watcher| watcher.started());
    let limits = request.limits;
    let printed = request.host.as_ref().map(|host| host.printed_until_timeout.clone());
    let context =
        WasiContext::with_interface(request, &program.files, interface, Some(stop.clone()));
    let Some(context) = context else {
        return (RunResult::NoResult(NoResult::Refused), None);
    };
    let limiter = MemoryLimiter::new(limits.memory_bytes, stop);
    let mut store = Store::new(engine, StoreData::new(context, limiter));
    store.limiter(|data| &mut data.limiter);
    store.set_max_component_handles(components::HANDLES);
    store.set_hostcall_fuel(components::PASSED_BYTES);
    check_each_tick(&mut store, stop, watcher, limits.fuel);
    let mut image = None;
    let ended =
        store.set_fuel(limits.fuel).and_then(|()| start(&mut store, program, images, &mut image));
    if ended.as_ref().is_err_and(|error| error.is::<LostMemory>()) {
        // Dropping the store would unmap addresses that may belong to others by now. This happens at
        // most once on each thread, because no image is reused after a failure.
        drop(store.data_mut().take_context());
        mem::forget(store);
        return (RunResult::NoResult(NoResult::HostOutOfMemory), None);
    }
    let result = match stop.share.failure().map_or_else(|| end_of(ended), Err) {
        Ok(end) => RunResult::Done(output(&mut store, end, limits.fuel)),
        Err(reason) => {
            if let Some(printed) = printed.filter(|_| reason == NoResult::WallTime) {
                let RunOutput { stdout, stderr, .. } =
                    output(&mut store, End::OutOfFuel, limits.fuel);
                printed.get_or_init(|| (stdout, stderr));
            }
            RunResult::NoResult(reason)
        }
    };
    (result, Some(UsedStore { store, image }))
}

fn output(store: &mut Store<StoreData>, end: End, fuel: u64) -> RunOutput {
    let left = match end {
        End::OutOfFuel => 0,
        _ => store.get_fuel().expect("the engine is configured to count fuel"),
    };
    store.data_mut().take_context().into_output(end, fuel - left)
}

fn start(
    store: &mut Store<StoreData>,
    program: &LinkedProgram,
    images: &Arc<WarmImages>,
    image: &mut Option<(AttachedImage, Memory)>,
) -> wasmtime::Result<()> {
    match &program.code {
        LinkedCode::Module(module) => {
            let instance = module.instantiate(&mut *store)?;
            let has_called_host = store.data().memory.is_some();
            if !has_called_host && let Some(memory) = instance.get_memory(&mut *store, "memory") {
                let attached = images.attach(&program.image, memory.data_mut(&mut *store));
                *image = attached.map_err(|error| Error::new(LostMemory(error)))?.zip(Some(memory));
            }
            instance.get_typed_func::<(), ()>(&mut *store, "_start")?.call(store, ())
        }
        LinkedCode::Component(program, run) => {
            let instance = program.instantiate(&mut *store)?;
            let run = instance.get_typed_func::<(), (Result<(), ()>,)>(&mut *store, run)?;
            match run.call(store, ()) {
                Ok((Ok(()),)) => Ok(()),
                Ok((Err(()),)) => Err(Error::new(StopReason::Exit(1))),
                Err(error) => Err(as_rule_violation(error)),
            }
        }
    }
}

/// Converts an error of a running component. Wasmtime returns errors without a type of their own if
/// a component breaks a rule of the component model, for instance with an invalid handle or a
/// string that is not Unicode.
fn as_rule_violation(error: Error) -> Error {
    let other =
        error.is::<StopReason>() || error.is::<wasmtime::Trap>() || error.is::<OutOfMemory>();
    if other {
        return error;
    }
    tracing::debug!(
        error = format!("{error:#}"),
        "a component broke a rule of the component model"
    );
    Error::new(StopReason::RuleViolation("a rule of the component model"))
}

/// Checks the stop condition at every tick of the epoch, and reports to the watcher.
fn check_each_tick(
    store: &mut Store<StoreData>,
    stop: &StopCondition,
    watcher: Option<Arc<dyn RunWatcher>>,
    fuel: u64,
) {
    let stop = stop.clone();
    store.set_epoch_deadline(1);
    store.epoch_deadline_callback(move |store| {
        if let Some(reason) = stop.reached() {
            return Err(Error::new(StopReason::NoResult(reason)));
        }
        if let Some(watcher) = &watcher
            && let Ok(left) = store.get_fuel()
        {
            let used_fuel = fuel.saturating_sub(left);
            watcher.used_fuel(used_fuel);
            watch::look_at_buffers(store, used_fuel);
        }
        Ok(UpdateDeadline::Continue(1))
    });
}

/// The end of a call into the program, or the reason why there is no result.
fn end_of(result: wasmtime::Result<()>) -> Result<End, NoResult> {
    let Err(error) = result else { return Ok(End::Exit(0)) };
    if let Some(stop) = error.downcast_ref::<StopReason>() {
        return match *stop {
            StopReason::Exit(code) => Ok(End::Exit(code)),
            StopReason::OutOfFuel => Ok(End::OutOfFuel),
            StopReason::OutOfMemory => Ok(End::OutOfMemory),
            StopReason::OutputLimit => Ok(End::OutputLimit),
            StopReason::RuleViolation(_) => Ok(End::Trap(protocol::Trap::Other)),
            StopReason::NoResult(reason) => Err(reason),
        };
    }
    if let Some(trap) = error.downcast_ref::<wasmtime::Trap>() {
        return end_of_trap(*trap);
    }
    if error.is::<GcHeapOutOfMemory<()>>() {
        return Ok(End::OutOfMemory);
    }
    if error.is::<ThrownException>() {
        return Ok(End::Trap(protocol::Trap::Other));
    }
    if error.is::<OutOfMemory>() {
        return Err(NoResult::HostOutOfMemory);
    }
    tracing::warn!(error = format!("{error:#}"), "a program could not be started on this machine");
    Err(NoResult::HostFailure)
}

fn end_of_trap(trap: wasmtime::Trap) -> Result<End, NoResult> {
    use protocol::Trap as Ours;
    use wasmtime::Trap as Theirs;
    Ok(End::Trap(match trap {
        Theirs::OutOfFuel => return Ok(End::OutOfFuel),
        Theirs::StackOverflow => return Err(NoResult::StackOverflow),
        Theirs::Interrupt => return Err(NoResult::WallTime),
        Theirs::UnreachableCodeReached => Ours::Unreachable,
        Theirs::MemoryOutOfBounds => Ours::MemoryOutOfBounds,
        Theirs::TableOutOfBounds => Ours::TableOutOfBounds,
        Theirs::IndirectCallToNull => Ours::IndirectCallToNull,
        Theirs::BadSignature => Ours::BadSignature,
        Theirs::IntegerOverflow => Ours::IntegerOverflow,
        Theirs::IntegerDivisionByZero => Ours::IntegerDivisionByZero,
        Theirs::BadConversionToInteger => Ours::BadConversionToInteger,
        Theirs::NullReference => Ours::NullReference,
        Theirs::HeapMisaligned => Ours::Misaligned,
        _ => Ours::Other,
    }))
}
