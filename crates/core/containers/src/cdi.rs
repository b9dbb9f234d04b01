//! Reads GPUs from the operator's files in the format of the Container Device Interface (CDI).

use crate::IoContext;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::FileTypeExt,
    path::{Path, PathBuf},
};

const MAX_FILE_BYTES: u64 = 4 << 20;

#[derive(Clone, Debug)]
pub(crate) struct Gpu {
    /// As in `nvidia.com/gpu=0`.
    pub(crate) name: String,
    /// Its device files, without those that all GPUs of its kind share.
    own_devices: BTreeSet<PathBuf>,
    pub(crate) files: GpuFiles,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) library_dirs: Vec<String>,
}

/// By their paths in the box.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct GpuFiles {
    pub(crate) mounts: BTreeMap<String, PathBuf>,
    pub(crate) links: BTreeMap<String, String>,
}

#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) gpus: Vec<Gpu>,
    /// Why files or devices were left out.
    pub(crate) problems: Vec<io::Error>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    kind: String,
    devices: Vec<Device>,
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Device {
    name: String,
    container_edits: Edits,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Edits {
    env: Vec<String>,
    device_nodes: Vec<HostFile>,
    mounts: Vec<HostFile>,
    hooks: Vec<Hook>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HostFile {
    #[serde(alias = "containerPath")]
    path: String,
    host_path: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Hook {
    #[serde(default)]
    args: Vec<String>,
}

impl Inventory {
    /// Later directories take precedence.
    pub(crate) fn read(dirs: &[PathBuf]) -> Self {
        let mut found = Self::default();
        for dir in dirs.iter().rev() {
            let read = found.add_dir(dir).context(dir.display());
            found.problems.extend(read.err());
        }
        // Vendors list a GPU by its number, by its UUID, and as a part of `all`.
        found.gpus.sort_by_key(|gpu| gpu.own_devices.len());
        for gpu in std::mem::take(&mut found.gpus) {
            if !found.gpus.iter().any(|kept| kept.overlaps(&gpu)) {
                found.gpus.push(gpu);
            }
        }
        found
    }

    fn add_dir(&mut self, dir: &Path) -> io::Result<()> {
        let entries = disk::if_present(fs::read_dir(dir))?.into_iter().flatten();
        let paths: io::Result<BTreeSet<_>> = entries.map(|entry| Ok(entry?.path())).collect();
        for path in paths? {
            if path.is_file() && path.extension().is_some_and(|it| it == "json" || it == "yaml") {
                let read = self.add_file(&path).context(path.display());
                self.problems.extend(read.err());
            }
        }
        Ok(())
    }

    fn add_file(&mut self, path: &Path) -> io::Result<()> {
        let mut text = String::new();
        if File::open(path)?.take(MAX_FILE_BYTES).read_to_string(&mut text)? as u64
            == MAX_FILE_BYTES
        {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        // JSON is YAML too.
        let spec: Spec = serde_norway::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(io::Error::other)?;
        for device in spec.devices.iter().filter(|_| spec.kind.ends_with("/gpu")) {
            match Gpu::new(&spec, device).context(path.display()) {
                Ok(gpu) if self.gpus.iter().any(|it| it.name == gpu.name) => {}
                Ok(gpu) => self.gpus.push(gpu),
                Err(problem) => self.problems.push(problem),
            }
        }
        Ok(())
    }
}

impl Gpu {
    fn new(spec: &Spec, device: &Device) -> io::Result<Self> {
        let own = device.container_edits.device_nodes.iter().map(HostFile::source);
        let mut gpu = Self {
            name: format!("{}={}", spec.kind, device.name),
            own_devices: own.collect::<io::Result<_>>()?,
            files: GpuFiles::default(),
            env: BTreeMap::new(),
            library_dirs: Vec::new(),
        };
        if gpu.own_devices.is_empty() {
            return Err(io::Error::other(format!("{} has no deviceNodes", gpu.name)));
        }
        gpu.add(&spec.container_edits)?;
        gpu.add(&device.container_edits)?;
        Ok(gpu)
    }

    /// Partitions of one card share some device files, and still are different GPUs.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.own_devices.is_subset(&other.own_devices)
            || self.own_devices.is_superset(&other.own_devices)
    }

    fn add(&mut self, edits: &Edits) -> io::Result<()> {
        for variable in &edits.env {
            let invalid = || io::Error::other(format!("the variable {variable} has no value"));
            let (name, value) = variable.split_once('=').ok_or_else(invalid)?;
            self.env.insert(name.into(), value.into());
        }
        for device in &edits.device_nodes {
            if !fs::metadata(device.source()?)?.file_type().is_char_device() {
                return Err(io::Error::other(format!("{} is not a character device", device.path)));
            }
        }
        for file in edits.device_nodes.iter().chain(&edits.mounts) {
            self.files.mounts.insert(file.path.clone(), file.source()?);
        }
        // Hooks would run outside the box. These options of NVIDIA's say how to find the libraries.
        for pair in edits.hooks.iter().flat_map(|hook| hook.args.windows(2)) {
            match (&*pair[0], pair[1].split_once("::")) {
                ("--link", Some((target, path))) => {
                    self.files.links.insert(path.into(), target.into());
                }
                ("--folder", _) => self.library_dirs.push(pair[1].clone()),
                _ => {}
            }
        }
        Ok(())
    }
}

impl HostFile {
    fn source(&self) -> io::Result<PathBuf> {
        let path = self.host_path.as_deref().unwrap_or(self.path.as_ref());
        fs::canonicalize(path).context(path.display())
    }
}
