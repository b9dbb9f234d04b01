//! Faster replacements for functions of CPython and numpy. See decision 87.
//!
//! `execution/src/python/link` puts them in by name. Each one handles the usual cases, and leaves
//! the others to the published function.
//!
//! # Safety
//! Every unsafe function has the contract of the C function that it replaces or serves. The
//! interpreter has one thread.
#![no_std]
#![allow(unsafe_op_in_unsafe_fn)]

/// Exports a function under the name of a published one, which its body can call as `$original`.
macro_rules! replace {
    ($name:expr, $original:ident, |$($argument:ident: $type:ty),*| $(-> $result:ty)? $body:block) => {
        const _: () = {
            #[link(wasm_import_module = "python")]
            unsafe extern "C" {
                #[link_name = $name]
                fn $original($($argument: $type),*) $(-> $result)?;
            }

            #[unsafe(export_name = $name)]
            unsafe extern "C" fn replacement($($argument: $type),*) $(-> $result)? $body
        };
    };
}

mod allocator;
mod arithmetic;
mod elementary;
mod float_text;
mod operand;
mod sorting;
mod strings;

#[cfg(not(test))]
#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    core::arch::wasm32::unreachable()
}
