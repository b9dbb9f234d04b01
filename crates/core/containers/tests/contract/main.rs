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

macro_rules! tests {
    ($($module:ident::$name:ident)*) => {
        &[$((concat!(stringify!($module), "::", stringify!($name)), || $module::$name().boxed_local())),*]
    };
}

const TESTS: &[Test] = tests! {
    runtimes::boxes_are_a_runtime
    runtimes::image_tasks_are_a_runtime_in_both_walls
    runtimes::the_self_test_passes
    image_tasks::both_walls_show_the_same_machine
    image_tasks::large_inputs_can_change_and_large_outputs_stay_on_the_disk
    image_tasks::a_command_that_cannot_start_gives_127
    image_tasks::a_task_chooses_its_exit_code_but_cannot_fail_gvisor
    share::a_killed_gvisor_gives_no_outcome_and_had_no_file_of_the_node
    share::a_task_without_end_is_stopped_and_its_neighbour_goes_on
    share::tasks_wait_for_the_cores_of_the_share_and_a_stop_ends_all
    share::sizes_are_checked_first_and_old_images_make_room
    share::an_installation_uses_no_archive_of_the_lender_and_ends_with_its_last_task
    share::a_service_counts_and_ends_at_a_stop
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
    let mut passed = 0;
    for (name, test) in TESTS {
        let is_among = |patterns: &[String]| patterns.iter().any(|it| name.contains(it.as_str()));
        if is_among(&skipped) || !(wanted.is_empty() || is_among(&wanted)) {
            continue;
        }
        if has_option("--list") {
            println!("{name}: test");
            continue;
        }
        tokio::runtime::Runtime::new().unwrap().block_on(test());
        println!("test {name} ... ok");
        passed += 1;
    }
    if !has_option("--list") {
        println!("test result: ok. {passed} passed; 0 failed");
    }
    ExitCode::SUCCESS
}
