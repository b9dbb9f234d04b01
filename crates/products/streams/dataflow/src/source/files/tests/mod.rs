//! The reader on real files, with a clock that the tests move.

mod cases;
mod histories;

use super::{ReadProgress, Reader, Reading, Selection, Tracker, Watcher};
use flate2::{Compression, write::GzEncoder};
use protocol::flow::Format;
use std::{
    fs::{self, File},
    io::Write,
    path::PathBuf,
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// A followed source, and all that it has given.
struct Rig {
    directory: TempDir,
    from: &'static str,
    reader: Option<Reader>,
    position: Option<String>,
    now: Instant,
    written: String,
    lines: String,
    dead: Vec<String>,
}

impl Rig {
    fn new(from: &'static str) -> Self {
        Self {
            directory: TempDir::new().unwrap(),
            from,
            reader: None,
            position: None,
            now: Instant::now(),
            written: String::new(),
            lines: String::new(),
            dead: Vec::new(),
        }
    }

    /// Creates the directory of the path.
    fn path(&self, name: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    fn writer(&self, name: &str) -> File {
        File::options().append(true).create(true).open(self.path(name)).unwrap()
    }

    /// Writes lines of 100 bytes that differ from all others, and sort in the order of writing.
    fn write(&mut self, mut file: &File, count: usize) {
        let first = self.written.len() / 100;
        let text: String = (first..first + count).map(|n| format!("{n:06}{:93}\n", "")).collect();
        file.write_all(text.as_bytes()).unwrap();
        self.written += &text;
    }

    fn append(&mut self, name: &str, count: usize) {
        self.write(&self.writer(name), count);
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    fn copy(&self, from: &str, to: &str) {
        fs::copy(self.path(from), self.path(to)).unwrap();
    }

    fn remove(&self, name: &str) {
        fs::remove_file(self.path(name)).unwrap();
    }

    fn truncate(&self, name: &str) {
        File::create(self.path(name)).unwrap();
    }

    fn link(&self, name: &str, target: &str) {
        std::os::unix::fs::symlink(self.path(target), self.path("new-link")).unwrap();
        self.rename("new-link", name);
    }

    /// Like `gzip --keep`.
    fn compress(&self, name: &str) {
        let mut encoder = GzEncoder::new(self.writer(&format!("{name}.gz")), Compression::fast());
        encoder.write_all(&fs::read(self.path(name)).unwrap()).unwrap();
        let modified = fs::metadata(self.path(name)).unwrap().modified().unwrap();
        encoder.finish().unwrap().set_modified(modified).unwrap();
    }

    fn halt(&mut self) {
        self.reader = None;
    }

    /// One call of the reader, whose result the cluster does not accept.
    fn peek(&mut self, max_bytes: usize) -> Reading {
        let reader = self.reader.get_or_insert_with(|| {
            let root = self.directory.path();
            let selection = Selection::new(root.join(self.from).to_str().unwrap()).unwrap();
            let progress =
                ReadProgress::open(root.join(".part"), self.position.as_deref()).unwrap();
            let tracker = Tracker::new(selection, true, progress);
            Reader::open(tracker, Format::Lines, Watcher::new(), self.now).unwrap()
        });
        reader.read(max_bytes, self.now).unwrap()
    }

    /// One call of the reader. Returns the pause that it asks for.
    fn step(&mut self, max_bytes: usize) -> Duration {
        match self.peek(max_bytes) {
            Reading::Nothing { pause } => pause,
            Reading::Chunk(chunk) => {
                self.lines += std::str::from_utf8(&chunk.content.lines).unwrap();
                self.dead.extend(chunk.content.dead.into_iter().map(|dead| dead.reason));
                self.position = Some(chunk.position);
                self.reader.as_mut().unwrap().accepted().unwrap();
                Duration::ZERO
            }
        }
    }

    /// Lets the reader work for half a second, as between two steps of a rotation.
    fn glance(&mut self) {
        for _ in 0..2 {
            self.now += Duration::from_millis(250);
            while self.step(1 << 20).is_zero() {}
        }
    }

    /// Lets the reader scan four times, over at least this many seconds.
    fn run(&mut self, seconds: u64) {
        for _ in 0..5 {
            let pause = std::iter::repeat_with(|| self.step(1 << 20)).find(|it| !it.is_zero());
            self.now += pause.unwrap().max(Duration::from_secs(seconds) / 4);
        }
    }

    /// Reads on, and expects every line once and in order, with this many dead lines so far.
    #[track_caller]
    fn expect_all(&mut self, dead: usize) {
        self.run(4);
        assert_eq!(numbers(&self.lines), numbers(&self.written), "{}: {:?}", self.from, self.dead);
        assert_eq!(self.dead.len(), dead, "{}: {:?}", self.from, self.dead);
    }
}

fn numbers(text: &str) -> Vec<usize> {
    text.lines().map(|line| line.trim().parse().unwrap()).collect()
}
