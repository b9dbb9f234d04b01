//! Boxes and image tasks fulfil the contract of the port `Runtime`.

use crate::machine::{Machine, bytes_of, shell};
use bytes::Bytes;
use containers::Boxes;
use sim::contract::{Programs, any_runtime};

fn programs(machine: &Machine) -> Programs {
    let program = |script| bytes_of(shell(machine.image, script));
    Programs {
        copy: program(
            "printf %s \"$@\"; cat; for name in $(ls /in); do rm $name; cp /in/$name .; done",
        ),
        exit_3: program("exit 3"),
        endless: program("while :; do sleep 1; done"),
        invalid: Bytes::from_static(b"no service"),
    }
}

pub(crate) async fn boxes_are_a_runtime() {
    let machine = Machine::new().await;
    any_runtime(&machine.boxes, &programs(&machine)).await;
}

pub(crate) async fn image_tasks_are_a_runtime_in_both_walls() {
    let machine = Machine::new().await;
    for runtime in machine.both_walls() {
        any_runtime(&*runtime, &programs(&machine)).await;
    }
}

pub(crate) async fn the_self_test_passes() {
    let support = Boxes::check_gvisor().await.unwrap_or_else(|problem| panic!("{problem}"));
    assert!(!support.version.is_empty());
}
