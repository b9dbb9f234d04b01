//! Places the module's data and table entries right above those of the published interpreter.
//! `../formats/build.rs` leaves this module 512 KiB and 512 entries.

fn main() {
    let shared = ["--import-memory", "--import-table", "--no-stack-first", "-zstack-size=16"];
    for argument in shared.into_iter().chain(["--global-base=41943040", "--table-base=47157"]) {
        println!("cargo::rustc-link-arg-cdylib={argument}");
    }
}
