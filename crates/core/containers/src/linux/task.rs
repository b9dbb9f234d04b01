//! Runs one Linux task. It finds its inputs in `/in`, and works in `/out`, which has them at their
//! places. Its home and `/tmp` are on the disk, too.

use super::{
    LinuxError, LinuxTasks,
    environments::Environment,
    inputs::{CachedInput, InputLayout, InputSource, write_tree},
    linux_box::{BoxUser, LinuxBox},
    on_thread, outputs, recorded,
    repeat::Conditions,
    scratch_dir::ScratchDir,
    usage::Bounds,
};
use crate::{
    helper::{LOWER, Mount},
    state,
};
use futures::channel::mpsc;
use identity::Digest;
use protocol::{
    Input, InputPlace, NoResult,
    linux::{CPUS_VARIABLE, HOME, Lock, Recording, WORKING_DIR},
    port::{RunOutput, RunRequest},
};
use std::{collections::BTreeMap, fs, io, path::Path, str::FromStr, sync::Arc};

/// A task works on copies of inputs up to this size and number. Above them it gets an overlay, in
/// which only `preload/renames.c` can move a directory of inputs.
const COPIED_BYTES: u64 = 4 << 20;
const COPIED_FILES: usize = 256;
/// The preloaded library leaves the paths in this file out of listings, until they change.
const UNLISTED: &str = "/polity/unlisted";
/// As many as `cpu_set_t` has.
const MAX_CPUS: u32 = 1_024;

struct TaskInputs {
    files: BTreeMap<String, InputSource>,
    places: Vec<InputPlace>,
    stdin: InputSource,
    recording: Option<Recording>,
}

impl LinuxTasks {
    pub(super) async fn run_task(
        &self,
        locked: Arc<Lock>,
        request: RunRequest,
    ) -> Result<RunOutput, LinuxError> {
        if request.args.is_empty() || request.host.is_some() {
            return Err(LinuxError::Stopped(NoResult::BadProgram));
        }
        let conditions = conditions_of(&locked, request.seed, &request.env);
        let cores = conditions.cpus.min(self.0.machine.cores as u32);
        let _cores = self.0.free_cores.acquire_many(cores).await;
        let environment = self.open(locked, mpsc::unbounded().0).await?;
        let parent = self.scratch_parent().await?;
        let create = || {
            let parent = parent.clone();
            on_thread(move || Ok(Arc::new(ScratchDir::new(&parent)?)))
        };
        let scratch = self.0.scratch.get_or_try_init(create).await?.clone();
        let cached = request.stored.as_ref().map(|stored| self.0.inputs.claim(stored));
        let cached = cached.unwrap_or_default();
        // The inputs of the last task make room, unless this one shares them.
        self.0.inputs.keep(Vec::new());
        let result = self.run_in(scratch, &environment, &conditions, &cached, request).await;
        self.0.inputs.keep(cached);
        result.map_err(|error| error.in_dir(&parent))
    }

    async fn run_in(
        &self,
        scratch: Arc<ScratchDir>,
        environment: &Environment,
        conditions: &Conditions,
        cached: &[Arc<CachedInput>],
        request: RunRequest,
    ) -> Result<RunOutput, LinuxError> {
        let RunRequest { args, inputs, stdin, stored, mut env, limits, watcher, .. } = request;
        let mut inputs = TaskInputs {
            files: inputs
                .into_iter()
                .map(|(name, bytes)| (name, InputSource::Memory(bytes)))
                .collect(),
            places: InputPlace::take_from(&mut env),
            stdin: InputSource::Memory(stdin.unwrap_or_default()),
            recording: Recording::from_variables(&env)?,
        };
        // The trial ran without them, and the size of the variables moves addresses.
        env.retain(|(name, _)| !Recording::is_variable(name));
        let stored_stdin = stored.as_ref().and_then(|stored| stored.stdin);
        let stored_stdin = stored_stdin.map(|(cid, size_bytes)| {
            CachedInput::new(Input { name: String::new(), cid, size_bytes })
        });
        if let Some(stored) = &stored {
            for input in cached {
                let (name, source) = input.source(stored, &scratch).await?;
                inputs.files.insert(name, source);
            }
            if let Some(stdin) = &stored_stdin {
                inputs.stdin = stdin.source(stored, &scratch).await?.1;
            }
        }
        let mut task = task_box(args, environment, conditions);
        task.variables.extend(env);
        let home = environment.home();
        let is_recorded = inputs.recording.is_some();
        let stage = move || {
            let dir = scratch.child()?;
            let user = BoxUser::find()?;
            inputs.write(&dir.path, user, &mut task)?;
            add_private_dirs(&dir.path, &home, user, &mut task)?;
            if let Some(recording) = &inputs.recording {
                task.enter_project(recording, user)?;
            }
            Ok((dir, task))
        };
        let (dir, task) = on_thread(stage).await?;
        let reserve_bytes = stored.as_ref().map_or(0, |stored| stored.spill_dir.reserve_bytes);
        let bounds = Bounds::new(limits, &self.0.machine, reserve_bytes);
        let code = task.run(&dir.path, bounds, watcher.as_deref()).await?;
        let may_spill = stored.is_some();
        let collect =
            move || Ok(outputs::collect(dir, code, limits.output_bytes, may_spill, is_recorded)?);
        on_thread(collect).await
    }
}

impl TaskInputs {
    fn write(&self, dir: &Path, user: BoxUser, task: &mut LinuxBox) -> Result<(), LinuxError> {
        let names: Vec<_> = self.files.keys().map(String::as_str).collect();
        let layout = InputLayout::new(&names, &self.places)?;
        let named = dir.join("in");
        user.give(dir, 0o700)?;
        write_tree(&named, &self.files, user, |source, path| source.put(path, user))?;
        write_tree(&dir.join(LOWER), &layout.files, user, |name, path| {
            fs::hard_link(named.join(name), path)
        })?;
        self.stdin.put(&dir.join("stdin"), user)?;
        if !layout.unlisted.is_empty() {
            let lines = layout.unlisted.iter().map(|path| format!("{WORKING_DIR}/{path}\n"));
            task.root.files.insert(UNLISTED.into(), lines.flat_map(String::into_bytes).collect());
        }
        let sizes = names.iter().map(|name| fs::metadata(named.join(name)).map(|file| file.len()));
        task.root.copies_inputs =
            names.len() <= COPIED_FILES && sizes.sum::<io::Result<u64>>()? <= COPIED_BYTES;
        task.root.layers = Some(dir.into());
        task.root.stdin = Some(dir.join("stdin"));
        task.directory = WORKING_DIR.into();
        let Some(recording) = &self.recording else {
            task.mount("/in", Mount::ReadOnly(named));
            return Ok(());
        };
        // Comparing the copy of a large placeholder would take long.
        task.root.copies_inputs &=
            recording.placeholders.values().all(|size| *size <= COPIED_BYTES);
        Ok(recorded::complete_tree(&dir.join(LOWER), recording, user)?)
    }
}

pub(super) fn conditions_of(locked: &Lock, seed: Digest, env: &[(String, String)]) -> Conditions {
    Conditions {
        seed,
        start_seconds: variable(env, "SOURCE_DATE_EPOCH")
            .unwrap_or_else(|| Conditions::start_seconds_on(locked.day, &seed)),
        cpus: variable::<u32>(env, CPUS_VARIABLE).unwrap_or(1).clamp(1, MAX_CPUS),
    }
}

pub(super) fn task_box(
    command: Vec<String>,
    environment: &Environment,
    conditions: &Conditions,
) -> LinuxBox {
    let mut task = LinuxBox::new(command, Mount::ReadOnly(environment.prefix()), conditions);
    task.variables.extend(environment.manifest.variables.clone());
    task
}

/// Adds an empty `/tmp`, and a copy of the environment's home without its links.
pub(super) fn add_private_dirs(
    dir: &Path,
    home: &Path,
    user: BoxUser,
    task: &mut LinuxBox,
) -> io::Result<()> {
    for (path, name) in [("/tmp", "tmp"), (HOME, "home")] {
        user.create_dir(&dir.join(name))?;
        task.mount(path, Mount::Writable(dir.join(name)));
    }
    state::copy_tree(home, &dir.join("home"))?;
    state::walk(&dir.join("home"), |path, metadata| {
        if metadata.is_symlink() { fs::remove_file(path) } else { user.give(path, 0o755) }
    })
}

fn variable<T: FromStr>(env: &[(String, String)], wanted: &str) -> Option<T> {
    env.iter().rfind(|(name, _)| name == wanted)?.1.parse().ok()
}
