//! Makes the program smaller, where the linker is known to be the lld that Rust brings.

use std::{env, process::Command};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| env::var(name).unwrap_or_default() == value;
    let has_own_linker = !is("RUSTC_LINKER", "")
        || env::var("CARGO_ENCODED_RUSTFLAGS").is_ok_and(|flags| flags.contains("link"));
    let platform = "x86_64-unknown-linux-gnu";
    if !is("PROFILE", "release") || !is("TARGET", platform) || has_own_linker {
        return;
    }
    // Functions with the same machine code become one.
    println!("cargo::rustc-link-arg-bins=-Wl,--icf=all");
    // A program needs the C library of the machine that built it, or a newer one. Since version
    // 2.36 that library reads the compact form of relocations.
    if is("HOST", platform) && glibc_version().is_some_and(|version| version >= (2, 36)) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

fn glibc_version() -> Option<(u32, u32)> {
    let printed = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout;
    let version = std::str::from_utf8(&printed).ok()?.trim().strip_prefix("glibc ")?;
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    numbers.next()?.zip(numbers.next()?)
}
