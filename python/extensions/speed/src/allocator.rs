//! Keeps freed small blocks in one list for each size, in front of the C library's dlmalloc.
//!
//! They stay ordinary blocks of dlmalloc, so every function can free or resize them.

use core::{ptr::null_mut, slice};

/// dlmalloc rounds a block with its header up to a multiple of this.
const STEP_BYTES: usize = 16;
const HEADER_BYTES: usize = 4;
const LISTS: usize = 34;
const MAX_SMALL_BYTES: usize = (LISTS - 1) * STEP_BYTES - HEADER_BYTES;
/// The size of all blocks in the lists, in steps.
const MAX_KEPT_STEPS: usize = (2 << 20) / STEP_BYTES;
/// An allocation of this size first empties the lists, because their blocks fragment the heap.
const LARGE_BYTES: usize = 1 << 20;

/// A free block begins with the address of the next one.
static mut FIRST: [*mut u8; LISTS] = [null_mut(); LISTS];
static mut KEPT_STEPS: usize = 0;
/// Whether `tracemalloc` has wrapped Python's allocator.
static mut IS_WRAPPED: bool = false;

#[link(wasm_import_module = "python")]
unsafe extern "C" {
    fn dlmalloc(size_bytes: usize) -> *mut u8;
    fn dlfree(block: *mut u8);
}

/// Calls `work` with memory for `count` numbers; `None` if there is not enough.
pub(crate) fn with_scratch<T>(count: usize, work: impl FnOnce(&mut [u64]) -> T) -> Option<T> {
    // SAFETY: the block is aligned, and every content of WebAssembly's memory is a valid number.
    unsafe {
        let block = allocate(count.checked_mul(size_of::<u64>())?);
        let result =
            (!block.is_null()).then(|| work(slice::from_raw_parts_mut(block.cast(), count)));
        release(block);
        result
    }
}

#[inline(always)]
unsafe fn allocate(size_bytes: usize) -> *mut u8 {
    if size_bytes <= MAX_SMALL_BYTES {
        let steps = (size_bytes + HEADER_BYTES).div_ceil(STEP_BYTES);
        let block = FIRST[steps];
        if !block.is_null() {
            FIRST[steps] = *block.cast();
            KEPT_STEPS -= steps;
            return block;
        }
    }
    make_room(size_bytes);
    dlmalloc(size_bytes)
}

#[inline(always)]
unsafe fn release(block: *mut u8) {
    if block.is_null() {
        return;
    }
    // The lowest bits of the header are flags.
    let steps = *block.sub(HEADER_BYTES).cast::<usize>() / STEP_BYTES;
    if steps >= LISTS || KEPT_STEPS >= MAX_KEPT_STEPS {
        return dlfree(block);
    }
    *block.cast() = FIRST[steps];
    FIRST[steps] = block;
    KEPT_STEPS += steps;
}

#[inline(always)]
unsafe fn make_room(size_bytes: usize) {
    if size_bytes >= LARGE_BYTES {
        empty_lists();
    }
}

#[cold]
#[inline(never)]
unsafe fn empty_lists() {
    for mut block in FIRST {
        while !block.is_null() {
            let next = *block.cast();
            dlfree(block);
            block = next;
        }
    }
    FIRST = [null_mut(); LISTS];
    KEPT_STEPS = 0;
}

replace!("malloc", _malloc, |size_bytes: usize| -> *mut u8 { allocate(size_bytes) });
replace!("free", _free, |block: *mut u8| { release(block) });

replace!("calloc", calloc, |count: usize, size_bytes: usize| -> *mut u8 {
    make_room(count.wrapping_mul(size_bytes));
    calloc(count, size_bytes)
});

replace!("realloc", realloc, |block: *mut u8, size_bytes: usize| -> *mut u8 {
    make_room(size_bytes);
    realloc(block, size_bytes)
});

replace!("PyMem_SetAllocator", set_allocator, |domain: u32, allocator: *const u8| {
    IS_WRAPPED = true;
    set_allocator(domain, allocator);
});

/// Python reaches `malloc` through three calls, one of them indirect.
macro_rules! shorten {
    ($allocate:literal, $release:literal) => {
        replace!($allocate, original, |size_bytes: usize| -> *mut u8 {
            match IS_WRAPPED || size_bytes > MAX_SMALL_BYTES {
                true => original(size_bytes),
                false => allocate(size_bytes),
            }
        });
        replace!($release, original, |block: *mut u8| {
            if IS_WRAPPED { original(block) } else { release(block) }
        });
    };
}

shorten!("PyObject_Malloc", "PyObject_Free");
shorten!("PyMem_Malloc", "PyMem_Free");
