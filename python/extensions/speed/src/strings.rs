//! Searches and comparisons of short strings, which dictionaries and the module `csv` make all the time.

/// The fields of CPython's `PyASCIIObject`. The characters of a compact ASCII string follow them.
#[repr(C)]
struct Text {
    object: [usize; 2],
    length: usize,
    hash: usize,
    state: u32,
}

const COMPACT_ASCII: u32 = 0x60;
/// In longer strings the published search is faster.
const SHORT_CHARACTERS: usize = 16;

replace!("PyUnicode_FindChar", original, |text: *const Text,
                                          wanted: u32,
                                          start: usize,
                                          end: usize,
                                          direction: i32|
 -> isize {
    let is_ascii = (*text).state & COMPACT_ASCII == COMPACT_ASCII;
    if !is_ascii || start != 0 || end > (*text).length.min(SHORT_CHARACTERS) || direction != 1 {
        return original(text, wanted, start, end, direction);
    }
    let characters = text.add(1).cast::<u8>();
    (0..end).find(|&at| u32::from(*characters.add(at)) == wanted).map_or(-1, usize::cast_signed)
});

// The published function compares one byte per iteration.
replace!("memcmp", _memcmp, |a: *const u8, b: *const u8, count: usize| -> i32 {
    let word = |start: *const u8, at: usize| start.add(at).cast::<u32>().read_unaligned();
    let mut at = 0;
    while count - at >= 4 && word(a, at) == word(b, at) {
        at += 4;
    }
    while at < count && *a.add(at) == *b.add(at) {
        at += 1;
    }
    if at == count { 0 } else { i32::from(*a.add(at)) - i32::from(*b.add(at)) }
});
