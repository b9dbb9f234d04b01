//! Runs tasks in boxes. The program of such a task is a file with the bytes of a service.
//!
//! A task finds its inputs in `/in`, and works in `/out`, where it also sees them. Its outputs are the
//! regular files that it leaves there.

use crate::{
    BoxEnd, BoxSpec, Boxes, GpuLease, UnpackedImage,
    helper::{OUTPUTS, TaskFiles},
    sandbox::ShareTracker,
    state,
};
use bytes::Bytes;
use concurrency::{blocking, lock};
use futures::{FutureExt, StreamExt, future, stream};
use identity::Digest;
use objects::Cid;
use protocol::{
    End, NoResult,
    port::{
        Answer, Events, Preparation, PreparedProgram, ProgramInfo, RunOutput, RunRequest,
        RunResult, Runtime,
    },
    service::{BoxProgram, Resources, Service, box_engine},
};
use std::{
    fs::{self, File},
    io::{self, Read},
    os::fd::AsRawFd,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{io::AsyncReadExt, net::unix::pipe};

/// Programs that stay prepared.
const PREPARED: usize = 8;
const TASK_DIR: &str = "/out";
const OUTPUT_FILES: usize = 10_000;

pub(crate) type Loaded = Result<Arc<LoadedProgram>, NoResult>;

pub(crate) struct LoadedProgram {
    service: Service,
    program: BoxProgram,
    image: UnpackedImage,
}

pub(crate) fn decode(bytes: &[u8]) -> Result<(Service, BoxProgram), String> {
    let service = Service::decode(bytes).map_err(|error| error.to_string())?;
    let program = service.as_box().cloned().ok_or("the service is not a box")?;
    Ok((service, program))
}

/// The variables to which a service gives a value.
pub(crate) fn default_variables(service: &Service) -> impl Iterator<Item = (String, String)> {
    service.variables.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)))
}

/// Resolves a relative entry against the image's `directory`, unless it can name a program as seen from
/// `/out`: an input, or a path with `..`.
pub(crate) fn entry_of_task(entry: &str, directory: &str, inputs: &Path) -> String {
    let is_relative = entry.contains('/') && !entry.starts_with('/');
    if !is_relative || entry.split('/').any(|name| name == "..") || inputs.join(entry).is_file() {
        return entry.into();
    }
    format!("{}/{}", directory.trim_end_matches('/'), entry.trim_start_matches("./"))
}

impl Runtime for Boxes {
    fn fingerprint(&self) -> Digest {
        box_engine()
    }

    fn other_engine(&self, fingerprint: Digest) -> Result<Arc<dyn Runtime>, NoResult> {
        let linux = self.linux.as_ref().and_then(|linux| linux.for_engine(fingerprint));
        Ok(Arc::new(linux.ok_or(NoResult::OtherEngine)?))
    }

    fn with_gpus(&self, count: u16) -> Option<Arc<dyn Runtime>> {
        Some(Arc::new(Self { gpus_per_task: count, ..self.clone() }))
    }

    fn inspect(&self, program: &[u8]) -> Result<ProgramInfo, String> {
        let memory_bytes = decode(program)?.0.least.memory_bytes;
        Ok(ProgramInfo { memory_bytes, memory_limit_bytes: None, imports: Vec::new() })
    }

    fn prepare(&self, program: Cid, bytes: Bytes) -> Events<Result<Preparation, NoResult>> {
        let boxes = self.clone();
        let ready = async move { boxes.load(program, &bytes).await.map(|_| Preparation::Ready) };
        stream::once(future::ready(Ok(Preparation::Progress(0)))).chain(stream::once(ready)).boxed()
    }

    fn prepared(&self, program: Cid) -> Answer<'_, Option<PreparedProgram>> {
        let runner = |loaded: Loaded| {
            let boxes = self.clone();
            Box::new(move |request| async move { boxes.run_task(loaded, request).await }.boxed())
                as PreparedProgram
        };
        future::ready(self.find(program).map(runner)).boxed()
    }

    fn run(&self, request: RunRequest) -> Answer<'_, RunResult> {
        Box::pin(async move {
            let loaded = self.load(request.program, &request.bytes).await;
            self.run_task(loaded, request).await
        })
    }
}

impl Boxes {
    fn find(&self, program: Cid) -> Option<Loaded> {
        let all = lock(&self.shared.prepared);
        all.iter().find(|(cid, _)| *cid == program).map(|(_, prepared)| prepared.clone())
    }

    async fn load(&self, cid: Cid, bytes: &[u8]) -> Loaded {
        if let Some(loaded) = self.find(cid) {
            return loaded;
        }
        let loaded = match decode(bytes) {
            Ok((service, program)) => {
                // Unlike a bad program, this may pass, so it is not remembered.
                let image = self.unpack(&program).await.map_err(|error| {
                    tracing::warn!(program = %cid, %error, "a box cannot run here");
                    NoResult::Refused
                })?;
                Ok(Arc::new(LoadedProgram { service, program, image }))
            }
            Err(_) => Err(NoResult::BadProgram),
        };
        let mut all = lock(&self.shared.prepared);
        all.push_front((cid, loaded.clone()));
        all.truncate(PREPARED);
        loaded
    }

    /// Runs a program as a task, but in its own working directory, and without waiting for other tasks.
    pub async fn call(&self, request: RunRequest) -> RunResult {
        match self.load(request.program, &request.bytes).await {
            Ok(loaded) => self.run_in(&loaded, &loaded.program.directory, request).await,
            Err(reason) => RunResult::NoResult(reason),
        }
    }

    async fn run_task(&self, loaded: Loaded, request: RunRequest) -> RunResult {
        let _slot = self.shared.task_slots.acquire().await;
        match loaded {
            Ok(loaded) => self.run_in(&loaded, TASK_DIR, request).await,
            Err(reason) => RunResult::NoResult(reason),
        }
    }

    async fn run_in(
        &self,
        prepared: &LoadedProgram,
        directory: &str,
        request: RunRequest,
    ) -> RunResult {
        let gpus = match self.lease_gpus(self.gpus_per_task).await {
            Ok(gpus) => gpus,
            Err(error) => {
                tracing::warn!(%error, "a task gets no GPU");
                match error.kind() {
                    // Without CDI files, `--gpus` only chooses nodes and counts their tasks.
                    io::ErrorKind::NotFound => None,
                    io::ErrorKind::ResourceBusy => return RunResult::NoResult(NoResult::Busy),
                    _ => return RunResult::NoResult(NoResult::Refused),
                }
            }
        };
        let wall_time = Duration::from_millis(request.limits.wall_ms);
        let run = self.run_to_end(prepared, directory, request, gpus);
        let run = tokio::time::timeout(wall_time, run);
        match ShareTracker::unless_stopped(self.shared.allowance.as_deref(), run).await {
            Err(reason) => RunResult::NoResult(reason),
            Ok(Ok(Ok(output))) => RunResult::Done(output),
            Ok(Ok(Err(error))) => {
                tracing::warn!(%error, "a task could not run in its box");
                RunResult::NoResult(NoResult::HostFailure)
            }
            Ok(Err(_)) => RunResult::NoResult(NoResult::WallTime),
        }
    }

    async fn run_to_end(
        &self,
        LoadedProgram { service, program, image }: &LoadedProgram,
        directory: &str,
        request: RunRequest,
        gpus: Option<Arc<GpuLease>>,
    ) -> io::Result<RunOutput> {
        let RunRequest { args, inputs, stdin, env, limits, watcher, .. } = request;
        if let Some(watcher) = watcher {
            watcher.started();
        }
        let boxes = self.clone();
        let user = (program.uid, program.gid);
        let dir = blocking(move || {
            let dir = boxes.temporary_dir()?;
            write_inputs(&dir.path().join("in"), &inputs)?;
            fs::write(dir.path().join("stdin"), stdin.unwrap_or_default())?;
            boxes.chown_tree(dir.path(), user).map(|()| dir)
        });
        let dir = dir.await??;
        // The outputs are in memory until the end, and count for the box.
        let resources = Resources {
            memory_bytes: limits.memory_bytes.saturating_add(limits.output_bytes),
            ..service.most
        };
        let spec = BoxSpec {
            args,
            env: default_variables(service).chain(env).collect(),
            limits: resources,
            gpus,
            ..BoxSpec::default()
        };
        let mut plan = self.plan(program, image, spec);
        if directory != program.directory
            && let Some(entry) = plan.command.first_mut()
        {
            let (written, of_image) = (entry.clone(), program.directory.clone());
            let inputs = dir.path().join("in");
            *entry = blocking(move || entry_of_task(&written, &of_image, &inputs)).await?;
        }
        plan.directory = directory.into();
        plan.task = Some(TaskFiles {
            inputs: dir.path().join("in"),
            stdin: dir.path().join("stdin"),
            output_bytes: limits.output_bytes,
        });
        let mut running = self.create_from(plan, image, resources).await?;
        let outputs = running.open(OUTPUTS)?;
        let (stdout, stderr) = running.start()?;
        let (mut printed, mut errors) = (Vec::new(), Vec::new());
        let reading = future::try_join(
            read(stdout, &mut printed, limits.output_bytes),
            read(stderr, &mut errors, limits.output_bytes),
        );
        let end = match reading.await {
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => None,
            read => Some(read.and(running.ended().await)?),
        };
        running.remove().await;
        let room = limits.output_bytes.checked_sub((printed.len() + errors.len()) as u64);
        let files = blocking(move || {
            dir.close().and_then(|()| room.map_or(Ok(None), |room| read_outputs(&outputs, room)))
        })
        .await??;
        let end = match (end, &files) {
            (None, _) | (_, None) => End::OutputLimit,
            (Some(BoxEnd { code: 1.., reached }), _) if reached.memory => End::OutOfMemory,
            (Some(BoxEnd { code, .. }), _) => End::Exit(code.into()),
        };
        errors.truncate(limits.output_bytes as usize);
        printed.truncate(limits.output_bytes as usize - errors.len());
        let stdout = printed.into();
        let stderr = errors.into();
        let outputs = files.unwrap_or_default();
        Ok(RunOutput {
            end,
            fuel_used: 0,
            stdout,
            stderr,
            outputs,
            spilled: None,
            host_changes: Default::default(),
        })
    }
}

async fn read(pipe: pipe::Receiver, bytes: &mut Vec<u8>, max_bytes: u64) -> io::Result<()> {
    let count = pipe.take(max_bytes.saturating_add(1)).read_to_end(bytes).await?;
    if count as u64 > max_bytes { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(()) }
}

fn write_inputs(top: &Path, inputs: &[(String, Bytes)]) -> io::Result<()> {
    fs::create_dir(top)?;
    for (name, bytes) in inputs {
        if !Path::new(name).components().all(|it| matches!(it, std::path::Component::Normal(_))) {
            return Err(io::Error::other("the name of an input leads out of /in"));
        }
        let path = top.join(name);
        fs::create_dir_all(disk::parent_dir(&path))?;
        fs::write(path, bytes)?;
    }
    Ok(())
}

/// The regular files below a directory, sorted, unless they are too many or have more than `room` bytes.
fn read_outputs(dir: &File, mut room: u64) -> io::Result<Option<Vec<(String, Bytes)>>> {
    let top = PathBuf::from(format!("/proc/self/fd/{}/.", dir.as_raw_fd()));
    let mut files = Vec::new();
    let read = state::walk(&top, |path, metadata| {
        let Some(name) = path.strip_prefix(&top).ok().filter(|_| metadata.is_file()) else {
            return Ok(());
        };
        room = room
            .checked_sub(metadata.len())
            .filter(|_| files.len() < OUTPUT_FILES)
            .ok_or(io::ErrorKind::FileTooLarge)?;
        let mut bytes = Vec::with_capacity(metadata.len() as usize);
        File::open(path)?.read_to_end(&mut bytes)?;
        files.push((name.to_string_lossy().into_owned(), bytes.into()));
        Ok(())
    });
    files.sort();
    match read {
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => Ok(None),
        read => read.map(|()| Some(files)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_entry_is_in_the_image_unless_it_is_an_input() {
        let inputs = tempfile::tempdir().unwrap();
        fs::write(inputs.path().join("given"), "").unwrap();
        assert_eq!(entry_of_task("./run.sh", "/app", inputs.path()), "/app/run.sh");
        assert_eq!(entry_of_task("bin/run", "/", inputs.path()), "/bin/run");
        for entry in ["sh", "/bin/sh", "../bin/sh", "./given"] {
            assert_eq!(entry_of_task(entry, "/app", inputs.path()), entry);
        }
    }
}
