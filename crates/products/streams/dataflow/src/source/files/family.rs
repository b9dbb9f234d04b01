//! Decides for the files of one log which of them continues which, and which are only copies.

use super::{
    entry::{Entry, SECOND_NS},
    name::{Age, Compression},
    progress::{Cursor, FileId},
    survey::is_unmounted,
    tracker::{FORGET_AFTER, Tracker},
};
use std::{
    io,
    os::unix::fs::MetadataExt,
    path::Path,
    time::{Duration, Instant},
};

/// One scan can miss a file that is being renamed, so a second one follows after this time.
pub(super) const RECHECK: Duration = Duration::from_millis(100);
/// The longest pause of a program that saves or compresses a file.
const WRITE_PAUSE: Duration = Duration::from_secs(2);
/// Shorter contents can be equal by chance, such as a banner, so the times of the files must fit too.
const DISTINCT_BYTES: u64 = 256;
/// The newest unread files of a log that are compared with a missing one.
const MAX_CANDIDATES: usize = 256;
/// The steps of one rotation or save are at most this far apart.
const ROTATION_SECONDS: i64 = 60;

const VANISHED: &str = "was truncated, removed or moved away before the source could check its end, \
    and no full copy is beside it. Rotate logs by renaming, and keep them until the flow has read them";
const AWAY: &str = "disappeared before the source could check its end. If its disk is unmounted, \
    mount it again, and the source resumes without loss. Otherwise keep files until the flow has read them";
const OVERTAKEN: &str = "was rotated so often that no file is left of those that the source knew. \
    Keep more rotated files";
const UNSUPPORTED: &str = "is compressed, and the source can unpack only gzip. Unpack it, and rotate \
    with gzip or `delaycompress`";

/// A cursor whose file a scan has not found.
#[derive(Clone, Copy)]
pub(super) struct Missing {
    pub(super) since: Instant,
    /// Whether the source had read the file to its end, and has heard of no write since.
    pub(super) was_read: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Outcome {
    Settled,
    /// The files can be read, and the next scan must look at some of them again.
    Provisional,
    /// Nothing of the log may be read before the next scan.
    Undecided,
}

/// Its methods fail with `NotFound` if a file has moved since the survey.
pub(super) struct Family<'a> {
    tracker: &'a mut Tracker,
    /// Oldest first.
    members: Vec<&'a Entry>,
    outcome: Outcome,
    now: Instant,
}

impl<'a> Family<'a> {
    pub(super) fn new(tracker: &'a mut Tracker, all: &'a [Entry], now: Instant) -> Self {
        let is_being_compressed = |entry: &Entry| {
            tracker.follow
                && entry.is_compressed()
                && tracker.progress.get(entry.id).is_none()
                && now - entry.unchanged_since < WRITE_PAUSE
                && entry.place.with_extension("").exists()
        };
        let members: Vec<_> = all.iter().filter(|entry| !is_being_compressed(entry)).collect();
        let outcome =
            if members.len() < all.len() { Outcome::Provisional } else { Outcome::Settled };
        Self { tracker, members, outcome, now }
    }

    /// Gives a cursor to every file that the source must read or recognise.
    pub(super) fn settle(mut self, missing: &[FileId]) -> io::Result<Outcome> {
        let mut missing: Vec<_> =
            missing.iter().map(|id| (*id, self.tracker.progress.cursors()[id].clone())).collect();
        missing.sort_by_key(|(id, cursor)| (cursor.is_copy, cursor.modified_ns, *id));
        let known_until_ns = self.known_until_ns(&missing);
        let candidates = self.candidates();
        let mut lost = Vec::new();
        for (id, cursor) in missing {
            if cursor.offset == 0 || !self.find_heir(id, &cursor, &candidates)? {
                lost.push((id, cursor));
            }
        }
        for entry in self.members.clone() {
            self.follow_save(entry)?;
            self.follow_rotated_save(entry, &candidates)?;
        }
        if self.has_only_backup() {
            return Ok(Outcome::Undecided);
        }
        for (id, cursor) in &lost {
            if self.may_turn_up(*id, cursor)? {
                return Ok(Outcome::Undecided);
            }
        }
        for (_, cursor) in lost.iter().filter(|(_, cursor)| cursor.is_begun() && !cursor.is_gone) {
            self.mark_earlier_copies(cursor, &candidates)?;
        }
        let unknown = self.mark_copies()?;
        let has_known =
            self.members.iter().any(|it| self.cursor(it).is_some_and(|it| it.offset > 0));
        let mut adopted = self.adopt(&unknown, known_until_ns, &lost);
        if let Some((_, cursor)) = lost.iter().find(|(_, it)| it.is_rotated() && it.offset > 0)
            && !(cursor.is_gone || has_known || adopted == 0)
        {
            self.tracker.progress.report_loss(cursor.log(), OVERTAKEN);
        }
        for (id, cursor) in lost {
            if cursor.offset == 0 && !cursor.is_copy && adopted > 0 {
                // A file without a read byte has no fingerprint. A new rotated file stands for it.
                adopted -= 1;
                self.tracker.progress.set(id, None);
            } else {
                self.give_up(id, cursor);
            }
        }
        Ok(self.outcome)
    }

    fn cursor(&self, entry: &Entry) -> Option<&Cursor> {
        self.tracker.progress.get(entry.id)
    }

    fn is_begun(&self, entry: &Entry) -> bool {
        self.cursor(entry).is_some_and(Cursor::is_begun)
    }

    /// The time of the latest write to this log that the source knows of.
    fn known_until_ns(&self, missing: &[(FileId, Cursor)]) -> Option<i64> {
        let present = self.members.iter().filter_map(|entry| {
            let known_ns = self.cursor(entry)?.modified_ns;
            Some(if known_ns == 0 || entry.is_detached { entry.modified_ns() } else { known_ns })
        });
        present.chain(missing.iter().map(|(_, it)| it.modified_ns)).filter(|ns| *ns != 0).max()
    }

    /// The indices of the members that may be the copy of a missing file.
    fn candidates(&self) -> Vec<usize> {
        let mut indices: Vec<_> = (0..self.members.len()).collect();
        indices.retain(|at| {
            self.members[*at].age != Age::Current && !self.is_begun(self.members[*at])
        });
        indices.split_off(indices.len().saturating_sub(MAX_CANDIDATES))
    }

    fn unread_file_at(&self, path: &Path) -> Option<Entry> {
        let entry = self.tracker.survey.files.get(self.tracker.at.get(path)?)?;
        (!self.is_begun(entry)).then(|| entry.clone())
    }

    /// The unread file that has taken the name of a cursor's file, other than by rotation.
    fn successor(&self, cursor: &Cursor) -> Option<Entry> {
        if !cursor.is_begun() || cursor.is_rotated() {
            return None;
        }
        self.unread_file_at(Path::new(&cursor.path)).or_else(|| self.unread_file_at(cursor.place()))
    }

    /// Moves the cursor of a missing file to a file with the same content, if there is one.
    fn find_heir(&mut self, id: FileId, cursor: &Cursor, candidates: &[usize]) -> io::Result<bool> {
        let Some(heir) = self.heir(cursor, candidates)? else { return Ok(false) };
        let is_partial = cursor.length > cursor.offset
            && heir.age != Age::Current
            && self.tracker.content(&heir)?.length()? < cursor.length;
        if is_partial {
            self.tracker.progress.report_loss(cursor.place(), VANISHED);
        }
        self.hand_over(cursor, &heir);
        self.tracker.progress.set(id, None);
        // The source may have opened a copy while it was empty, and the heir is that copy's archive.
        for at in candidates.iter().filter(|_| !cursor.is_copy) {
            let copy = self.members[*at];
            if copy.is_deleted()
                && !self.is_begun(copy)
                && let Some(length) = self.copied_bytes(copy, &heir)?
                && length >= cursor.offset
            {
                self.mark_copy(copy, length, cursor)?;
            }
        }
        Ok(true)
    }

    fn heir(&self, cursor: &Cursor, candidates: &[usize]) -> io::Result<Option<Entry>> {
        let fits = |entry: &Entry| -> io::Result<bool> {
            let is_taken = |it: &Cursor| it.is_begun() || it.is_copy && cursor.is_copy;
            if self.cursor(entry).is_some_and(is_taken) {
                return Ok(false);
            }
            let mut content = match self.tracker.content(entry) {
                Err(error) if is_foreign(entry, &error) => return Ok(false),
                content => content?,
            };
            Ok(content.matches(cursor)? && (!cursor.is_copy || content.length()? == cursor.offset))
        };
        if cursor.is_rotated() {
            for place in [cursor.place().into(), cursor.place().with_added_extension("gz")] {
                if let Some(entry) = self.unread_file_at(&place)
                    && (cursor.offset >= DISTINCT_BYTES
                        || entry.modified_ns() == cursor.modified_ns)
                    && fits(&entry)?
                {
                    return Ok(Some(entry));
                }
            }
        }
        let is_new = |at: usize| self.members[at].unchanged_since == self.now;
        for at in candidates.iter().filter(|at| !cursor.is_gone || is_new(**at)) {
            let mut heir = self.members[*at];
            let is_recent = heir.modified_ns() >= cursor.modified_ns.saturating_sub(SECOND_NS);
            if (cursor.offset >= DISTINCT_BYTES || is_recent) && fits(heir)? {
                // Of several copies, the last one has the most.
                for next in self.members[at + 1..].iter().filter(|_| !cursor.is_copy) {
                    if !self.is_begun(next) && self.copied_bytes(heir, next)?.is_some() {
                        heir = next;
                    } else if heir.age.is_rotated() && next.metadata.len() > 0 {
                        break;
                    }
                }
                return Ok(Some(heir.clone()));
            }
        }
        match self.successor(cursor).or_else(|| self.unread_file_at(cursor.place())) {
            Some(entry) if fits(&entry)? => Ok(Some(entry)),
            _ => Ok(None),
        }
    }

    fn hand_over(&mut self, cursor: &Cursor, heir: &Entry) {
        let modified_ns = heir.modified_ns();
        let cursor = Cursor { is_finished: false, is_gone: false, modified_ns, ..cursor.clone() };
        self.tracker.progress.set(heir.id, Some(heir.locate(cursor)));
        self.tracker.survey.files.entry(heir.id).and_modify(|entry| entry.is_read = false);
    }

    /// Continues in the new file if an editor has put `old` aside and saved a longer copy.
    fn follow_save(&mut self, old: &Entry) -> io::Result<()> {
        let Some(cursor) = self.cursor(old) else { return Ok(()) };
        let Some(new) = self.successor(cursor) else { return Ok(()) };
        let is_relinked = old.age == Age::Current && old.selected_as.is_none();
        let born = new.id.born_ns().map_or(new.metadata.ctime(), |ns| ns / SECOND_NS);
        if !is_relinked && born - old.metadata.ctime() > ROTATION_SECONDS {
            return Ok(());
        }
        let cursor = cursor.clone();
        let (mut before, mut after) = (self.tracker.content(old)?, self.tracker.content(&new)?);
        let is_partial = after.length()? == 0 || after.length_within(&mut before)?.is_some();
        if after.matches(&cursor)? {
            if let Some(length) = before.length_within(&mut after)? {
                self.mark_copy(old, length, &cursor)?;
                self.hand_over(&cursor, &new);
                return Ok(());
            } else if !is_partial && cursor.offset >= DISTINCT_BYTES {
                // The two files have diverged since.
                self.hand_over(&cursor, &new);
            }
        }
        if is_partial && self.is_being_written(&new) {
            self.tracker.held.insert(new.id);
        }
        Ok(())
    }

    /// Likewise if the saved file was rotated before the source looked.
    fn follow_rotated_save(&mut self, old: &Entry, candidates: &[usize]) -> io::Result<()> {
        let is_aside = old.age == Age::Unknown && !old.is_compressed();
        let cursor =
            self.cursor(old).filter(|it| is_aside && !it.is_copy && it.offset >= DISTINCT_BYTES);
        let Some(cursor) = cursor.cloned() else { return Ok(()) };
        let mut candidates = candidates.to_vec();
        candidates.retain(|at| self.cursor(self.members[*at]).is_none_or(|it| it.offset == 0));
        if let Some(new) = self.heir(&cursor, &candidates)?
            && let Some(length) = self.copied_bytes(old, &new)?
            && length < self.tracker.content(&new)?.length()?
        {
            self.mark_copy(old, length, &cursor)?;
            self.hand_over(&cursor, &new);
        }
        Ok(())
    }

    /// Whether an editor has just put an unread log aside. Its copies would pass for originals.
    fn has_only_backup(&self) -> bool {
        let is_new_backup = |it: &&Entry| {
            it.age == Age::Unknown && self.cursor(it).is_none() && self.is_being_written(it)
        };
        self.members.last().is_some_and(|it| it.age.is_rotated())
            && self.members.iter().any(is_new_backup)
    }

    fn is_being_written(&self, entry: &Entry) -> bool {
        self.tracker.follow && self.now - entry.unchanged_since < WRITE_PAUSE
    }

    /// Whether a rename or a save may be under way that brings the content of a missing file back.
    fn may_turn_up(&mut self, id: FileId, cursor: &Cursor) -> io::Result<bool> {
        let missing_for = self.now - self.tracker.missing[&id].since;
        if let Some(new) = self.successor(cursor)
            && new.metadata.len() < cursor.offset
            && self.is_being_written(&new)
            && self.tracker.content(&new)?.shares_head(cursor)?.unwrap_or(missing_for < WRITE_PAUSE)
        {
            self.tracker.held.insert(new.id);
            return Ok(true);
        }
        Ok(self.tracker.follow && !cursor.is_gone && missing_for < RECHECK)
    }

    /// With `copytruncate` the source can read lines that came after the copy. The copy then ends
    /// before the cursor, and only its head shows where it comes from.
    fn mark_earlier_copies(&mut self, cursor: &Cursor, candidates: &[usize]) -> io::Result<()> {
        for at in candidates.iter().filter(|_| !cursor.is_rotated() && !cursor.is_finished) {
            let entry = self.members[*at];
            let mut content = match self.tracker.content(entry) {
                Err(error) if is_foreign(entry, &error) => continue,
                content => content?,
            };
            if !self.is_begun(entry)
                && content.shares_head(cursor)? == Some(true)
                && content.length()? < cursor.offset
            {
                self.mark_copy(entry, content.length()?, cursor)?;
            }
        }
        Ok(())
    }

    /// Marks the files whose content another member has, too. Returns the indices of the other
    /// members that have no cursor, in order.
    fn mark_copies(&mut self) -> io::Result<Vec<usize>> {
        let mut unknown = Vec::new();
        let mut unrotated = self.members.clone();
        unrotated.retain(|it| {
            it.age == Age::Current
                || it.age == Age::Unknown && self.cursor(it).is_some_and(|it| !it.is_copy)
        });
        'members: for (at, entry) in self.members.clone().into_iter().enumerate().rev() {
            let own = self.cursor(entry).cloned();
            let is_decided = own.as_ref().is_some_and(|own| match own.is_copy {
                true if entry.is_compressed() => {
                    own.offset == 0 || own.modified_ns == entry.modified_ns()
                }
                true => own.offset == entry.metadata.len(),
                // A copy starts as an empty file.
                false => {
                    own.offset > 0 || entry.is_read || own.length > 0 && entry.age != Age::Unknown
                }
            });
            if is_decided {
                continue;
            }
            // The very next file may be a copy that is still empty.
            let next = self.members[at + 1..].iter().take(2).find(|it| it.metadata.len() > 0);
            let next = next.copied().filter(|it| it.age.is_rotated());
            // A file that was the log is not a copy of its own archive, but it may have been saved.
            let was_the_log =
                entry.age == Age::Unknown && own.as_ref().is_some_and(|it| !it.is_copy);
            let originals =
                next.iter().chain(&unrotated).filter(|it| !was_the_log || it.age == Age::Current);
            for original in originals.filter(|it| entry.age != Age::Current && it.id != entry.id) {
                let Some(length) = self.copied_bytes(entry, original)? else { continue };
                match self.cursor(original).filter(|it| it.offset > 0).cloned() {
                    Some(cursor) => self.mark_copy(entry, length, &cursor)?,
                    // The copy is needed if the original is truncated before its first read.
                    None => {
                        self.tracker.progress.set(entry.id, None);
                        if original.selected_as.is_some() || self.cursor(original).is_some() {
                            self.outcome = Outcome::Provisional;
                        }
                    }
                }
                continue 'members;
            }
            match own {
                Some(own) if own.is_copy => {
                    self.hand_over(&Cursor { is_copy: false, ..own }, entry)
                }
                Some(_) => {}
                None => unknown.push(at),
            }
        }
        unknown.reverse();
        Ok(unknown)
    }

    /// The length of `copy`, if it is a copy of the start of `original`.
    fn copied_bytes(&self, copy: &Entry, original: &Entry) -> io::Result<Option<u64>> {
        // Exports such as `stock-20260131.csv` and `stock.csv` can differ in one value, or in none.
        let may_be_separate = copy.selected_as.is_some() && copy.has_ambiguous_name();
        if may_be_separate && !self.tracker.follow {
            return Ok(None);
        }
        let length = match (self.tracker.content(copy), self.tracker.content(original)) {
            (Err(error), _) if is_foreign(copy, &error) => None,
            (_, Err(error)) if is_foreign(original, &error) => None,
            (copy, original) => {
                let (mut copy, mut original) = (copy?, original?);
                match copy.length_within(&mut original)? {
                    Some(length) if may_be_separate => {
                        copy.equals_until(&mut original, length)?.then_some(length)
                    }
                    length => length,
                }
            }
        };
        if length.is_none()
            && original.age == Age::Current
            && let Some(cursor) = self.cursor(original).filter(|it| it.is_begun())
            && !self.tracker.content(original)?.matches(cursor)?
        {
            // The log was truncated during the scan.
            return Err(io::ErrorKind::NotFound.into());
        }
        let is_plausible = copy.age == Age::Unknown
            || original.age == Age::Unknown
            || !copy.has_ambiguous_name()
                && copy.id.born_ns() >= original.id.born_ns()
                && Some(copy.modified_ns()) >= original.id.born_ns();
        Ok(length.filter(|length| *length >= DISTINCT_BYTES || is_plausible))
    }

    fn mark_copy(&mut self, entry: &Entry, length: u64, original: &Cursor) -> io::Result<()> {
        let piece =
            self.tracker.content(entry)?.piece(length, 0)?.ok_or(io::ErrorKind::NotFound)?;
        let decoder = original.decoder.clone();
        let mut cursor = Cursor { is_copy: true, decoder, length, ..entry.new_cursor() };
        piece.advance(&mut cursor, length);
        self.tracker.progress.set(entry.id, Some(cursor));
        Ok(())
    }

    /// Gives cursors to the selected files, and to those that were the log while the source did not
    /// look. Returns the number of new cursors that are not for the current file.
    fn adopt(
        &mut self,
        unknown: &[usize],
        known_until_ns: Option<i64>,
        lost: &[(FileId, Cursor)],
    ) -> usize {
        let is_known = |it: &&Entry| it.age.is_rotated() && self.cursor(it).is_some();
        let oldest_known = self.members.iter().position(is_known);
        let oldest_followed = self.members.iter().copied().find(|it| {
            it.age.is_timestamp() && self.cursor(it).is_some_and(|cursor| !cursor.is_copy)
        });
        let is_replaced =
            !self.members.iter().any(|it| it.age == Age::Current && self.is_begun(it));
        let latest_ns = self.members.iter().map(|entry| entry.modified_ns()).max();
        let unread = lost.iter().filter(|(_, it)| it.offset == 0 && !it.is_copy && !it.is_gone);
        let unread_since_ns = unread.map(|(_, it)| it.modified_ns).filter(|ns| *ns != 0).min();
        let mut adopted = 0;
        for at in unknown {
            let entry = self.members[*at];
            let lead_ns = known_until_ns.map(|known| entry.modified_ns().saturating_sub(known));
            let is_newer_by_name = oldest_known.is_some_and(|known| known < *at)
                && lead_ns.is_none_or(|ns| ns > -ROTATION_SECONDS * SECOND_NS);
            let is_old = oldest_followed.is_some_and(|it| entry.was_archived_before(it));
            let is_newer_by_time = is_replaced && !is_old && lead_ns.is_some_and(|ns| ns > 0)
                || unread_since_ns.is_some_and(|ns| entry.modified_ns() >= ns);
            let was_the_log = self.tracker.follow
                && entry.age.is_rotated()
                && (is_newer_by_name || is_newer_by_time && !entry.has_ambiguous_name());
            if entry.selected_as.is_none() && !was_the_log {
                continue;
            }
            let mut cursor = entry.new_cursor();
            if entry.age == Age::Current {
                // Rotated files that are here already do not count as newer later.
                cursor.modified_ns = latest_ns.unwrap_or(cursor.modified_ns);
            } else if Compression::of(&entry.place) == Compression::Unsupported {
                cursor.is_copy = true;
                if lead_ns.is_none_or(|ns| ns > 0) {
                    self.tracker.progress.report_loss(&entry.place, UNSUPPORTED);
                }
            } else {
                adopted += 1;
            }
            self.tracker.progress.set(entry.id, Some(cursor));
        }
        adopted
    }

    /// Reports a missing file once if it may have had more lines, and forgets it later.
    fn give_up(&mut self, id: FileId, cursor: Cursor) {
        let Missing { since, was_read } = self.tracker.missing[&id];
        let is_overdue = self.now - since >= FORGET_AFTER;
        let may_return = !self.tracker.selection.exists() || is_unmounted(&cursor);
        // The writer of a log that was moved out of sight may still append to it.
        let is_replaced =
            !cursor.is_rotated() && self.members.iter().any(|it| it.age == Age::Current);
        let is_whole = cursor.offset >= cursor.length
            && (cursor.is_finished || !self.tracker.follow || was_read && !is_replaced);
        let was_left_empty = cursor.log.is_some()
            && cursor.offset == 0
            && cursor.length == 0
            && Compression::of(cursor.place()) == Compression::None;
        if !(is_whole || was_left_empty || cursor.is_copy || cursor.is_gone) {
            if may_return && !is_overdue && self.tracker.follow {
                return;
            }
            let reason = if self.tracker.follow && is_unmounted(&cursor) { AWAY } else { VANISHED };
            self.tracker.progress.report_loss(cursor.place(), reason);
        }
        // A file that is overwritten again and again must not pile up cursors.
        let is_superseded =
            id.is_detached() && self.members.last().is_some_and(|it| it.metadata.len() > 0);
        let stays = may_return || !is_overdue && !is_superseded;
        self.tracker.progress.set(id, stays.then_some(Cursor { is_gone: true, ..cursor }));
    }
}

/// Whether the node may not read a file that the source does not select. Such a file must not stop
/// the source.
fn is_foreign(entry: &Entry, error: &io::Error) -> bool {
    entry.selected_as.is_none() && error.kind() == io::ErrorKind::PermissionDenied
}
