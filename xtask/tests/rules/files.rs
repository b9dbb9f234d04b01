//! The form of every Rust file: a first line that says what the file is for, a bounded length, no
//! `unsafe` outside the listed files, no disabled test, and no compiled-in path of the checkout.

use crate::{
    assert_rule,
    source::{files, mentions},
};

/// The directories with Rust files.
const DIRECTORIES: [&str; 8] =
    ["bench", "crates", "xtask", "examples", "fuzz", "models", "python", "stages"];
/// Maximum number of lines of a file, without its tests.
const LINES_MAX: usize = 600;
/// A table with a row for each request, which one macro has to read whole.
const LIST_OF_REQUESTS: &str = "crates/api/src/request/list.rs";
const TUNED_KERNELS: &str =
    "detected vector instructions, on matrices whose bounds and overlap safe code has checked";
const REPLACEMENTS: &str =
    "in a guest: replaces C functions of the interpreter, which pass pointers";
/// The only files that may use `unsafe`, with the reason.
pub(crate) const UNSAFE_FILES: [(&str, &str); 23] = [
    (
        "crates/core/execution/src/aot.rs",
        "wasmtime loads compiled programs only through an unsafe function; the keyed digest of each \
         file proves that this node wrote it, and only the user and those who could replace the \
         running program can have written what is installed",
    ),
    (
        "crates/core/execution/src/mapped_input.rs",
        "maps a file read-only that has no name, so that nothing can change it",
    ),
    (
        "crates/core/execution/src/warm_images/mapping.rs",
        "moves the memory image of a program between its instances with `mremap`; see decision 60",
    ),
    (
        "crates/core/execution/tests/guests/file_system.rs",
        "the source of a guest there calls `symlink` of the C library, because the standard library \
         has no stable function for it",
    ),
    ("crates/base/kernels/src/threads.rs", "lends a closure to threads that outlive the call"),
    ("crates/base/kernels/src/vector/loops.rs", TUNED_KERNELS),
    ("crates/base/kernels/src/vector/mod.rs", TUNED_KERNELS),
    ("crates/base/kernels/src/vector/neon.rs", TUNED_KERNELS),
    ("crates/base/kernels/src/vector/product.rs", TUNED_KERNELS),
    ("crates/base/kernels/src/vector/quantized.rs", TUNED_KERNELS),
    ("crates/base/kernels/src/vector/x86.rs", TUNED_KERNELS),
    (
        "crates/node/src/memory.rs",
        "two calls of the C library: one limits the number of allocator arenas, one returns free \
         memory to the system",
    ),
    (
        "crates/core/storage/src/erasure/kernel.rs",
        "vector loads and stores, each on an array of their length, and calls of functions for \
         processor features that the program has detected before",
    ),
    ("models/edits/rten-gemm.rs", "in a guest: uses the output of a product after filling it"),
    ("models/host/src/lib.rs", "in a guest: calls the node's kernels"),
    ("models/onnx/src/kernels.rs", "in a guest: reads a matrix with strides as one slice"),
    (
        "python/extensions/formats/src/python.rs",
        "in a guest: calls the C API of Python, and allocates with the interpreter's C library",
    ),
    ("python/extensions/speed/src/allocator.rs", REPLACEMENTS),
    ("python/extensions/speed/src/arithmetic.rs", REPLACEMENTS),
    ("python/extensions/speed/src/elementary.rs", REPLACEMENTS),
    ("python/extensions/speed/src/lib.rs", REPLACEMENTS),
    ("python/extensions/speed/src/operand.rs", REPLACEMENTS),
    ("python/extensions/speed/src/sorting.rs", REPLACEMENTS),
];

#[test]
fn every_file_starts_with_its_purpose() {
    let violations = files(&DIRECTORIES)
        .iter()
        .filter(|file| !file.text.starts_with("//! "))
        .map(|file| file.path.clone())
        .collect();
    assert_rule("Start the file with a `//!` line that says what it is for:", violations);
}

#[test]
fn no_file_is_too_long() {
    let violations = files(&DIRECTORIES)
        .iter()
        .filter(|file| file.path != LIST_OF_REQUESTS)
        .map(|file| (&file.path, file.shipped().len()))
        .filter(|(_, lines)| *lines > LINES_MAX)
        .map(|(path, lines)| format!("{path}: {lines} lines"))
        .collect();
    assert_rule("Split files of more than 600 lines (without their tests):", violations);
}

#[test]
fn only_listed_files_use_unsafe() {
    let mut violations = Vec::new();
    let mut unused: Vec<&str> = UNSAFE_FILES.iter().map(|(path, _)| *path).collect();
    for file in files(&DIRECTORIES) {
        // A content security policy has the word in the name of its permission for WebAssembly.
        let has_keyword = |code: &str| mentions(&code.replace("wasm-unsafe-eval", ""), "unsafe");
        let uses = file.code().find(|(_, code)| has_keyword(code)).map(|(number, _)| number);
        // The rules themselves contain the word.
        let Some(number) = uses.filter(|_| !file.path.starts_with("xtask/tests/rules/")) else {
            continue;
        };
        match unused.iter().position(|path| *path == file.path) {
            Some(at) => drop(unused.remove(at)),
            None => violations.push(format!("{}:{number}: unsafe", file.path)),
        }
    }
    let unused = unused.iter();
    violations
        .extend(unused.map(|path| format!("{path} has no unsafe code: remove it from the list")));
    assert_rule(
        "List every file that needs `unsafe`, with the reason, in xtask/tests/rules/files.rs:",
        violations,
    );
}

#[test]
fn no_test_is_ignored() {
    let attribute = concat!("#[", "ignore");
    let mut violations = Vec::new();
    for file in files(&DIRECTORIES) {
        let lines = file.text.lines().enumerate();
        let found = lines.filter(|(_, line)| line.trim_start().starts_with(attribute));
        violations.extend(found.map(|(index, _)| format!("{}:{}", file.path, index + 1)));
    }
    assert_rule("An ignored test checks nothing. Fix it or delete it:", violations);
}

#[test]
fn no_file_compiles_in_the_path_of_the_checkout() {
    let call = concat!("env!(", "\"CARGO_MANIFEST_DIR\")");
    let mut violations = Vec::new();
    // The test run only lints the fuzzer, which is quick.
    for file in files(&DIRECTORIES).iter().filter(|file| !file.path.starts_with("fuzz/")) {
        let found = file.text.lines().enumerate().filter(|(_, line)| line.contains(call));
        violations.extend(found.map(|(index, _)| format!("{}:{}", file.path, index + 1)));
    }
    assert_rule(
        "Read CARGO_MANIFEST_DIR with `std::env::var_os`. With `env!`, cargo rebuilds the crate in \
         every new clone:",
        violations,
    );
}
