//! Boxes, image tasks and sandboxes at work. This program is also the helper of its boxes, so it has
//! its own `main`, and selects, lists and reports its tests as the usual harness would.

#![allow(clippy::unwrap_used)]

mod image_tasks;
mod machine;
mod runtimes;
mod share;

use futures::{FutureExt, future::LocalBoxFuture};
use std::{env, process::ExitCode};

type Test = (&'static str, fn() -> LocalBoxFuture<'static, ()>);

/// The list has this form so that `cargo xtask test` finds the names in the source.
macro_rules! tests {
    ($(mod $module:ident { $(#[test] fn $name:ident;)* })*) => {
        &[$($((
            concat!(stringify!($module), "::", stringify!($name)),
            || $module::$name().boxed_local(),
        )),*),*]
    };
}

const TESTS: &[Test] = tests! {
    mod runtimes {
        #[test]
        fn boxes_are_a_runtime;
        #[test]
        fn image_tasks_are_a_runtime_in_both_walls;
        #[test]
        fn the_self_test_passes;
    }
    mod image_tasks {
        #[test]
        fn both_walls_show_the_same_machine;
        #[test]
        fn large_inputs_can_change_and_large_outputs_stay_on_the_disk;
        #[test]
        fn a_command_that_cannot_start_gives_127;
        #[test]
        fn a_task_chooses_its_exit_code_but_cannot_fail_gvisor;
    }
    mod share {
        #[test]
        fn a_killed_gvisor_gives_no_outcome_and_had_no_file_of_the_node;
        #[test]
        fn a_task_without_end_is_stopped_and_its_neighbour_goes_on;
        #[test]
        fn tasks_wait_for_the_cores_of_the_share_and_a_stop_ends_all;
        #[test]
        fn sizes_are_checked_first_and_old_images_make_room;
        #[test]
        fn an_installation_uses_no_archive_of_the_lender_and_ends_with_its_last_task;
        #[test]
        fn a_service_counts_and_ends_at_a_stop;
    }
};

fn main() -> ExitCode {
    if let Some(code) = containers::run_helper_if_asked() {
        return code;
    }
    let (mut options, mut wanted, mut skipped) = (Vec::new(), Vec::new(), Vec::new());
    let mut args = env::args().skip(1);
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--skip" => skipped.extend(args.next()),
            option if option.starts_with('-') => options.push(arg),
            _ => wanted.push(arg),
        }
    }
    let has_option = |name: &str| options.iter().any(|option| option == name);
    if has_option("--ignored") {
        return ExitCode::SUCCESS;
    }
    let is_among =
        |name: &str, patterns: &[String]| patterns.iter().any(|it| name.contains(it.as_str()));
    let mut tests = TESTS.to_vec();
    tests.retain(|(name, _)| {
        !is_among(name, &skipped) && (wanted.is_empty() || is_among(name, &wanted))
    });
    if has_option("--list") {
        let lines: Vec<_> = tests.iter().map(|(name, _)| format!("{name}: test\n")).collect();
        print!("{}", lines.concat());
        return ExitCode::SUCCESS;
    }
    for (name, test) in &tests {
        tokio::runtime::Runtime::new().unwrap().block_on(test());
        println!("test {name} ... ok");
    }
    println!("test result: ok. {} passed; 0 failed", tests.len());
    ExitCode::SUCCESS
}
