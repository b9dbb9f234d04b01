//! Lays the module out so that it can be linked into the interpreter.

/// The module uses the interpreter's memory, table and stack. Its data and its table entries begin
/// 512 KiB and 512 entries above those of the module `speed`, which is linked first.
const LINKER_ARGUMENTS: [&str; 6] = [
    "--import-memory",
    "--import-table",
    "--no-stack-first",
    "-zstack-size=16",
    "--global-base=42467328",
    "--table-base=47669",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_FAMILY").is_ok_and(|family| family == "wasm") {
        for argument in LINKER_ARGUMENTS {
            println!("cargo::rustc-link-arg-cdylib={argument}");
        }
    }
}
