//! Keeps the memory image of a large program mapped between its runs, which saves their page faults.
//!
//! Wasmtime maps the initial data of a module copy-on-write. A trivial Python call changes hundreds
//! of scattered pages of it, and their faults take longer than the call. So the engine takes that
//! mapping out of a finished instance, restores the changed pages, and puts it in place of the equal
//! mapping of a new instance. All other memory, tables and globals are new in every run. Decision 60
//! says why this is not wasmtime's pooling allocator.

mod mapping;
mod page_map;

use concurrency::lock;
use mapping::Mapping;
use page_map::PageMap;
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

/// A smaller image has too few page faults to pay for moving it.
const MIN_IMAGE_BYTES: usize = 2 << 20;
/// An image is dropped when its runs have changed more than this. It takes twice as much memory.
const MAX_CHANGED_BYTES: usize = 16 << 20;

/// Where the image of a program is in its memory, once it has run; `None` if it is not kept.
#[derive(Default)]
pub(crate) struct ImagePlace(OnceLock<Option<Arc<Range<usize>>>>);

/// The images that no instance uses.
pub(crate) struct WarmImages {
    /// `None` if the system does not say which pages have changed.
    pages: Option<PageMap>,
    /// Set when the system refuses a call. From then on every run maps its image again.
    has_failed: AtomicBool,
    /// The most recently used last.
    idle: Mutex<Vec<(Image, Mapping)>>,
    limit: usize,
}

struct Image {
    /// Its address identifies the program.
    place: Arc<Range<usize>>,
    /// The initial content of each page that a run has changed, by its offset in the image.
    originals: BTreeMap<usize, Box<[u8]>>,
}

/// An image that is part of an instance.
pub(crate) struct AttachedImage {
    images: Arc<WarmImages>,
    image: Image,
    memory_address: usize,
}

impl WarmImages {
    /// Keeps at most `limit` idle images.
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        let pages = PageMap::open().inspect_err(log_failure).ok();
        Arc::new(Self { pages, has_failed: AtomicBool::new(false), idle: Mutex::default(), limit })
    }

    /// Puts an idle image, if there is one, into the memory of a new instance. The instance must not
    /// have called the host, so that its memory is the same in every run.
    ///
    /// # Errors
    /// If a part of the memory may be unmapped. The caller must neither use nor free it.
    pub(crate) fn attach(
        self: &Arc<Self>,
        place: &ImagePlace,
        memory: &mut [u8],
    ) -> io::Result<Option<AttachedImage>> {
        let Some(pages) = self.usable_pages() else { return Ok(None) };
        let find = || find_image(pages, memory).inspect_err(log_failure).ok()?.map(Arc::new);
        let Some(place) = place.0.get_or_init(find) else { return Ok(None) };
        let image = match self.take_idle(place) {
            Some((image, mapping)) => {
                let moved = mapping.replace(&mut memory[place.start..place.end]);
                moved.inspect_err(|error| self.fail(error))?;
                image
            }
            None => Image { place: place.clone(), originals: BTreeMap::new() },
        };
        let memory_address = memory.as_ptr().addr();
        Ok(Some(AttachedImage { images: self.clone(), image, memory_address }))
    }

    /// Returns the memory of all idle images to the system.
    pub(crate) fn clear(&self) {
        lock(&self.idle).clear();
    }

    fn usable_pages(&self) -> Option<&PageMap> {
        self.pages.as_ref().filter(|_| !self.has_failed.load(Ordering::Relaxed))
    }

    fn take_idle(&self, place: &Arc<Range<usize>>) -> Option<(Image, Mapping)> {
        let mut idle = lock(&self.idle);
        let position = idle.iter().rposition(|(image, _)| Arc::ptr_eq(&image.place, place))?;
        Some(idle.remove(position))
    }

    fn keep(&self, mut image: Image, memory: &mut [u8]) -> io::Result<()> {
        let Some(pages) = self.usable_pages() else { return Ok(()) };
        let bytes = &mut memory[image.place.start..image.place.end];
        let page_bytes = pages.page_bytes();
        let (known, new): (Vec<_>, Vec<_>) =
            pages.changed(bytes)?.into_iter().partition(|page| image.originals.contains_key(page));
        if (image.originals.len() + new.len()) * page_bytes > MAX_CHANGED_BYTES {
            return Ok(());
        }
        let mut mapping = Mapping::take(bytes)?;
        for page in known {
            mapping.bytes()[page..][..page_bytes].copy_from_slice(&image.originals[&page]);
        }
        for adjacent in new.chunk_by(|page, next| page + page_bytes == *next) {
            mapping.discard_changes(adjacent[0]..adjacent[0] + adjacent.len() * page_bytes)?;
        }
        for page in new {
            image.originals.insert(page, mapping.bytes()[page..][..page_bytes].into());
        }
        let mut idle = lock(&self.idle);
        idle.push((image, mapping));
        if idle.len() > self.limit {
            idle.remove(0);
        }
        Ok(())
    }

    fn fail(&self, error: &io::Error) {
        log_failure(error);
        self.has_failed.store(true, Ordering::Relaxed);
    }
}

impl AttachedImage {
    /// Takes the image out of the memory of its finished instance, and restores it for the next run.
    pub(crate) fn detach(self, memory: &mut [u8]) {
        // A memory that has moved is a copy, which no file backs.
        if memory.as_ptr().addr() == self.memory_address
            && let Err(error) = self.images.keep(self.image, memory)
        {
            self.images.fail(&error);
        }
    }
}

/// The part of a new memory that is mapped from a file, if it is large and unchanged. A start
/// function may have changed it.
fn find_image(pages: &PageMap, memory: &[u8]) -> io::Result<Option<Range<usize>>> {
    if memory.len() < MIN_IMAGE_BYTES {
        return Ok(None);
    }
    let Some(place) = page_map::mapped_file(memory)? else { return Ok(None) };
    let is_usable =
        place.len() >= MIN_IMAGE_BYTES && pages.changed(&memory[place.clone()])?.is_empty();
    Ok(is_usable.then_some(place))
}

fn log_failure(error: &io::Error) {
    tracing::info!(%error, "memory cannot be reused, so each script takes some milliseconds longer");
}

#[cfg(test)]
mod tests;
