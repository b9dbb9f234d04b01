//! The macro that defines a WASI interface once, for the linker and for inspection.

use super::super::StoreData;
use wasmtime::{Result, component::LinkerInstance};

/// An interface of WASI 0.2.
pub(crate) struct Interface {
    /// The name without a version.
    pub(crate) name: &'static str,
    pub(crate) resources: &'static [&'static str],
    pub(crate) functions: &'static [&'static str],
    pub(crate) link: fn(&mut LinkerInstance<'_, StoreData>) -> Result<()>,
}

/// Defines an interface. A line `call how "name" => method(arguments);` binds a function to a
/// method of `Call`; `how` is the function of the module `call` that converts the method's result.
/// A line `never "name";` defines a function of a resource that cannot exist, so it can never be
/// called.
macro_rules! interface {
    ($constant:ident = $name:literal {
        $(resource $resource:literal: $host_type:ty;)*
        $(call $how:ident $function:literal => $method:ident($($arg:ident: $ty:ty),*);)*
        $(never $absent:literal;)*
    }) => {
        pub(super) const $constant: $crate::wasi::components::interface::Interface =
            $crate::wasi::components::interface::Interface {
                name: $name,
                resources: &[$($resource),*],
                functions: &[$($function,)* $($absent,)*],
                link: |instance| {
                    $(instance.resource(
                        $resource,
                        wasmtime::component::ResourceType::host::<$host_type>(),
                        $crate::wasi::components::call::close::<$host_type>,
                    )?;)*
                    $(instance.func_wrap($function, |
                        store: wasmtime::StoreContextMut<'_, $crate::wasi::StoreData>,
                        ($($arg,)*): ($($ty,)*),
                    | {
                        $crate::wasi::components::call::$how(store, |call| call.$method($($arg),*))
                    })?;)*
                    $(instance.func_new($absent, |_, _, _, _| {
                        Err(wasmtime::Error::new($crate::stop_reason::StopReason::RuleViolation("a handle of nothing")))
                    })?;)*
                    let _ = instance;
                    Ok(())
                },
            };
    };
}

pub(super) use interface;
