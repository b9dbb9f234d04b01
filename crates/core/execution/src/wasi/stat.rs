//! Preview 1 calls that describe descriptors and files. Times and inode numbers reveal nothing
//! about the host.

use super::{
    call::Call,
    context::START_NS,
    descriptor::Descriptor,
    errno::{CallResult, Errno},
    file_tree::{FileTimes, NodeId, NodeKind},
    path_calls::last_link,
    rights::{self, KeptRights, Rights},
};

const UNKNOWN: u8 = 0;
const CHARACTER_DEVICE: u8 = 2;
const DIRECTORY: u8 = 3;
const REGULAR: u8 = 4;
const SYMLINK: u8 = 7;

impl Call<'_> {
    pub(crate) fn fd_fdstat_get(&mut self, fd: u32, result: u32) -> CallResult {
        let (kind, flags) = match self.context.descriptors.get(fd)? {
            Descriptor::Stdin | Descriptor::Stdout | Descriptor::Stderr => (UNKNOWN, 0),
            Descriptor::File(file) => (filetype(self.context.tree.kind(file.node)), file.flags),
            Descriptor::Directory(_) => (DIRECTORY, 0),
        };
        let rights = self.rights(fd)?;
        let mut record = [0; 24];
        record[0] = kind;
        record[2..4].copy_from_slice(&flags.to_le_bytes());
        record[8..16].copy_from_slice(&rights.base.to_le_bytes());
        record[16..24].copy_from_slice(&rights.inheriting.to_le_bytes());
        Ok(self.memory.put(result, &record)?)
    }

    /// The rights of a descriptor without those that the guest has dropped.
    fn rights(&self, fd: u32) -> Result<Rights, Errno> {
        let rights = match self.context.descriptors.get(fd)? {
            Descriptor::Stdin => Rights::of_stream(rights::FD_READ),
            Descriptor::Stdout | Descriptor::Stderr => Rights::of_stream(rights::FD_WRITE),
            Descriptor::File(file) => Rights::of_file(file.read, file.write),
            Descriptor::Directory(_) => Rights::of_directory(self.context.interface),
        };
        Ok(rights.limited_to(self.context.descriptors.rights(fd)?))
    }

    /// Rights can only be dropped.
    pub(crate) fn fd_fdstat_set_rights(
        &mut self,
        fd: u32,
        base: u64,
        inheriting: u64,
    ) -> CallResult {
        let rights = self.rights(fd)?;
        self.context.since_v4()?;
        let kept = Rights { base, inheriting };
        if !rights.contain(kept) {
            return Err(Errno::Notcapable.into());
        }
        Ok(self.context.descriptors.set_rights(fd, KeptRights(kept))?)
    }

    pub(crate) fn fd_filestat_get(&mut self, fd: u32, result: u32) -> CallResult {
        match self.context.descriptors.get(fd)?.node() {
            Some(node) => self.put_filestat(node, result),
            // A stream has neither size nor inode number.
            None => {
                let times = FileTimes::all(START_NS);
                let stream = Filestat { kind: UNKNOWN, inode: 0, links: 1, size: 0, times };
                Ok(self.memory.put(result, &stream.record())?)
            }
        }
    }

    pub(crate) fn path_filestat_get(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        path_len: u32,
        result: u32,
    ) -> CallResult {
        self.memory.range(result, 64)?;
        let node = self.look_up(fd, path, path_len, last_link(lookup))?;
        self.put_filestat(node, result)
    }

    fn put_filestat(&mut self, node: NodeId, result: u32) -> CallResult {
        let inode = self.context.inode(node, &mut self.meter)?;
        let tree = &self.context.tree;
        let stat = Filestat {
            kind: filetype(tree.kind(node)),
            inode,
            links: tree.link_count(node),
            size: tree.size(node),
            times: tree.times(node),
        };
        Ok(self.memory.put(result, &stat.record())?)
    }

    pub(crate) fn fd_filestat_set_times(
        &mut self,
        fd: u32,
        accessed_ns: u64,
        modified_ns: u64,
        flags: u32,
    ) -> CallResult {
        let node = self.context.descriptors.get(fd)?.node().ok_or(Errno::Badf)?;
        self.set_times(node, accessed_ns, modified_ns, flags)
    }

    #[expect(clippy::too_many_arguments, reason = "WASI defines the arguments")]
    pub(crate) fn path_filestat_set_times(
        &mut self,
        fd: u32,
        lookup: u32,
        path: u32,
        path_len: u32,
        accessed_ns: u64,
        modified_ns: u64,
        flags: u32,
    ) -> CallResult {
        let node = self.look_up(fd, path, path_len, last_link(lookup))?;
        self.set_times(node, accessed_ns, modified_ns, flags)
    }

    /// Two bits for each time say whether it stays, is set to the given one, or to the current one.
    fn set_times(
        &mut self,
        node: NodeId,
        accessed_ns: u64,
        modified_ns: u64,
        flags: u32,
    ) -> CallResult {
        if flags > 15 {
            return Err(Errno::Inval.into());
        }
        let now_ns = self.context.now_ns(&self.meter);
        let chosen = |bits: u32, given_ns| match bits & 3 {
            0 => Ok(None),
            1 => Ok(Some(given_ns)),
            2 => Ok(Some(now_ns)),
            _ => Err(Errno::Inval),
        };
        let (accessed_ns, modified_ns) =
            (chosen(flags, accessed_ns)?, chosen(flags >> 2, modified_ns)?);
        self.context.set_times(node, accessed_ns, modified_ns)
    }

    pub(crate) fn fd_prestat_get(&mut self, fd: u32, result: u32) -> CallResult {
        let path = self.preopen(fd)?;
        let mut record = [0; 8];
        record[4..].copy_from_slice(&(path.len() as u32).to_le_bytes());
        Ok(self.memory.put(result, &record)?)
    }

    pub(crate) fn fd_prestat_dir_name(&mut self, fd: u32, result: u32, len: u32) -> CallResult {
        let path = self.preopen(fd)?;
        if path.len() > len as usize {
            return Err(Errno::Nametoolong.into());
        }
        Ok(self.memory.put(result, path.as_bytes())?)
    }

    fn preopen(&self, fd: u32) -> Result<&'static str, Errno> {
        match self.context.descriptors.get(fd)? {
            Descriptor::Directory(directory) => directory.preopen.ok_or(Errno::Badf),
            _ => Err(Errno::Badf),
        }
    }
}

/// The preview 1 number of a kind of node.
pub(crate) fn filetype(kind: NodeKind) -> u8 {
    match kind {
        NodeKind::Directory => DIRECTORY,
        NodeKind::File => REGULAR,
        NodeKind::Symlink => SYMLINK,
        NodeKind::Device => CHARACTER_DEVICE,
    }
}

/// The attributes of a file in preview 1.
struct Filestat {
    kind: u8,
    inode: u64,
    links: u64,
    size: u64,
    times: FileTimes,
}

impl Filestat {
    fn record(&self) -> [u8; 64] {
        let mut record = [0; 64];
        // The device number: there is only one filesystem.
        record[0] = 1;
        record[16] = self.kind;
        let times = self.times;
        for (at, value) in [
            (8, self.inode),
            (24, self.links),
            (32, self.size),
            (40, times.accessed_ns),
            (48, times.modified_ns),
            (56, times.changed_ns),
        ] {
            record[at..at + 8].copy_from_slice(&value.to_le_bytes());
        }
        record
    }
}
