//! The directories of an instance that last: where they are on its host, and their snapshots.

use super::{HomeId, hosted::Hosted};
use crate::services::{Services, states::series};
use anyhow::{Context, anyhow, ensure};
use disk::if_present;
use identity::{Digest, canonical};
use protocol::service::{InstanceId, Resources, SavedState, Service};
use snapshot::{Node, RestoreOptions, Snapshot, Unlock};
use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    sync::Arc,
};

/// Below the directory of an instance. The second one becomes the first when it is whole.
const STATE: &str = "state";
const PARTIAL: &str = "partial";

/// The name of a directory that lasts, in snapshots and on the host. These lie side by side, so that none
/// is reached through a link that a box has made in another.
fn flat_name(path: &str) -> String {
    path.trim_start_matches('/').replace('%', "%25").replace('/', "%2F")
}

fn name_of(id: &InstanceId) -> String {
    format!("{:016x}-{}", id.service, id.epoch)
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

impl Services {
    fn dir_of_home(&self, home: &HomeId) -> PathBuf {
        let name = Digest::of("polity home of services", &[&canonical::encode(home)]);
        self.data.root().join("services").join(format!("{:.24}", name.to_string()))
    }

    pub(super) fn state_dir(&self, hosted: &Hosted) -> PathBuf {
        self.dir_of_home(&hosted.home).join(name_of(&hosted.id)).join(STATE)
    }

    /// Each directory that lasts: where the box sees it, and where it is.
    pub(super) fn state_mounts(
        &self,
        hosted: &Hosted,
        service: &Service,
    ) -> Vec<(String, PathBuf)> {
        service
            .state
            .iter()
            .map(|path| (path.clone(), self.state_dir(hosted).join(flat_name(path))))
            .collect()
    }

    /// Makes the directories from the last snapshot. After a restart of the node they are there, and newer.
    pub(super) async fn restore_state(
        &self,
        hosted: &Hosted,
        node: &Node,
        (service, limits): (&Service, Resources),
    ) -> anyhow::Result<()> {
        let (dir, Some(program)) = (self.state_dir(hosted), service.as_box().cloned()) else {
            return Ok(());
        };
        if service.state.is_empty() || dir.exists() {
            return Ok(());
        }
        let partial = dir.with_file_name(PARTIAL);
        DirBuilder::new().recursive(true).mode(0o700).create(&partial)?;
        if let Some(state) = hosted.assignment().state {
            (self.parts.fetch)(state.root).await.map_err(|reason| anyhow!(reason))?;
            let snapshot = Snapshot::open(node, state.root, &Unlock::Nothing).await?;
            ensure!(
                snapshot.data_bytes() <= limits.disk_bytes.saturating_mul(2),
                "it is far larger than the disk of the service; raise --disk"
            );
            // The last host could have put anything into it.
            let options = RestoreOptions {
                target: partial.join(""),
                only: Vec::new(),
                force: true,
                trusted: false,
            };
            let restored = snapshot::restore(snapshot, options, Arc::new(|_, _| {})).await?;
            restored
                .problems
                .first()
                .map_or(Ok(()), |it| Err(anyhow!("{}: {}", it.path, it.reason)))?;
        }
        let (names, boxes) = (
            service.state.iter().map(|path| flat_name(path)).collect::<Vec<_>>(),
            self.parts.boxes.clone(),
        );
        let finish = move || {
            for path in names.iter().map(|name| partial.join(name)) {
                match if_present(fs::symlink_metadata(&path))? {
                    None => DirBuilder::new().mode(0o700).create(&path)?,
                    Some(found) if found.is_dir() => {}
                    Some(_) => {
                        return Err(io::Error::other(
                            "a directory that lasts is something else in the snapshot",
                        ));
                    }
                }
                boxes.hand_over(&path, &program)?;
            }
            fs::rename(&partial, &dir)?;
            fs::File::open(disk::parent_dir(&dir))?.sync_all()
        };
        Ok(blocking(finish).await?)
    }

    /// Takes a snapshot, if the instance has a state here. No process of it may run meanwhile.
    pub(super) async fn save_state(&self, hosted: &Hosted, node: &Node) -> anyhow::Result<()> {
        let (dir, assignment, taken) =
            (self.state_dir(hosted), hosted.assignment(), self.home().clock.now());
        if !dir.try_exists()? {
            return Ok(());
        }
        let (last, flushed) = (hosted.status().saved, dir.clone());
        // The times of files come from a coarser clock.
        let since = last.map_or(0, |state| (state.taken.0 / 1_000).cast_signed() - 2);
        blocking(move || containers::measure_state(&flushed, Some(since))).await?;
        let (series, parent) = (
            series(hosted.id.service, &assignment.path),
            last.or(assignment.state).map(|state| state.root),
        );
        let root = snapshot::create_unnamed(node, &self.data, (&series, dir), parent).await?;
        hosted.update(|status| status.saved = Some(SavedState { root, taken }));
        Ok(())
    }

    /// Removes the directories of all instances of these homes except the given ones.
    pub(super) async fn remove_unassigned_states(&self, kept: Vec<(HomeId, Vec<InstanceId>)>) {
        for (home, instances) in kept {
            let (dir, names) =
                (self.dir_of_home(&home), instances.iter().map(name_of).collect::<Vec<_>>());
            let remove = move || {
                for entry in if_present(fs::read_dir(&dir))?.into_iter().flatten() {
                    let path = entry?.path();
                    if !names.iter().any(|name| path.ends_with(name)) {
                        containers::remove_tree(&path)?;
                    }
                }
                Ok(())
            };
            if let Err(error) =
                blocking(remove).await.context("the state of an ended instance stays")
            {
                tracing::warn!("{error:#}");
            }
        }
    }
}
