//! Settings of a node's boxes.

use crate::cdi::Inventory;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Every field has a default; unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub isolation: Isolation,
    /// Runs boxes even if their memory, processor time and processes cannot be limited. Default: false.
    pub without_limits: bool,
    /// Without root, gives boxes the subordinate ids of the node's user. Default: false.
    pub subordinate_ids: bool,
    /// Disk space for unpacked images, in bytes. Default: 21474836480.
    pub image_bytes: u64,
    /// Directories with CDI files, which describe GPUs. Default: `/etc/cdi` and `/var/run/cdi`.
    pub cdi_dirs: Vec<PathBuf>,
}

/// What starts the program within the namespaces of its box.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    #[default]
    Builtin,
    Runc,
    /// gVisor, which answers the program's system calls itself.
    Runsc,
}

impl Config {
    /// Reads the names of the GPUs that boxes can get.
    pub fn gpu_names(&self) -> Vec<String> {
        let Inventory { gpus, problems } = Inventory::read(&self.cdi_dirs);
        for problem in problems {
            tracing::warn!(%problem, "a CDI file is stale or broken; generate it again");
        }
        gpus.into_iter().map(|gpu| gpu.name).collect()
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            isolation: Isolation::default(),
            without_limits: false,
            subordinate_ids: false,
            image_bytes: 20 << 30,
            cdi_dirs: vec!["/etc/cdi".into(), "/var/run/cdi".into()],
        }
    }
}
