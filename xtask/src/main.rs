//! The program that `cargo xtask` starts.

fn main() -> std::process::ExitCode {
    xtask_lib::run_with_args(xtask_lib::run)
}
