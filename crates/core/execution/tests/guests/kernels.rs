//! Programs call the kernels, as imports and through `fd_advise`.

use super::support::{engine_of, module, request};
use execution::{GuestInterface, RunOutput, RunRequest, RunResult, inspect_for};
use protocol::{End, NoResult};

const MEMORY: u64 = u64::MAX;
/// The descriptor of the first file that a program opens.
const WEIGHTS: u64 = 6;
const IMPORT: &str = "(call $product (i32.const 0))";
const ADVISE: &str = "(call $advise (i32.const -2) (i64.const 0) (i64.const 0) (i32.const 0))";

/// Multiplies (1 2) in memory by a 2×2 matrix in a file.
fn block() -> Vec<u64> {
    [
        [1, 2, 2, 1, 1f64.to_bits(), 0],
        [MEMORY, 200, 0, 2, 1, 0],
        [WEIGHTS, 0, 0, 2, 1, 0],
        [MEMORY, 208, 0, 2, 1, 0],
    ]
    .concat()
}

fn bytes(values: &[f32]) -> Vec<u8> {
    values.iter().flat_map(|value| value.to_le_bytes()).collect()
}

/// A program that prints the two outputs, and exits with the result of `call`.
fn calling(call: &str, block: &[u64]) -> RunRequest {
    let block: String = block
        .iter()
        .flat_map(|word| word.to_le_bytes())
        .map(|byte| format!("\\{byte:02x}"))
        .collect();
    let import = r#"(import "polity_kernels" "product" (func $product (param i32) (result i32)))"#;
    let import = if call.contains("$product") { import } else { "" };
    let wasi = r#"import "wasi_snapshot_preview1""#;
    let program = module(&format!(
        r#"(module {import}
          ({wasi} "fd_advise" (func $advise (param i32 i64 i64 i32) (result i32)))
          ({wasi} "path_open" (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
          ({wasi} "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
          ({wasi} "proc_exit" (func $exit (param i32)))
          (memory (export "memory") 1)
          (data (i32.const 0) "{block}")
          (data (i32.const 300) "\d0\00\00\00\08\00\00\00w")
          (func (export "_start")
            (f32.store (i32.const 200) (f32.const 1))
            (f32.store (i32.const 204) (f32.const 2))
            (drop (call $open (i32.const 3) (i32.const 0) (i32.const 308) (i32.const 1) (i32.const 0)
              (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 400)))
            {call}
            (drop (call $write (i32.const 1) (i32.const 300) (i32.const 1) (i32.const 400)))
            call $exit))"#
    ));
    RunRequest {
        inputs: vec![("w".into(), bytes(&[3.0, 4.0, 5.0, 6.0]).into())],
        ..request(&program)
    }
}

async fn output(interface: GuestInterface, request: RunRequest) -> RunOutput {
    match engine_of(interface).run(request).await {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => panic!("no result: {reason:?}"),
    }
}

#[tokio::test]
async fn both_kinds_of_call_multiply_by_a_file_for_the_stated_price() {
    for call in [IMPORT, ADVISE] {
        let mut block = block();
        let done = output(GuestInterface::V5, calling(call, &block)).await;
        assert_eq!((done.end, done.stdout.to_vec()), (End::Exit(0), bytes(&[13.0, 16.0])));
        let stored = super::stored_files::stored(calling(call, &block), |_| {});
        assert_eq!(output(GuestInterface::V5, stored).await, done, "the weights in a store");
        block[0] = 0;
        let empty = output(GuestInterface::V5, calling(call, &block)).await;
        assert_eq!(done.fuel_used - empty.fuel_used, 256 + 18 + 36 + 2 * 18);
    }
}

#[tokio::test]
async fn only_version_5_has_kernels() {
    let importing = calling(IMPORT, &block());
    let imports = inspect_for(GuestInterface::V5, &importing.bytes).unwrap().imports;
    assert!(imports.contains(&"polity_kernels.product".into()), "{imports:?}");
    for interface in [GuestInterface::V3, GuestInterface::V4] {
        assert!(inspect_for(interface, &importing.bytes).is_err());
        let result = engine_of(interface).run(importing.clone()).await;
        assert_eq!(result, RunResult::NoResult(NoResult::BadProgram));
        assert_eq!(output(interface, calling(ADVISE, &block())).await.end, End::Exit(8));
    }
    for (name, cause) in [("tanh", "does not exist"), ("gelu", "(i32) -> i32")] {
        let program = module(&format!(r#"(module (import "polity_kernels" "{name}" (func)))"#));
        let error = inspect_for(GuestInterface::V5, &program).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn only_version_6_has_the_elementary_functions() {
    let call = "(call $advise (i32.const -2) (i64.const 0) (i64.const 5) (i32.const 0))";
    // The base 2 logarithm of the block's last word.
    let request = calling(call, &[2, 1, 40, 40, 208, 8f64.to_bits()]);
    let done = output(GuestInterface::V6, request.clone()).await;
    assert_eq!((done.end, &done.stdout[..]), (End::Exit(0), &3f64.to_le_bytes()[..]));
    assert_eq!(output(GuestInterface::V5, request).await.end, End::Exit(28));
}

#[tokio::test]
async fn a_refused_call_gives_an_error_number_and_writes_nothing() {
    let with = |index: usize, word| {
        let mut block = block();
        block[index] = word;
        calling(IMPORT, &block)
    };
    let unknown = "(call $advise (i32.const -2) (i64.const 0) (i64.const 5) (i32.const 0))";
    for (cause, request, errno) in [
        ("a directory", with(12, 3), 8),
        ("a descriptor of 33 bits", with(12, 1 << 32 | WEIGHTS), 8),
        ("past the file", with(13, 1), 21),
        ("past the memory", with(19, 65_529), 21),
        ("a cut block", calling("(call $product (i32.const 65500))", &[]), 21),
        ("overlap", with(19, 207), 28),
        ("mixed types", with(20, 1), 28),
        ("an unknown kernel", calling(unknown, &block()), 28),
    ] {
        let done = output(GuestInterface::V5, request).await;
        assert_eq!((done.end, &done.stdout[..]), (End::Exit(errno), &[0; 8][..]), "{cause}");
    }
}

#[tokio::test]
async fn a_product_of_hours_is_charged_first_and_stops_at_the_wall_time() {
    let operand = [MEMORY, 200, 0, 0, 0, 0];
    let block =
        [[120, 120, u32::MAX.into(), 1, 0, 0], operand, operand, [MEMORY, 999, 0, 120, 1, 0]];
    let mut request = calling(IMPORT, &block.concat());
    assert_eq!(output(GuestInterface::V5, request.clone()).await.end, End::OutOfFuel);
    (request.limits.fuel, request.limits.wall_ms) = (1 << 60, 100);
    let result = engine_of(GuestInterface::V5).run(request).await;
    assert_eq!(result, RunResult::NoResult(NoResult::WallTime));
}
