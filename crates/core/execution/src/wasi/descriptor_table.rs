//! The table of a guest's open descriptors. A new one gets the lowest free number.

use super::{
    GuestInterface,
    descriptor::{Descriptor, OpenDirectory},
    errno::Errno,
    paths::PathBase,
    rights::KeptRights,
};
use std::collections::BTreeMap;

/// Maximum number of open descriptors.
pub(crate) const DESCRIPTORS: usize = 1024;
/// Maximum number of directory entries that the open listings of a guest may hold together.
const LISTED: usize = 65_536;

/// All open descriptors of a guest, with the rights that the guest has kept for each.
pub(crate) struct DescriptorTable {
    open: BTreeMap<u32, (Descriptor, KeptRights)>,
}

impl DescriptorTable {
    /// A table with the standard streams as 0, 1 and 2, and then the directories that are open from
    /// the start.
    pub(crate) fn new(interface: GuestInterface) -> Self {
        let directories = interface.preopens().iter().map(|preopen| {
            let base = PathBase { directory: preopen.node, floor: preopen.floor };
            Descriptor::Directory(OpenDirectory {
                base,
                preopen: Some(preopen.path),
                listing: None,
            })
        });
        let streams = [Descriptor::Stdin, Descriptor::Stdout, Descriptor::Stderr];
        let all = streams.into_iter().chain(directories);
        Self { open: (0..).zip(all.map(|descriptor| (descriptor, KeptRights::ALL))).collect() }
    }

    pub(crate) fn get(&self, fd: u32) -> Result<&Descriptor, Errno> {
        self.open.get(&fd).map(|(descriptor, _)| descriptor).ok_or(Errno::Badf)
    }

    pub(crate) fn get_mut(&mut self, fd: u32) -> Result<&mut Descriptor, Errno> {
        self.open.get_mut(&fd).map(|(descriptor, _)| descriptor).ok_or(Errno::Badf)
    }

    /// The rights that the guest has kept for a descriptor.
    pub(crate) fn rights(&self, fd: u32) -> Result<KeptRights, Errno> {
        self.open.get(&fd).map(|(_, kept)| *kept).ok_or(Errno::Badf)
    }

    pub(crate) fn set_rights(&mut self, fd: u32, kept: KeptRights) -> Result<(), Errno> {
        self.open.get_mut(&fd).ok_or(Errno::Badf)?.1 = kept;
        Ok(())
    }

    /// The number of the next descriptor.
    pub(crate) fn next(&self) -> Result<u32, Errno> {
        if self.open.len() >= DESCRIPTORS {
            return Err(Errno::Mfile);
        }
        let gap = (0..).zip(self.open.keys()).find(|(number, fd)| number != *fd);
        Ok(gap.map_or(self.open.len() as u32, |(number, _)| number))
    }

    pub(crate) fn set(&mut self, fd: u32, descriptor: Descriptor, kept: KeptRights) {
        self.open.insert(fd, (descriptor, kept));
    }

    pub(crate) fn take(&mut self, fd: u32) -> Result<(Descriptor, KeptRights), Errno> {
        self.open.remove(&fd).ok_or(Errno::Badf)
    }

    /// Checks whether the guest may begin a listing of `more` entries.
    pub(crate) fn may_list(&self, more: usize) -> Result<(), Errno> {
        let listed: usize = self
            .open
            .values()
            .filter_map(|(descriptor, _)| descriptor.directory().ok()?.listing.as_ref())
            .map(Vec::len)
            .sum();
        if listed + more > LISTED { Err(Errno::Nomem) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::{DESCRIPTORS, Descriptor, DescriptorTable, Errno, GuestInterface, KeptRights};

    #[test]
    fn the_lowest_free_number_is_next_up_to_the_limit() {
        let mut open = DescriptorTable::new(GuestInterface::V3);
        assert_eq!(open.next(), Ok(5));
        open.take(1).unwrap();
        open.take(3).unwrap();
        assert_eq!(open.next(), Ok(1));
        open.set(1, Descriptor::Stdout, KeptRights::ALL);
        assert_eq!(open.next(), Ok(3));
        while let Ok(fd) = open.next() {
            open.set(fd, Descriptor::Stdin, KeptRights::ALL);
        }
        assert_eq!(open.next(), Err(Errno::Mfile));
        assert!(open.get(DESCRIPTORS as u32 - 1).is_ok());
        assert!(open.get(DESCRIPTORS as u32).is_err());
    }
}
