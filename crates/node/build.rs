//! Makes the program smaller, where the linker is known to be the lld that Rust brings.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| env::var(name).unwrap_or_default() == value;
    let has_own_linker = !is("RUSTC_LINKER", "")
        || env::var("CARGO_ENCODED_RUSTFLAGS").is_ok_and(|flags| flags.contains("link"));
    let platform = "x86_64-unknown-linux-gnu";
    if !is("PROFILE", "release") || !is("TARGET", platform) || has_own_linker {
        return;
    }
    // Functions with the same machine code become one. Relocations are not packed: the program would
    // then need glibc 2.36, and the Debian package would not say so.
    println!("cargo::rustc-link-arg-bins=-Wl,--icf=all");
}
