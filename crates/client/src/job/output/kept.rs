//! Keeps a copy of results, receipts and witnesses that a command is about to replace, and that the
//! node cannot restore.
//!
//! The copies are in a hidden directory, which `verify` and `publish` do not search. Each is named
//! by its content, so a repeated command makes no second one.

use super::{replacement, results::has_run, written_files};
use crate::{
    failure::Failure,
    job::{
        content::Content,
        layout::{self, LOCK, OWN_DIR, RECEIPT, WRITTEN},
        manifest::Manifest,
        upload,
    },
    machine, text,
    verify::{self, NetworkPins},
    whole_file,
};
use api::NodeApi;
use identity::{Digest, NetworkId};
use protocol::{JobId, TaskIndex, limits};
use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

pub(crate) const KEPT_DIR: &str = ".polity-kept";

/// A copy of something that a command replaces.
#[derive(Debug)]
pub struct KeptCopy {
    what: String,
    path: PathBuf,
}

impl KeptCopy {
    /// The Python package recognises this line by its first words.
    pub fn message(&self) -> String {
        let path = text::path(&self.path);
        format!("Kept a copy of {} in {path}, because your node cannot restore it all.", self.what)
    }
}

/// Copies those of the files `names` that exist in `dir`.
pub fn files(dir: &Path, names: &[impl AsRef<Path>]) -> Result<Option<KeptCopy>, Failure> {
    let names = names.iter().map(|name| name.as_ref().to_path_buf());
    let names: Vec<_> = names.filter(|name| dir.join(name).is_file()).collect();
    if names.is_empty() {
        return Ok(None);
    }
    let path = copy(dir, &names, &dir.join(KEPT_DIR), "earlier")?;
    let what = text::short_list(names.iter().map(|name| text::path(name)), names.len());
    Ok(Some(KeptCopy { what: format!("the earlier {what}"), path }))
}

/// Call this before opening `requested` for `run`, whose receipts will be those of `jobs`. Opening
/// changes the same run in place, and clears a failed run that waits beside another one.
pub async fn copy_before_run(
    node: &impl NodeApi,
    network: NetworkId,
    requested: &Path,
    run: &Digest,
    jobs: &[JobId],
) -> Result<Option<KeptCopy>, Failure> {
    replacement::undo_interrupted(requested)?;
    if !requested.is_dir() {
        return Ok(None);
    }
    let is_same_run = has_run(requested, run);
    let dir = if is_same_run { requested.into() } else { replacement::new_dir_of(requested)? };
    let Ok(Some(manifest)) = Manifest::read(&dir) else { return Ok(None) };
    let earlier: Vec<_> =
        manifest.known.iter().map(|known| known.job).chain(layout::job_in(&dir)).collect();
    let keeps_receipts = !earlier.is_empty() && earlier.iter().all(|job| jobs.contains(job));
    if !written_files::has_foreign_witnesses(&dir, network)
        && (keeps_receipts || can_restore(node, &dir).await?)
    {
        return Ok(None);
    }
    copy_directory(&dir).map(Some)
}

/// Call this before removing the results in `earlier` in favour of those in `new`. No node restores
/// witnesses, because their owners may never answer again.
pub async fn copy_before_removal(
    node: &impl NodeApi,
    earlier: &Path,
    new: &Path,
) -> Result<Option<KeptCopy>, Failure> {
    written_files::keep_witnesses(earlier, new)?;
    if written_files::has_witnesses_of(new, earlier) && can_restore(node, earlier).await? {
        return Ok(None);
    }
    copy_directory(earlier).map(Some)
}

/// Whether `polity job get` would deliver all results and receipts in `dir`. A request that fails
/// counts as no, which costs only a copy.
async fn can_restore(node: &impl NodeApi, dir: &Path) -> Result<bool, Failure> {
    let known = Manifest::read(dir)?.into_iter().flat_map(|manifest| manifest.known);
    let receipts = known.map(|known| layout::known_receipt(dir, &known.job));
    let receipts: Vec<_> = receipts.chain([dir.join(RECEIPT)]).filter(|at| at.exists()).collect();
    for path in receipts {
        let bytes = whole_file::read_bounded(&path, limits::RECEIPT_BYTES as u64)
            .map_err(|error| Failure::file(&path, &error))?;
        let Ok((receipt, report, _)) = verify::verify_abridged(&bytes, &NetworkPins::default())
        else {
            return Ok(false);
        };
        if !has_job(node, report.job).await || node.receipt(report.job).await.is_err() {
            return Ok(false);
        }
        // A private job has a store of its own, which is deleted together with its receipt.
        if !receipt.body.order.payload.kind.is_private() {
            let files = layout::files_in(&receipt.body).into_iter().map(|file| file.cid).collect();
            if !upload::missing_of(files, node).await.is_ok_and(|missing| missing.is_empty()) {
                return Ok(false);
            }
        }
    }
    let awaits_receipt = dir.join(OWN_DIR).join(WRITTEN).exists() && !dir.join(RECEIPT).exists();
    Ok(match layout::job_in(dir) {
        Some(job) if awaits_receipt => has_job(node, job).await,
        _ => true,
    })
}

async fn has_job(node: &impl NodeApi, job: JobId) -> bool {
    // This index is past the last task, so the answer contains no tasks.
    node.job(job, TaskIndex(u32::MAX)).await.is_ok()
}

/// Copies a directory of results, so that the copy can be verified as it is.
fn copy_directory(requested: &Path) -> Result<KeptCopy, Failure> {
    let dir = replacement::without_link(requested)?;
    let mut files = written_files::paths_in(&dir)?;
    // Links are the user's, and no command changes their targets.
    let is_plain = |path: PathBuf| path.is_file() && !path.is_symlink();
    files.retain(|below| is_plain(dir.join(below)) && *below != Path::new(OWN_DIR).join(LOCK));
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let path = copy(&dir, &files, &dir.with_file_name(KEPT_DIR), &name)?;
    Ok(KeptCopy { what: text::path(requested), path })
}

/// The copy appears complete or not at all.
fn copy(dir: &Path, files: &[PathBuf], kept_dir: &Path, name: &str) -> Result<PathBuf, Failure> {
    let failed = |error: io::Error| {
        Failure::file(kept_dir, &error).next(format!(
            "the earlier results in {} need a copy there; move them away, or write the new ones \
             elsewhere",
            text::path(dir)
        ))
    };
    let mut listing = String::new();
    // An interrupted command may have recorded its own job already.
    for below in files.iter().filter(|below| **below != Path::new(OWN_DIR).join("job")) {
        let file = dir.join(below);
        let cids = Content::File(file.clone()).compute_cids();
        let cid = cids.map_err(|error| Failure::file(&file, &error))?.root.cid;
        listing.push_str(&format!("{cid} {}\n", text::path(below)));
    }
    let digest = Digest::of("polity kept results", &[listing.as_bytes()]);
    let path = kept_dir.join(format!("{name}-{}", text::short_id(digest)));
    if path.exists() {
        return Ok(path);
    }
    fs::create_dir_all(kept_dir).map_err(failed)?;
    // The user's own rules for git cover only the original.
    let ignore = kept_dir.join(".gitignore");
    if !ignore.exists() {
        fs::write(ignore, "*\n").map_err(failed)?;
    }
    let draft = tempfile::tempdir_in(kept_dir).map_err(failed)?;
    fs::set_permissions(draft.path(), fs::Permissions::from_mode(0o700)).map_err(failed)?;
    for below in files {
        let target = draft.path().join(below);
        fs::create_dir_all(disk::parent_dir(&target)).map_err(failed)?;
        fs::copy(dir.join(below), target).map_err(failed)?;
    }
    // Whoever may not read the results must not read their copy. The top opens last.
    let dirs: BTreeSet<_> = files.iter().flat_map(|below| below.ancestors().skip(1)).collect();
    for below in dirs.into_iter().rev() {
        let permissions = dir.join(below).metadata().map_err(failed)?.permissions();
        fs::set_permissions(draft.path().join(below), permissions).map_err(failed)?;
    }
    machine::sync(draft.path())?;
    fs::rename(draft.path(), &path).map_err(failed)?;
    machine::sync(&path)?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_of_some_files_is_kept_once() {
        let dir = tempfile::tempdir().unwrap();
        let keep = || files(dir.path(), &[RECEIPT, "none"]).unwrap();
        assert!(keep().is_none());
        for text in ["one", "two", "one"] {
            fs::write(dir.path().join(RECEIPT), text).unwrap();
            assert_eq!(fs::read_to_string(keep().unwrap().path.join(RECEIPT)).unwrap(), text);
        }
        assert_eq!(fs::read_dir(dir.path().join(KEPT_DIR)).unwrap().count(), 3, "with .gitignore");
    }

    #[test]
    fn a_copy_shows_no_more_than_its_original() {
        let dir = crate::job::files::tests::dir_with(&["out/private/a", "secret"]);
        let out = dir.path().join("out");
        fs::set_permissions(out.join("private"), fs::Permissions::from_mode(0o700)).unwrap();
        std::os::unix::fs::symlink("../secret", out.join("link")).unwrap();
        let copy = copy_directory(&out).unwrap().path;
        assert_eq!(written_files::paths_in(&copy).unwrap(), [Path::new("private/a")]);
        assert_eq!(copy.join("private").metadata().unwrap().permissions().mode() & 0o777, 0o700);
        assert_eq!(fs::read(copy.with_file_name(".gitignore")).unwrap(), b"*\n");
    }
}
