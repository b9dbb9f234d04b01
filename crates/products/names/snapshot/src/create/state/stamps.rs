//! Decides when the inode and the change time of a file prove that its content is the same.
//!
//! A write through a memory map changes the time only if its page was clean. So a stamp counts only if
//! the file was flushed after it got that stamp, and before it was read.

use super::changes::WantedFile;
use crate::{
    create::{file::is_settled, parent::Parent},
    format::{FileContent, FileTime, Item},
};
use client::machine;
use protocol::Time;
use std::{collections::HashSet, fs::File, io, path::Path};

/// The types of ext4, XFS, Btrfs and F2FS, from statfs(2). Others, such as tmpfs, can leave the
/// times of a mapped file as they are forever. An overlay may lie on tmpfs, or be `volatile` and
/// ignore flushes.
const RELIABLE_FILE_SYSTEMS: [u32; 4] = [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010];
/// For more files, one flush of the whole file system is faster.
const MAX_SINGLE_FLUSHES: usize = 256;

pub(super) struct Stamps {
    are_reliable: bool,
    /// A time before the files were listed.
    began: Time,
    flushed: HashSet<(u64, FileTime)>,
}

impl Stamps {
    pub(super) fn new(top: &Path) -> io::Result<Self> {
        let are_reliable =
            RELIABLE_FILE_SYSTEMS.contains(&(rustix::fs::statfs(top)?.f_type as u32));
        Ok(Self { are_reliable, began: machine::now(), flushed: HashSet::new() })
    }

    pub(super) fn unchanged<'p>(&self, parent: &'p Parent, item: &Item) -> Option<&'p FileContent> {
        parent.unchanged(item).filter(|_| self.are_reliable)
    }

    pub(super) fn flush(
        &mut self,
        top: &Path,
        items: &[Item],
        files: &[WantedFile],
    ) -> io::Result<()> {
        let flushes_all = files.len() > MAX_SINGLE_FLUSHES;
        if flushes_all {
            rustix::fs::syncfs(File::open(top)?)?;
        }
        for wanted in files {
            if !flushes_all {
                // The program may have removed the file. If not, reading it reports the error.
                let Ok(file) = wanted.open() else { continue };
                file.sync_data()?;
            }
            let stamp = items[wanted.item].file().and_then(|content| content.stamp);
            self.flushed.extend(stamp.filter(|(_, changed)| is_settled(*changed, self.began)));
        }
        Ok(())
    }

    pub(super) fn is_flushed(&self, stamp: &(u64, FileTime)) -> bool {
        self.are_reliable && self.flushed.contains(stamp)
    }
}
