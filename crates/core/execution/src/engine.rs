//! The engine, which runs programs on threads of its own.

use crate::{
    Ceiling, Config, Error, GuestInterface, MemoryBudget, RunRequest, RunResult,
    compilations::{Compilation, Compilations, Compiled},
    compile_progress::CompileProgress,
    inspect::inspect_for as inspect,
    known_answers, measure,
    pool::{CancelToken, Pool},
    program_cache::{LinkedProgram, ProgramCache},
    settings,
    task::{self, StopCondition, UsedStore},
    ticker::{TickGuard, Ticker},
    warm_images::WarmImages,
};
use bytes::Bytes;
use concurrency::{lock, try_blocking};
use futures::{FutureExt, StreamExt, future, stream};
use identity::Digest;
use objects::Cid;
use protocol::{
    NoResult, Speed,
    port::{Answer, Events, Preparation, PreparedProgram, ProgramInfo, Runtime},
};
use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

/// Memory images that stay beside one for each thread, so that a few programs can take turns.
const SPARE_IMAGES: usize = 2;
/// After this time without a run, the engine returns the memory images to the system.
const IMAGE_IDLE_TIME: Duration = Duration::from_secs(5);

/// Runs programs on threads of its own. Dropping the engine cancels running programs and waits for
/// their threads, but not for compilations, which may take minutes and leave nothing behind.
pub struct Engine {
    runner: Arc<Runner>,
    pool: Arc<Pool>,
    interface: GuestInterface,
    fingerprint: Digest,
    config: Config,
    /// The engines of the other interfaces, each created for its first task. All share the threads.
    others: Mutex<Vec<Arc<Engine>>>,
}

/// State that all threads share.
struct Runner {
    engine: wasmtime::Engine,
    programs: ProgramCache,
    compilations: Arc<Compilations>,
    images: Arc<WarmImages>,
    ticker: Ticker,
    task_bytes: u64,
}

impl Engine {
    /// Starts the threads. The engine stores compiled programs in `cache_dir`, if given; it creates
    /// the directory if necessary, and no other engine should use it.
    ///
    /// # Errors
    /// [`Error::Config`], [`Error::DiskCache`], [`Error::Thread`], [`Error::Randomness`], or
    /// [`Error::Engine`] if wasmtime does not run on this machine.
    pub fn new(config: &Config, cache_dir: Option<&Path>) -> Result<Self, Error> {
        config.check()?;
        let runner = Runner::start(config, cache_dir)?;
        let pool = Pool::start(config, MemoryBudget::new(config.ceiling.memory_bytes))?;
        Ok(Self::of(runner, Arc::new(pool), config.clone()))
    }

    fn of(runner: Arc<Runner>, pool: Arc<Pool>, config: Config) -> Self {
        let (interface, fingerprint) = (config.interface, settings::fingerprint(config.interface));
        Self { runner, pool, interface, fingerprint, config, others: Mutex::default() }
    }

    /// An engine on the same threads. It shares the compiled programs if their code is the same.
    fn with_interface(&self, interface: GuestInterface) -> Result<Self, Error> {
        let config = Config { interface, ..self.config.clone() };
        let runner = match interface.oldest_compatible() == self.interface.oldest_compatible() {
            true => self.runner.clone(),
            false => Runner::start(&config, None)?,
        };
        Ok(Self::of(runner, self.pool.clone(), config))
    }

    /// An engine with the same compiled programs, another ceiling, and one thread of its own. Its
    /// runs go first when memory is short.
    ///
    /// # Errors
    /// [`Error::Thread`].
    pub fn with_own_thread(&self, ceiling: Ceiling) -> Result<Self, Error> {
        let config = Config { threads: 1, ceiling, ..self.config.clone() };
        let pool = Pool::start(&config, self.pool.memory.urgent())?;
        Ok(Self::of(self.runner.clone(), Arc::new(pool), config))
    }

    pub fn memory_budget(&self) -> MemoryBudget {
        self.pool.memory.clone()
    }

    /// Digest of wasmtime's version, of the system interface and of every setting that results
    /// depend on. Equal fingerprints and equal requests give equal results on any machine.
    pub fn fingerprint() -> Digest {
        Self::fingerprint_with(GuestInterface::default())
    }

    /// The system interface of the engines with this fingerprint. `None` if this version has no such
    /// engine.
    pub fn interface_of(fingerprint: Digest) -> Option<GuestInterface> {
        let is_equal =
            |interface: &GuestInterface| settings::fingerprint(*interface) == fingerprint;
        GuestInterface::ALL.into_iter().find(is_equal)
    }

    /// The fingerprint of engines with this system interface.
    pub fn fingerprint_with(interface: GuestInterface) -> Digest {
        settings::fingerprint(interface)
    }

    /// Runs a program. Returns [`NoResult::Busy`] if the queue is full, or if other runs need the
    /// memory. Dropping the future cancels the run: a running program stops within milliseconds,
    /// but a compilation runs to its end.
    pub async fn run(&self, request: RunRequest) -> RunResult {
        let program = request.program;
        let linked = match self.runner.find(program).await {
            Some(linked) => linked,
            None => self.runner.compile(program, request.bytes.clone()).compiled.await,
        };
        let ceiling = self.config.ceiling;
        run_linked(self.runner.clone(), self.pool.clone(), self.interface, ceiling, linked, request)
            .await
    }

    /// Compiles and runs a few programs with known results. A machine on which this fails must not
    /// run tasks, because validators would refute its results. Blocks for some milliseconds.
    ///
    /// # Errors
    /// [`Error::KnownAnswer`] or [`Error::NoAnswer`], which name the program.
    pub fn self_test(&self) -> Result<(), Error> {
        let interface = self.interface;
        known_answers::check(interface, |bytes, request| {
            let (program, _) = self.runner.programs.compile(&Bytes::from_static(bytes))?;
            let stop = StopCondition::after(request.limits.wall_ms);
            let _ticks = self.runner.ticker.keep_ticking();
            Ok(task::run(
                &self.runner.engine,
                &self.runner.images,
                &program,
                interface,
                request,
                &stop,
            )
            .0)
        })
    }

    /// Measures the speed of one core of this machine, and of its disk, for which it writes a
    /// temporary file of 1 MiB in `dir`. Without `dir`, the disk is not measured and its speed is
    /// 0. Blocks for about 0.2 seconds.
    ///
    /// # Errors
    /// [`Error::Disk`] if `dir` cannot be written; [`Error::KnownAnswer`].
    pub fn measure(&self, dir: Option<&Path>) -> Result<Speed, Error> {
        let machine = measure::measure_machine(dir).map_err(|source| {
            Error::Disk(dir.map(Path::to_path_buf).unwrap_or_default(), source)
        })?;
        let runner = &self.runner;
        let (program, _) = runner
            .programs
            .compile(&Bytes::from_static(known_answers::program(measure::PROGRAM)))?;
        let fuel_ms = measure::fuel_ms(|request| {
            let stop = StopCondition::after(request.limits.wall_ms);
            let _ticks = runner.ticker.keep_ticking();
            task::run(&runner.engine, &runner.images, &program, self.interface, request, &stop).0
        })?;
        Ok(Speed { fuel_ms, ..machine })
    }
}

impl Runtime for Engine {
    fn fingerprint(&self) -> Digest {
        self.fingerprint
    }

    fn other_engine(&self, fingerprint: Digest) -> Result<Arc<dyn Runtime>, NoResult> {
        let mut others = lock(&self.others);
        if let Some(engine) = others.iter().find(|engine| engine.fingerprint == fingerprint) {
            return Ok(engine.clone());
        }
        let interface = Self::interface_of(fingerprint).ok_or(NoResult::OtherEngine)?;
        let engine = Arc::new(self.with_interface(interface).map_err(|error| {
            tracing::error!(%error, ?interface, "an engine could not be started");
            NoResult::HostFailure
        })?);
        others.push(engine.clone());
        Ok(engine)
    }

    fn inspect(&self, program: &[u8]) -> Result<ProgramInfo, String> {
        inspect(self.interface, program).map_err(|error| error.to_string())
    }

    fn prepare(&self, program: Cid, bytes: Bytes) -> Events<Result<Preparation, NoResult>> {
        let Compilation { compiled, mut permille } = self.runner.compile(program, bytes);
        let first = *permille.borrow_and_update();
        let later =
            stream::unfold((permille, compiled.clone()), |(mut permille, compiled)| async move {
                tokio::select! {
                    biased;
                    Ok(()) = permille.changed() => {}
                    _ = compiled.clone() => return None,
                }
                let now = *permille.borrow_and_update();
                Some((now, (permille, compiled)))
            });
        let steps = stream::once(future::ready(first)).chain(later);
        let end = compiled.map(|compiled| compiled.map(|_| Preparation::Ready));
        steps.map(|now| Ok(Preparation::Progress(now))).chain(stream::once(end)).boxed()
    }

    fn prepared(&self, program: Cid) -> Answer<'_, Option<PreparedProgram>> {
        let (runner, pool, interface) = (self.runner.clone(), self.pool.clone(), self.interface);
        let ceiling = self.config.ceiling;
        let found = async move {
            let linked = runner.find(program).await?;
            let run = move |request: RunRequest| {
                run_linked(runner, pool, interface, ceiling, linked, request).boxed()
            };
            Some(Box::new(run) as PreparedProgram)
        };
        found.boxed()
    }

    fn run(&self, request: RunRequest) -> Answer<'_, RunResult> {
        self.run(request).boxed()
    }
}

/// Runs a request as soon as a thread is free.
async fn run_linked(
    runner: Arc<Runner>,
    pool: Arc<Pool>,
    interface: GuestInterface,
    ceiling: Ceiling,
    linked: Compiled,
    request: RunRequest,
) -> RunResult {
    let program = request.program;
    // A run that acts on its machine cannot be repeated.
    let memory = if request.host.is_some() { pool.memory.urgent() } else { pool.memory.clone() };
    let work =
        move |cancel| Ok(runner.run(&*linked?, interface, ceiling, &memory, request, cancel));
    pool.execute(program, work).await.unwrap_or_else(RunResult::NoResult)
}

impl Runner {
    fn start(config: &Config, cache_dir: Option<&Path>) -> Result<Arc<Self>, Error> {
        let engine = wasmtime::Engine::new(&settings::wasmtime(config.interface))
            .map_err(|error| Error::Engine(format!("{error:#}")))?;
        let images = WarmImages::new(config.threads() + SPARE_IMAGES);
        let idle_images = images.clone();
        Ok(Arc::new(Self {
            programs: ProgramCache::new(&engine, config, cache_dir)?,
            compilations: Arc::new(Compilations::new(config.priority)),
            ticker: Ticker::start(engine.clone(), IMAGE_IDLE_TIME, move || idle_images.clear())?,
            images,
            engine,
            task_bytes: config.task_bytes,
        }))
    }

    /// A program that is compiled, or why it cannot run. Loading it from the disk needs no thread of
    /// the pool, so it does not wait for programs that run.
    async fn find(self: &Arc<Self>, program: Cid) -> Option<Compiled> {
        if let Some(found) = self.programs.in_memory(program) {
            return Some(found);
        }
        if !self.programs.is_on_disk(program) {
            return None;
        }
        let runner = self.clone();
        let load = try_blocking(move || runner.programs.load(program));
        load.await.unwrap_or_else(|error| {
            tracing::error!(%program, %error, "loading a compiled program panicked");
            None
        })
    }

    /// Compiles a program in the background, unless that has begun.
    fn compile(self: &Arc<Self>, program: Cid, bytes: Bytes) -> Compilation {
        let runner = self.clone();
        let size_bytes = bytes.len();
        let compile = move |progress: &CompileProgress| {
            progress.count_functions(&bytes);
            runner.programs.get(program, &bytes)
        };
        self.compilations.start(program, size_bytes, compile)
    }

    /// Runs a request on the current thread. Its wall time begins here.
    fn run(
        &self,
        program: &LinkedProgram,
        interface: GuestInterface,
        ceiling: Ceiling,
        memory: &MemoryBudget,
        mut request: RunRequest,
        cancel: CancelToken,
    ) -> (RunResult, Option<(UsedStore, TickGuard)>) {
        let asked = request.limits;
        let ceiling = match request.stored {
            Some(_) => ceiling.fit_memory_to(self.task_bytes),
            None => ceiling.fit_to(self.task_bytes, asked),
        };
        request.limits = ceiling.limits_for(asked);
        let stop = StopCondition::new(cancel, asked.wall_ms, ceiling.memory_bytes, memory);
        if let Some(reason) = stop.reached() {
            return (RunResult::NoResult(reason), None);
        }
        let ticks = self.ticker.keep_ticking();
        let (result, store) =
            task::run(&self.engine, &self.images, program, interface, request, &stop);
        // The caller may start its next run before the store is dropped.
        stop.share.release();
        // The idle time begins only when the store has given its image back.
        (ceiling.discard_if_reached(asked, result), store.zip(Some(ticks)))
    }
}
