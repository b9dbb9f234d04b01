//! Copies the files that a sandboxed program may see, and opens its devices.

use crate::{
    Allowed, Error,
    device::DeviceFile,
    error::{cannot_open, shown},
    location::{Location, overlap},
    tree_copy::{CopiedEntry, CopyError, DEPTH, TreeCopy},
};
use protocol::{
    fleet::is_within,
    port::{HostContent, HostEntry, HostView},
};
use std::{
    collections::BTreeMap,
    io,
    os::fd::AsFd,
    path::Path,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

/// Files, directories and links below the paths of one sandboxed command.
pub const COPIED_ENTRIES: usize = 50_000;
/// Bytes of all files of one sandboxed command, which the node holds in memory.
pub const COPIED_BYTES: u64 = 256 << 20;

pub(crate) struct Snapshot {
    pub(crate) view: HostView,
    pub(crate) originals: Originals,
}

/// The state of the files before the program ran.
pub(crate) struct Originals {
    /// The writable paths. None lies below another one.
    pub(crate) roots: Vec<Root>,
    pub(crate) entries: BTreeMap<String, CopiedEntry>,
}

/// A wanted path that is copied with everything below it.
pub(crate) struct Root {
    pub(crate) path: String,
    pub(crate) location: Location,
    writable: bool,
}

impl Snapshot {
    pub(crate) fn take(allowed: &Allowed) -> Result<Self, Error> {
        let read = allowed.read.iter().map(|wanted| (&wanted.path, (wanted, false)));
        let write = allowed.write.iter().map(|wanted| (&wanted.path, (wanted, true)));
        // A directory comes before the paths below it, and writing replaces reading.
        let mut wanted = BTreeMap::from_iter(read);
        wanted.extend(write);
        let mut copy = TreeCopy::with_bounds(COPIED_ENTRIES, COPIED_BYTES);
        let mut roots = Vec::new();
        for (wanted, writable) in wanted.into_values() {
            let location = wanted.locate(&allowed.data_dir)?;
            check_sandbox_path(&wanted.path, &location)?;
            let root = Root { path: wanted.path.clone(), location, writable };
            if root.needs_copy(&roots, &copy)? {
                root.copy_into(&mut copy)?;
                roots.push(root);
            }
        }
        roots.retain(|root| root.writable);
        let entry = |copied: &CopiedEntry| HostEntry {
            content: copied.content.clone(),
            modified_ns: copied.stamp.modified_ns,
        };
        let mut view = HostView {
            now_ns: now_ns(),
            entries: copy.entries.iter().map(|(path, one)| (path.clone(), entry(one))).collect(),
            writable: roots.iter().map(|root| root.path.clone()).collect(),
            ..HostView::default()
        };
        // Devices come last, because opening a serial port can reset what is connected to it.
        for wanted in &allowed.devices {
            let location = wanted.locate(&allowed.data_dir)?;
            check_sandbox_path(&wanted.path, &location)?;
            let device = DeviceFile::open(&wanted.path, &location)?;
            view.devices.insert(wanted.path.clone(), Arc::new(device));
        }
        Ok(Self { view, originals: Originals { roots, entries: copy.entries } })
    }
}

impl Root {
    /// Whether the earlier roots do not yet give the program what it wants at this path.
    fn needs_copy(&self, earlier: &[Self], copy: &TreeCopy) -> Result<bool, Error> {
        let real = &self.location.real;
        if let Some(outer) = earlier.iter().rfind(|outer| is_within(&self.path, &outer.path)) {
            let is_direct = *real == outer.location.real.join(&self.path[outer.path.len() + 1..]);
            if is_direct && outer.writable {
                return Ok(false);
            }
            let is_link = |(end, _)| {
                let content = copy.entries.get(&self.path[..end]).map(|entry| &entry.content);
                matches!(content, Some(HostContent::Symlink(_)))
            };
            if outer.writable || self.path.match_indices('/').any(is_link) {
                return Err(self.refusal("leads through a link in another path of the command"));
            }
            if is_direct && !self.writable && copy.entries.contains_key(&self.path) {
                return Ok(false);
            }
        }
        let is_alias = |other: &Self| other.writable && overlap(&other.location.real, real);
        if self.writable && earlier.iter().any(is_alias) {
            return Err(self.refusal("is another name for a writable path of the command"));
        }
        Ok(true)
    }

    fn refusal(&self, reason: &str) -> Error {
        Error::Refused(format!("{} {reason}; name it without links", shown(&self.path)))
    }

    fn copy_into(&self, copy: &mut TreeCopy) -> Result<(), Error> {
        // An enclosing root may have copied another state of this path.
        copy.entries.retain(|path, _| !is_within(path, &self.path));
        let Location { parent, name, .. } = &self.location;
        let too_large = |bound: String| {
            format!("with {} the command's paths have over {bound}; name less", shown(&self.path))
        };
        let sentence = match copy.add(parent.as_fd(), name, &self.path) {
            Ok(()) if !matches!(copy.entries[&self.path].content, HostContent::Symlink(_)) => {
                return Ok(());
            }
            Err(CopyError::Io(error)) => {
                let may_create = self.writable && error.kind() == io::ErrorKind::NotFound;
                return if may_create { Ok(()) } else { Err(cannot_open(&self.path, error)) };
            }
            Ok(()) | Err(CopyError::Unsupported) => format!(
                "{} is a special file or a broken link; name a file or directory, or use --device",
                shown(&self.path)
            ),
            Err(CopyError::TooManyEntries) => too_large(format!("{COPIED_ENTRIES} files")),
            Err(CopyError::TooManyBytes) => too_large(format!("{} MiB", COPIED_BYTES >> 20)),
            Err(CopyError::TooDeep) => too_large(format!("{DEPTH} levels of directories")),
        };
        Err(Error::Refused(sentence))
    }
}

fn check_sandbox_path(path: &str, location: &Location) -> Result<(), Error> {
    let reason = if is_within(path, "/in") || is_within(path, "/out") {
        "is where a program has its inputs or results; grant it through a link of another name"
    } else if shows_memory(&location.real) {
        "shows the memory and variables of the node; name single files, such as /proc/loadavg"
    } else {
        return Ok(());
    };
    Err(Error::Refused(format!("{} {reason}", shown(path))))
}

/// Whether a path is or contains the `environ` or `mem` of a process.
fn shows_memory(real: &Path) -> bool {
    let Ok(below) = real.strip_prefix("/proc") else { return false };
    below.iter().all(|name| {
        let name = name.to_string_lossy();
        name.parse::<u32>().is_ok() || matches!(&*name, "task" | "environ" | "mem" | "kcore")
    })
}

/// A clock before 1970 counts as 1970.
fn now_ns() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_nanos().try_into().unwrap_or(u64::MAX)
}
