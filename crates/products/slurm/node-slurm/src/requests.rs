//! Answers the requests about allocators. Only the node's owner may send them.

use crate::{
    Allocators,
    allocation::job_name,
    allocator::{Allocator, OVERHEAD_MS},
    arguments,
    commands::{Submission, is_transient},
    files::{self, WorkerFiles},
    forecast::TOLERANCE_MS,
};
use api::{
    ApiError, Code,
    request::list::{ChangeAllocators, ListAllocators},
    slurm::{AllocatorChange, AllocatorSettings},
};
use concurrency::block_in_place;
use futures::FutureExt;
use node_core::{
    RoutesTo,
    errors::{internal, refused},
};
use protocol::{DAY_MS, TEMPORARY_RULES, printable};
use std::{path::Path, time::Duration};

const MAX_ALLOCATORS: usize = 32;
/// A cluster has at most this many members.
const MAX_ALLOCATIONS: u32 = 1_000;
const MAX_IDLE_MS: u64 = 7 * DAY_MS;
const MAX_AHEAD_MS: u64 = DAY_MS / 2;
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(55);

pub(crate) fn routes(routes: &mut RoutesTo<'_, Allocators>) {
    routes.on_sync(|slurm, ListAllocators {}, _| {
        Ok(slurm.snapshot().iter().map(Allocator::info).collect())
    });
    routes.on(|slurm, ChangeAllocators { change }, _| slurm.change(change).boxed());
}

impl Allocators {
    async fn change(&self, change: AllocatorChange) -> Result<(), ApiError> {
        match change {
            AllocatorChange::Add(settings) => self.add(settings).await,
            AllocatorChange::Resume { name } => {
                self.update_one(&name, Allocator::resume)?.ok_or_else(|| not_found(&name))
            }
            AllocatorChange::Remove { name } => self.remove(&name).await,
        }
    }

    async fn add(&self, settings: AllocatorSettings) -> Result<(), ApiError> {
        check(&settings)?;
        let (walltime_ms, shortest_ms) =
            arguments::walltimes_ms(&settings.arguments).map_err(|reason| {
                refused(reason).next("for example: polity slurm add --max 20 -- --time 2:00:00")
            })?;
        let spare_ms = shortest_ms.saturating_sub(TOLERANCE_MS + OVERHEAD_MS);
        if settings.ahead_ms.is_some_and(|ahead_ms| ahead_ms >= spare_ms) {
            return Err(refused("an early worker could end before its tasks arrive").next(
                "make --time and any --time-min longer than --ahead plus 16 minutes and one task",
            ));
        }
        check_room(&self.snapshot(), &settings.name)?;
        self.context.owner_key()?;
        if self.context.network.addresses().is_empty() {
            return Err(refused("this node listens nowhere, so no worker could join it")
                .next("found a polity first, see: polity found --help"));
        }
        self.context.home.require_rules(TEMPORARY_RULES).await?;
        let (directory, me) = (self.directory_of(&settings)?, self.context.me());
        let script = WorkerFiles::of(&directory, &me).script(self.program()?);
        let name = job_name(&me);
        let trial = Submission {
            name: &name,
            directory: &directory,
            arguments: &settings.arguments,
            script: &script,
        };
        trial.test().await.map_err(|message| {
            let text = format!("a trial submission failed: {message}");
            if is_transient(&message) {
                ApiError::new(Code::Unavailable, text).next("try again when Slurm accepts jobs")
            } else {
                refused(text).next("check the options after -- with: sbatch --test-only")
            }
        })?;
        block_in_place(|| files::create_directory(&directory)).map_err(|error| {
            refused(format!("cannot use {directory}: {error}"))
                .next("choose another directory with --shared-dir")
        })?;
        self.update(|all| -> Result<(), ApiError> {
            check_room(all, &settings.name)?;
            all.push(Allocator::new(settings, walltime_ms, directory));
            Ok(())
        })?
    }

    fn directory_of(&self, settings: &AllocatorSettings) -> Result<String, ApiError> {
        let parent = match &settings.shared_dir {
            Some(shared) => Path::new(shared).join(format!("polity-{}", self.context.me().short())),
            None => std::path::absolute(self.context.data.root()).map_err(internal)?,
        };
        let directory = parent.join(format!("slurm-{}", settings.name)).into_os_string();
        directory.into_string().map_err(|_| {
            refused("the path of the data directory is not UTF-8")
                .next("choose another directory with --shared-dir")
        })
    }

    pub(crate) fn program(&self) -> Result<&Path, ApiError> {
        self.program.as_deref().ok_or_else(|| internal("the node cannot find its own program"))
    }

    async fn remove(&self, name: &str) -> Result<(), ApiError> {
        self.update_one(name, Allocator::remove)?.ok_or_else(|| not_found(name))?;
        let is_gone =
            |all: &[Allocator]| !all.iter().any(|it| it.is_removed && it.settings.name == name);
        tokio::time::timeout(REMOVAL_TIMEOUT, self.wait_until(is_gone)).await.map_err(|_| {
            let message = format!("the allocations of '{name}' have not all ended yet");
            ApiError::new(Code::Unavailable, message)
                .next("the node keeps trying; see why with: polity slurm list")
        })
    }
}

fn check(settings: &AllocatorSettings) -> Result<(), ApiError> {
    let AllocatorSettings { name, max, idle_ms, ahead_ms, shared_dir, .. } = settings;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let reason = if !(1..=32).contains(&name.len()) || !name.chars().all(is_plain) {
        "--name takes 1 to 32 letters, digits, '-' or '_'"
    } else if !(1..=MAX_ALLOCATIONS).contains(max) {
        "--max takes 1 to 1000"
    } else if !(1_000..=MAX_IDLE_MS).contains(idle_ms) {
        "--idle takes 1s to 7d"
    } else if ahead_ms.is_some_and(|ms| !(1_000..=MAX_AHEAD_MS).contains(&ms)) {
        "--ahead takes 1s to 12h"
    } else if shared_dir.as_ref().is_some_and(|dir| !Path::new(dir).is_absolute()) {
        "--shared-dir takes an absolute path"
    } else {
        return Ok(());
    };
    Err(ApiError::new(Code::Malformed, reason).next("polity slurm add --help"))
}

fn check_room(all: &[Allocator], name: &str) -> Result<(), ApiError> {
    if all.iter().any(|allocator| allocator.settings.name == name) {
        return Err(ApiError::new(
            Code::Duplicate,
            format!("the allocator '{name}' already exists"),
        )
        .next(format!("choose another --name, or first run: polity slurm remove {name}")));
    }
    if all.len() >= MAX_ALLOCATORS {
        return Err(refused(format!("a node has at most {MAX_ALLOCATORS} allocators"))
            .next("polity slurm list"));
    }
    Ok(())
}

fn not_found(name: &str) -> ApiError {
    let message = format!("this node has no allocator '{}'", printable(name, 40));
    ApiError::new(Code::NotFound, message).next("polity slurm list")
}
