//! The trivial task of the benches: it reads 1 KiB that no other task reads, and writes these bytes
//! inverted.

use anyhow::{Context as _, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Size of an input, and of an output.
pub(crate) const SIZE_BYTES: usize = 1024;

/// The input with this number: bytes of a linear congruential generator (Knuth's MMIX constants),
/// which cannot be compressed.
pub(crate) fn input(number: u64) -> Vec<u8> {
    let mut state = number.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ 0x5851_F42D_4C95_7F2D;
    let mut bytes = number.to_be_bytes().to_vec();
    while bytes.len() < SIZE_BYTES {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        bytes.extend((state >> 32).to_be_bytes());
    }
    bytes.truncate(SIZE_BYTES);
    bytes
}

/// The correct output for the input with this number.
fn output(number: u64) -> Vec<u8> {
    input(number).into_iter().map(|byte| !byte).collect()
}

/// Writes the program of the trivial task to `trivial.wasm`.
pub(crate) fn write_program(dir: &Path) -> anyhow::Result<PathBuf> {
    write_wasm(dir, "trivial", include_str!("trivial.wat"))
}

/// Writes a program that exits at once with code 0.
pub(crate) fn write_empty_program(dir: &Path) -> anyhow::Result<PathBuf> {
    write_wasm(dir, "nothing", r#"(module (memory (export "memory") 1) (func (export "_start")))"#)
}

/// Translates a program in the text format of WebAssembly, and writes it to `NAME.wasm`.
pub(crate) fn write_wasm(dir: &Path, name: &str, text: &str) -> anyhow::Result<PathBuf> {
    let path = dir.join(format!("{name}.wasm"));
    let bytes = wat::parse_str(text).with_context(|| format!("{name}.wat"))?;
    fs::write(&path, bytes).with_context(|| path.display().to_string())?;
    Ok(path)
}

/// Writes the inputs of these numbers, as `NUMBER.bin`.
pub(crate) fn write_inputs(dir: &Path, numbers: std::ops::Range<u64>) -> anyhow::Result<()> {
    fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
    for number in numbers {
        let path = dir.join(format!("{number}.bin"));
        fs::write(&path, input(number)).with_context(|| path.display().to_string())?;
    }
    super::process::sync(dir).map(drop)
}

/// Checks that all outputs for these numbers exist and are correct.
pub(crate) fn check_outputs(dir: &Path, numbers: std::ops::Range<u64>) -> anyhow::Result<()> {
    for number in numbers {
        let path = dir.join(format!("{number}.bin"));
        let found = fs::read(&path).with_context(|| path.display().to_string())?;
        ensure!(found == output(number), "{} is not the output of the program", path.display());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{SIZE_BYTES, input, output};
    use std::collections::BTreeSet;

    #[test]
    fn inputs_differ_and_have_the_right_size() {
        let all: BTreeSet<_> = (0..1000).map(input).collect();
        assert_eq!(all.len(), 1000);
        assert!(all.iter().all(|bytes| bytes.len() == SIZE_BYTES));
        assert_ne!(input(3), output(3));
    }

    #[test]
    fn the_program_is_valid() {
        wat::parse_str(include_str!("trivial.wat")).expect("the program is valid");
    }
}
