//! Only version 6 takes the places of inputs, and it charges for the entries that they hide.

use super::support::{engine_of, module, request};
use execution::{GuestInterface, RunRequest, RunResult};
use protocol::InputPlace;

/// A program that lists `/`, with inputs that the working directory does not list.
fn listing(inputs: usize) -> RunRequest {
    let program = module(
        r#"(module
          (import "wasi_snapshot_preview1" "fd_readdir"
            (func $list (param i32 i32 i32 i64 i32) (result i32)))
          (memory (export "memory") 1)
          (func (export "_start")
            (drop (call $list (i32.const 5) (i32.const 8) (i32.const 999) (i64.const 0) (i32.const 0)))))"#,
    );
    let names = (0..inputs).map(|number| number.to_string());
    RunRequest {
        inputs: names.clone().map(|name| (name, "x".into())).collect(),
        env: names.map(|name| InputPlace { name, path: None }.to_variable()).collect(),
        ..request(&program)
    }
}

#[tokio::test]
async fn an_earlier_version_gives_no_result() {
    let result = engine_of(GuestInterface::V5).run(listing(1)).await;
    assert!(matches!(result, RunResult::NoResult(_)), "{result:?}");
}

#[tokio::test]
async fn unlisted_entries_cost_fuel() {
    let mut fuel = Vec::new();
    for inputs in [1, 1001] {
        let result = engine_of(GuestInterface::V6).run(listing(inputs)).await;
        let RunResult::Done(output) = result else { panic!("{result:?}") };
        fuel.push(output.fuel_used);
    }
    assert!(fuel[1] >= fuel[0] + 1000, "{fuel:?}");
}
