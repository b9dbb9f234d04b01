//! Takes the snapshots of an instance on its host, and remembers the last one across restarts.

use super::hosted::Hosted;
use crate::{Services, state_replication::series};
use concurrency::blocking;
use disk::if_present;
use objects::Cid;
use protocol::service::SavedState;
use snapshot::{Freeze, Node, StatePlan};
use std::{fs, io, path::Path};

/// The file beside a state that has the CID of its last snapshot. Without it, the next snapshot stores
/// everything again, so it need not survive a loss of power.
const LAST_SNAPSHOT: &str = "snapshot";

fn read_last(instance_dir: &Path) -> io::Result<Option<Cid>> {
    let bytes = if_present(fs::read(instance_dir.join(LAST_SNAPSHOT)))?;
    Ok(bytes.and_then(|bytes| String::from_utf8_lossy(&bytes).parse().ok()))
}

impl Services {
    /// Takes a snapshot, if the instance has a state here. Without `freeze`, no process of it may run.
    pub(super) async fn save_state(
        &self,
        hosted: &Hosted,
        node: &Node,
        freeze: Option<Freeze>,
    ) -> anyhow::Result<()> {
        let dir = self.state_dir(hosted);
        let assignment = hosted.assignment();
        let taken = self.home().clock.now();
        if !dir.try_exists()? {
            return Ok(());
        }
        let (state, note) = (dir.clone(), dir.with_file_name(LAST_SNAPSHOT));
        let noted = blocking(move || {
            containers::make_tree_readable(&state)?;
            read_last(disk::parent_dir(&state))
        });
        let last = noted.await??.or(assignment.state.map(|state| state.root));
        let _hold = self.home().store.hold(last);
        let series = snapshot::series_of(&series(hosted.id.service, &assignment.path));
        let plan = StatePlan { series, dir, last, freeze };
        let root = snapshot::save_state(node, &self.context.data, plan).await?;
        blocking(move || {
            let partial = note.with_extension("new");
            fs::write(&partial, root.to_string())?;
            fs::rename(partial, note)
        })
        .await??;
        hosted.update(|status| status.saved = Some(SavedState { root, taken }));
        Ok(())
    }

    /// The last snapshot of each state on this disk, also of those whose home has not asked yet.
    pub(crate) async fn last_snapshots(&self) -> io::Result<Vec<Cid>> {
        let homes = self.dirs_of_other_homes(&[]).await?;
        let list = move || -> io::Result<_> {
            let mut roots = Vec::new();
            for home in homes {
                for instance in if_present(fs::read_dir(home))?.into_iter().flatten() {
                    roots.extend(read_last(&instance?.path())?);
                }
            }
            Ok(roots)
        };
        blocking(list).await?
    }
}
