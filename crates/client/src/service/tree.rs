//! The root file system of a box while it is packed. Nothing in it depends on the user or the time.

use super::ignored::Selection;
use crate::{
    content::blocks::{Take, split_stream},
    failure::Failure,
    text,
};
use identity::canonical;
use objects::{Block, Cid, Codec};
use protocol::service::{
    IMAGE_ITEMS, Image, ImageItem, ItemContent, PAGE_ITEMS, USER_IDS, check_items,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::Read,
    os::unix::fs::MetadataExt,
    path::Path,
};

/// As many links as Linux follows in one path.
const LINKS: usize = 40;
/// The maximum number of bytes read from `/etc/passwd` and `/etc/group`.
const ACCOUNTS_BYTES: u64 = 4 << 20;

/// The ELF header up to the end of the field `e_machine`.
const ELF_START_BYTES: u64 = 20;

/// The names of a path. Sorted by them, a directory comes right before its content.
pub(super) type Names = Vec<String>;

pub(super) struct Tree<'a> {
    take: &'a Take<'a>,
    /// Each with the number of the layer that brought it.
    items: BTreeMap<Names, (ImageItem, usize)>,
    layer: usize,
    /// The content of the files that are called `passwd` or `group`.
    accounts: BTreeMap<Cid, String>,
    /// The number of programs and libraries for each processor.
    processors: BTreeMap<&'static str, usize>,
    /// What was left out or changed, by the reason.
    changes: BTreeMap<&'static str, BTreeSet<String>>,
}

/// An item that root owns, with the default mode.
pub(super) fn plain_item(content: ItemContent, is_executable: bool) -> ImageItem {
    let mode = match content {
        ItemContent::File(..) if !is_executable => 0o644,
        ItemContent::File(..) | ItemContent::Directory => 0o755,
        ItemContent::Link(_) => 0o777,
    };
    ImageItem { path: String::new(), content, mode, uid: 0, gid: 0, modified: 0 }
}

/// The processor of an ELF file, as Rust names it.
fn processor_of(start: &[u8]) -> Option<&'static str> {
    match start.strip_prefix(b"\x7fELF")?.get(14..16)? {
        [62, 0] => Some("x86_64"),
        [183, 0] => Some("aarch64"),
        [243, 0] => Some("riscv64"),
        [40, 0] => Some("arm"),
        [3, 0] => Some("x86"),
        [21, 0] | [0, 21] => Some("powerpc64"),
        [0, 22] => Some("s390x"),
        _ => None,
    }
}

/// Whether a name is like `.env` or `.env.production`, and not that of a template.
fn is_env_file(name: &str) -> bool {
    let is_template =
        name.split('.').any(|part| ["example", "sample", "template", "dist"].contains(&part));
    ([".env", ".envrc"].contains(&name) || name.starts_with(".env.")) && !is_template
}

fn as_text(name: &Path, source: &Path) -> Result<String, Failure> {
    name.to_str()
        .map(String::from)
        .ok_or_else(|| Failure::usage(format!("{}: a name is not UTF-8", text::path(source))))
}

impl<'a> Tree<'a> {
    pub(super) fn new(take: &'a Take<'a>) -> Self {
        Self {
            take,
            items: BTreeMap::new(),
            layer: 0,
            accounts: BTreeMap::new(),
            processors: BTreeMap::new(),
            changes: BTreeMap::new(),
        }
    }

    pub(super) fn begin_layer(&mut self) {
        self.layer += 1;
    }

    pub(super) fn note(&mut self, change: &'static str, path: &str) {
        self.changes.entry(change).or_default().insert(path.into());
    }

    /// Where a path leads, as the box would see it. A link at its end is followed only on request.
    pub(super) fn resolve(&self, path: &str, follows_last: bool) -> Result<Names, Failure> {
        let split = |path: &str| {
            path.rsplit('/')
                .filter(|name| !matches!(*name, "" | "."))
                .map(String::from)
                .collect::<Names>()
        };
        let mut names = Names::new();
        let mut rest = split(path);
        let mut links = 0;
        while let Some(name) = rest.pop() {
            if name == ".." {
                names.pop();
                continue;
            }
            names.push(name);
            let found = self.items.get(&names).filter(|_| follows_last || !rest.is_empty());
            if let Some((ImageItem { content: ItemContent::Link(target), .. }, _)) = found {
                links += 1;
                if links > LINKS {
                    return Err(Failure::usage(format!(
                        "{}: its links form a loop",
                        text::escape(path)
                    )));
                }
                names.truncate(if target.starts_with('/') { 0 } else { names.len() - 1 });
                rest.extend(split(target));
            }
        }
        Ok(names)
    }

    pub(super) fn get(&self, names: &Names) -> Option<&ImageItem> {
        self.items.get(names).map(|(item, _)| item)
    }

    /// Stores the content of a file that will have this path.
    pub(super) fn store(
        &mut self,
        path: &str,
        mut content: impl Read,
    ) -> Result<ItemContent, Failure> {
        let has_accounts = path.ends_with("etc/passwd") || path.ends_with("etc/group");
        let mut start = Vec::new();
        let mut first =
            content.by_ref().take(if has_accounts { ACCOUNTS_BYTES } else { ELF_START_BYTES });
        first.read_to_end(&mut start).map_err(|error| Failure::file(path.as_ref(), &error))?;
        if let Some(processor) = processor_of(&start) {
            *self.processors.entry(processor).or_default() += 1;
        }
        let root = split_stream(start.chain(content), self.take)?;
        self.accounts
            .extend(has_accounts.then(|| (root.cid, String::from_utf8_lossy(&start).into())));
        Ok(ItemContent::File(root.cid, root.bytes))
    }

    /// The processor that most programs and libraries are for.
    pub(super) fn processor(&self) -> Option<&'static str> {
        self.processors.iter().max_by_key(|(_, count)| **count).map(|(name, _)| *name)
    }

    pub(super) fn has_programs_for(&self, processor: &str) -> bool {
        self.processors.contains_key(processor)
    }

    pub(super) fn is_directory(&self, names: &Names) -> bool {
        self.get(names).is_some_and(|item| item.content == ItemContent::Directory)
    }

    /// Adds an item in the place of what is there, and the directories above it.
    pub(super) fn insert(&mut self, path: &str, mut item: ImageItem) -> Result<(), Failure> {
        let names = self.resolve(path, false)?;
        if item.mode & 0o6000 != 0 && item.content != ItemContent::Directory {
            self.note("lose their set-id bits", path);
        }
        if item.uid.max(item.gid) >= USER_IDS {
            self.note("go to root, because a box has no such user", path);
            (item.uid, item.gid) = (0, 0);
        }
        item.mode =
            if matches!(item.content, ItemContent::Link(_)) { 0o777 } else { item.mode & 0o1777 };
        for length in 1..names.len() {
            let directory = || (plain_item(ItemContent::Directory, true), self.layer);
            if self.items.entry(names[..length].to_vec()).or_insert_with(directory).0.content
                != ItemContent::Directory
            {
                return Err(Failure::usage(format!(
                    "{}: a part of this path is a file",
                    text::escape(path)
                )));
            }
        }
        if item.content != ItemContent::Directory {
            self.remove_below(&names, usize::MAX);
        }
        self.items.extend((!names.is_empty()).then_some((names, (item, self.layer))));
        let too_many = || Failure::usage(format!("the image has more than {IMAGE_ITEMS} files"));
        (self.items.len() <= IMAGE_ITEMS).then_some(()).ok_or_else(too_many)
    }

    /// Removes what earlier layers have brought below a path, and with `itself` also at it.
    pub(super) fn hide(&mut self, names: &Names, itself: bool) {
        self.remove_below(names, self.layer);
        let has_content = self.has_content_below(names);
        if itself
            && !has_content
            && self.items.get(names).is_some_and(|(_, layer)| *layer < self.layer)
        {
            self.items.remove(names);
        }
    }

    fn remove_below(&mut self, names: &Names, before_layer: usize) {
        let below =
            self.items.range(names.clone()..).take_while(|(other, _)| other.starts_with(names));
        let below: Vec<_> = below
            .filter(|(other, _)| *other != names)
            .map(|(other, (_, layer))| (other.clone(), *layer))
            .collect();
        // A directory stays as long as something in it does.
        let mut last_kept = Names::new();
        for (other, layer) in below.into_iter().rev() {
            if layer >= before_layer || last_kept.starts_with(&other) {
                last_kept = other;
            } else {
                self.items.remove(&other);
            }
        }
    }

    /// Adds a file or a directory of this machine. Of a file's mode, only the executable bit is
    /// kept. A directory that the image has keeps its owner and mode.
    pub(super) fn add_path(
        &mut self,
        source: &Path,
        path: &str,
        select: &dyn Fn(&Path) -> Selection,
    ) -> Result<(), Failure> {
        let failed = |error| Failure::file(source, &error);
        let metadata = fs::symlink_metadata(source).map_err(failed)?;
        let content = match metadata.file_type() {
            it if it.is_dir() => ItemContent::Directory,
            it if it.is_symlink() => {
                ItemContent::Link(as_text(&fs::read_link(source).map_err(failed)?, source)?)
            }
            it if it.is_file() => self.store(path, File::open(source).map_err(failed)?)?,
            _ => {
                self.note("are left out, because they are devices, pipes or sockets", path);
                return Ok(());
            }
        };
        if !(metadata.is_dir() && self.is_directory(&self.resolve(path, false)?)) {
            self.insert(path, plain_item(content, metadata.mode() & 0o100 != 0))?;
        }
        if metadata.is_dir() { self.add_entries(source, path, select) } else { Ok(()) }
    }

    fn add_entries(
        &mut self,
        source: &Path,
        path: &str,
        select: &dyn Fn(&Path) -> Selection,
    ) -> Result<(), Failure> {
        let failed = |error| Failure::file(source, &error);
        for entry in fs::read_dir(source).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let is_included = match select(&entry.path()) {
                Selection::Include => true,
                Selection::Search if entry.file_type().map_err(failed)?.is_dir() => false,
                Selection::Search | Selection::Skip => continue,
            };
            let name = as_text(entry.file_name().as_ref(), source)?;
            let below = format!("{path}/{name}");
            match &*name {
                // These are not part of a program, and differ from machine to machine.
                ".git" | "__pycache__" | crate::job::kept::KEPT_DIR => {}
                ".env" => self.note("are left out, because they often have secrets", &below),
                _ if is_included => self.add_path(&entry.path(), &below, select)?,
                _ => self.add_entries(&entry.path(), &below, select)?,
            }
        }
        Ok(())
    }

    /// The fields of each line in the list of users or that of groups.
    fn account_lines(&self, file: &str) -> Vec<Vec<&str>> {
        let item = self.resolve(file, true).ok().and_then(|names| self.get(&names));
        let Some(ImageItem { content: ItemContent::File(cid, _), .. }) = item else {
            return Vec::new();
        };
        let lines = self.accounts.get(cid).into_iter().flat_map(|content| content.lines());
        lines
            .map(|line| line.split(':').collect::<Vec<_>>())
            .filter(|fields| fields.len() > 2 && !fields[0].starts_with('#'))
            .collect()
    }

    /// The line for a name or a number.
    fn account(&self, file: &str, wanted: &str) -> Option<Vec<&str>> {
        self.account_lines(file)
            .into_iter()
            .find(|fields| fields[0] == wanted || fields[2] == wanted)
    }

    /// The groups that list `USER` as a member. `USER:GROUP` has none, as the OCI image
    /// configuration says.
    pub(super) fn groups(&self, user: &str) -> BTreeSet<u32> {
        let Some(account) = self.account("/etc/passwd", user) else { return BTreeSet::new() };
        let has_user = |members: &&str| members.split(',').any(|name| name.trim() == account[0]);
        self.account_lines("/etc/group")
            .iter()
            .filter(|fields| fields.get(3).is_some_and(has_user))
            .filter_map(|fields| fields[2].parse().ok())
            .collect()
    }

    /// The home directory of a user, if the image has it.
    pub(super) fn home(&self, uid: u32) -> Option<String> {
        let home = *self.account("/etc/passwd", &uid.to_string())?.get(5)?;
        self.get(&self.resolve(home, true).ok()?).map(|_| home.into())
    }

    pub(super) fn has_content_below(&self, names: &Names) -> bool {
        self.items.range(names.clone()..).nth(1).is_some_and(|(next, _)| next.starts_with(names))
    }

    /// The numbers for `USER` or `USER:GROUP`, each a name in the image or a number.
    pub(super) fn user(&self, text: &str) -> Result<(u32, u32), Failure> {
        let (user, group) =
            text.split_once(':').map_or((text, None), |(user, group)| (user, Some(group)));
        let find = |file: &str, wanted: &str| {
            let fields = self.account(file, wanted)?;
            Some((
                fields[2].parse().ok()?,
                fields.get(3).and_then(|gid| gid.parse().ok()).unwrap_or(0),
            ))
        };
        let look_up = |file, wanted: &str| {
            let found = find(file, wanted).or(wanted.parse().ok().map(|id| (id, 0)));
            found.ok_or_else(|| {
                Failure::usage(format!("{file} of the image has no {}", text::escape(wanted)))
                    .next("write its number, as in user = \"1000\"")
            })
        };
        let (uid, gid) = look_up("/etc/passwd", user)?;
        Ok((uid, group.map_or(Ok(gid), |group| look_up("/etc/group", group).map(|(gid, _)| gid))?))
    }

    /// Stores the image. Returns its CID, and a sentence about each kind of change.
    pub(super) fn finish(mut self) -> Result<(Cid, Vec<String>), Failure> {
        let item = |(names, (item, _)): (&Names, &(ImageItem, usize))| {
            // Python compiles a source again if its time is not the one in its cache.
            let has_cache = || {
                self.items
                    .contains_key(&[&names[..names.len() - 1], &["__pycache__".into()]].concat())
            };
            let path = names.join("/");
            let modified = if path.ends_with(".py") && has_cache() { item.modified } else { 0 };
            ImageItem { path, modified, ..item.clone() }
        };
        let items: Vec<_> = self.items.iter().map(item).collect();
        check_items(&items).map_err(|error| Failure::usage(error.to_string()))?;
        for ImageItem { path, content, .. } in &items {
            if matches!(content, ItemContent::File(_, 1..))
                && path.rsplit('/').next().is_some_and(is_env_file)
            {
                self.note(
                    "are packed unencrypted; if they have secrets, list them in .dockerignore and use --secret",
                    &format!("/{path}"),
                );
            }
        }
        let put = |bytes: Vec<u8>| {
            let block = Block::of(Codec::DagCbor, bytes);
            let cid = block.cid;
            (self.take)(block).map(|()| cid)
        };
        let pages = items
            .chunks(PAGE_ITEMS)
            .map(|page| put(canonical::encode(&page)))
            .collect::<Result<_, _>>()?;
        let size_bytes = items
            .iter()
            .map(|it| if let ItemContent::File(_, bytes) = it.content { bytes } else { 0 })
            .sum();
        let note = |(change, paths): (&&str, &BTreeSet<String>)| {
            let first =
                paths.first().map(|path| text::escape(path).into_owned()).unwrap_or_default();
            format!("Files such as {first} {change} ({} in all).", paths.len())
        };
        Ok((
            put(canonical::encode(&Image { pages, size_bytes }))?,
            self.changes.iter().map(note).collect(),
        ))
    }
}
