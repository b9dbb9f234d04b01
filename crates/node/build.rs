//! Makes the program smaller or quicker to start, where the linker is known to be Rust's own lld.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| env::var(name).unwrap_or_default() == value;
    let has_own_linker = !is("RUSTC_LINKER", "")
        || env::var("CARGO_ENCODED_RUSTFLAGS").is_ok_and(|flags| flags.contains("link"));
    let platform = "x86_64-unknown-linux-gnu";
    if !is("TARGET", platform) || has_own_linker {
        return;
    }
    if is("PROFILE", "release") {
        // Functions with the same machine code become one. Relocations are not packed: the program
        // would then need glibc 2.36, and the Debian package would not say so.
        println!("cargo::rustc-link-arg-bins=-Wl,--icf=all");
    } else {
        // The tests start the program thousands of times, each time with a million relocations.
        println!("cargo::rustc-link-arg=-no-pie");
    }
}
