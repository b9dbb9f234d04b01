//! Reads what a Python script has printed but not flushed, from the interpreter's memory.
//!
//! Flushing each line would cost fuel, and so change the outcome (decision 90). The offsets are
//! those of CPython 3.15 on wasm32. Any guest can imitate them, which fakes only its own preview.

/// `id(sys.stdout)`. The interpreter is a snapshot, so every run has the object at this address.
const STDOUT: usize = 29_218_936;
const MAX_BUFFER_BYTES: usize = 256 << 10;
/// The text layer passes its pieces on when they have this many bytes together.
const MAX_PENDING_BYTES: usize = 8 << 10;

const OBJECT_TYPE: usize = 4;
const OBJECT_LENGTH: usize = 8;
const TYPE_NAME: usize = 12;
const LIST_ITEMS: usize = 12;
const BYTES_CONTENT: usize = 16;
const ASCII_CONTENT: usize = 20;
const TEXT_WRITER: usize = 20;
/// One piece, or a list of them. A piece is `bytes`, or a `str` in ASCII.
const TEXT_PENDING: usize = 76;
const TEXT_PENDING_BYTES: usize = 80;
const WRITER_BUFFER: usize = 48;
const WRITER_START: usize = 80;
/// -1 while the buffer is empty.
const WRITER_END: usize = 88;

/// `None` for another program, or if the interpreter is in the middle of a change.
pub(super) fn unwritten(memory: &[u8]) -> Option<Vec<u8>> {
    let text = Object { memory, address: STDOUT }.of_type(b"_io.TextIOWrapper\0")?;
    let writer = text.follow(TEXT_WRITER)?.of_type(b"_io.BufferedWriter\0")?;
    let mut unwritten = Vec::new();
    if let end @ ..=MAX_BUFFER_BYTES = writer.word(WRITER_END)? {
        let buffer = writer.follow(WRITER_BUFFER)?.bytes(0, end)?;
        unwritten.extend_from_slice(buffer.get(writer.word(WRITER_START)?..)?);
    }
    unwritten.append(&mut pending_text(text)?);
    Some(unwritten)
}

fn pending_text(text: Object<'_>) -> Option<Vec<u8>> {
    let size_bytes = text.word(TEXT_PENDING_BYTES).filter(|size| *size <= MAX_PENDING_BYTES)?;
    let pending = text.follow(TEXT_PENDING)?;
    let (items, count) = match pending.of_type(b"list\0") {
        _ if size_bytes == 0 => return Some(Vec::new()),
        Some(list) => (list.follow(LIST_ITEMS)?, list.word(OBJECT_LENGTH)?),
        None => (Object { address: STDOUT + TEXT_PENDING, ..text }, 1),
    };
    let mut joined = Vec::new();
    // `print(end="")` adds empty pieces.
    for index in 0..count.min(4 * MAX_PENDING_BYTES) {
        let piece = items.follow(4 * index)?;
        let length = piece.word(OBJECT_LENGTH).filter(|size| *size <= size_bytes - joined.len())?;
        let content = match piece.of_type(b"str\0") {
            Some(ascii) => ascii.bytes(ASCII_CONTENT, length),
            None => piece.of_type(b"bytes\0")?.bytes(BYTES_CONTENT, length),
        };
        joined.extend_from_slice(content?);
    }
    (joined.len() == size_bytes).then_some(joined)
}

#[derive(Clone, Copy)]
struct Object<'a> {
    memory: &'a [u8],
    address: usize,
}

impl<'a> Object<'a> {
    fn bytes(self, offset: usize, length: usize) -> Option<&'a [u8]> {
        self.memory.get(self.address..)?.get(offset..)?.get(..length)
    }

    fn word(self, offset: usize) -> Option<usize> {
        Some(u32::from_le_bytes(self.bytes(offset, 4)?.try_into().ok()?) as usize)
    }

    fn follow(self, offset: usize) -> Option<Self> {
        Some(Self { address: self.word(offset)?, ..self })
    }

    fn of_type(self, name: &[u8]) -> Option<Self> {
        (self.follow(OBJECT_TYPE)?.follow(TYPE_NAME)?.bytes(0, name.len())? == name).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_stdout_is_that_of_the_current_interpreter() {
        assert_eq!(
            include_str!("../../../../../python/interpreter/python.cid").trim(),
            "bafybeifo65uhfviyzqfnl6urzjqtmensnp5pz4mw7bcmfsdtr5k2lpkwea",
            "run a script that prints id(sys.stdout), then update STDOUT and this CID"
        );
    }

    #[test]
    fn the_memory_of_other_programs_gives_nothing() {
        assert_eq!(unwritten(&[]), None);
        for byte in [0, 1, 0xff] {
            assert_eq!(unwritten(&vec![byte; STDOUT + 100]), None);
        }
    }
}
