//! The root file system of a box: a sorted list of directories, files and links.

use super::require;
use crate::{Error, encoding::is_default, printable};
use objects::Cid;
use serde::{Deserialize, Serialize};

pub const IMAGE_ITEMS: usize = 2_000_000;
/// This many items with the longest paths and links still fit into a block.
pub const PAGE_ITEMS: usize = 256;
/// A box has the users and groups below this number.
pub const USER_IDS: u32 = 65_536;
const PATH_BYTES: usize = 4_095;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Image {
    /// Lists of [`ImageItem`]s.
    pub pages: Vec<Cid>,
    /// The bytes of all files.
    pub size_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImageItem {
    /// Without a slash at either end.
    pub path: String,
    pub content: ItemContent,
    /// The permissions and the sticky bit.
    pub mode: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub uid: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub gid: u32,
    /// Seconds since 1970.
    #[serde(default, skip_serializing_if = "is_default")]
    pub modified: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ItemContent {
    Directory,
    /// Its content, and the number of its bytes.
    File(Cid, u64),
    /// A symbolic link. It is followed only within the box.
    Link(String),
}

pub(super) fn is_plain(path: &str) -> bool {
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && name.len() <= 255;
    path.len() <= PATH_BYTES && !path.contains('\0') && path.split('/').all(is_name)
}

/// Checks that items can be written in their order, and that none leads out of the image: each
/// comes once, and after its directory.
///
/// # Errors
/// With the first path that breaks this.
pub fn check_items(items: &[ImageItem]) -> Result<(), Error> {
    require(items.len() <= IMAGE_ITEMS, || format!("its image has more than {IMAGE_ITEMS} files"))?;
    let mut directories = Vec::<&str>::new();
    let mut last = None::<&str>;
    for ImageItem { path, content, mode, uid, gid, .. } in items {
        let parent = path.rsplit_once('/').map(|(parent, _)| parent);
        while directories.pop_if(|open| Some(*open) != parent).is_some() {}
        let is_in_order = last.is_none_or(|last| last.split('/').lt(path.split('/')));
        let has_valid_target = match content {
            ItemContent::Link(target) => {
                (1..=PATH_BYTES).contains(&target.len()) && !target.contains('\0')
            }
            ItemContent::Directory | ItemContent::File(..) => true,
        };
        let is_placed = is_plain(path) && is_in_order && directories.last().copied() == parent;
        let is_harmless = mode & !0o1777 == 0 && *uid.max(gid) < USER_IDS;
        require(is_placed && is_harmless && has_valid_target, || {
            format!("its image cannot have {}", printable(path, 200))
        })?;
        directories.extend((*content == ItemContent::Directory).then_some(&**path));
        last = Some(path);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(items: &[(&str, u32)]) -> bool {
        let item = |(path, mode): &(&str, u32)| {
            let content =
                if *mode == 0o777 { ItemContent::Link("/".into()) } else { ItemContent::Directory };
            ImageItem { path: (*path).into(), content, mode: *mode, uid: 0, gid: 0, modified: 0 }
        };
        check_items(&items.iter().map(item).collect::<Vec<_>>()).is_ok()
    }

    #[test]
    fn no_item_leads_out_of_the_image_or_gives_rights() {
        assert!(check(&[("a", 0o755), ("a/b", 0o777), ("a.c", 0o1755)]));
        for bad in [
            &[("..", 0o755)][..],
            &[("/etc", 0o755)],
            &[("a/b", 0o755)],
            &[("a", 0o777), ("a/etc", 0o755)],
            &[("a", 0o755), ("a", 0o777)],
            &[("a", 0o4755)],
        ] {
            assert!(!check(bad), "{bad:?}");
        }
    }
}
