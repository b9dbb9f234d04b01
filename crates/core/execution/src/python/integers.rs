//! Gives numpy in the interpreter whole numbers of 64 bits.
//!
//! The interpreter is a 32-bit program, and numpy takes the size of a pointer for its default: without
//! this, `np.arange(100_000).sum()` would be a wrong number without an error. Positions in arrays keep
//! the size of a pointer, as numpy's own code needs it.

use crate::Error;

/// The offset of instructions in the module, the instructions, and as many bytes in their place.
pub(super) type Change = (usize, &'static [u8], &'static [u8]);

/// The instructions that choose the default type. Numpy's types have numbers: 7 is `long`, with 32
/// bits, and 9 `longlong`. Released interpreters are made with these lists, too.
pub(super) const DEFAULT_TYPE: &[Change] = &[
    // PyArray_ArangeObj
    (0x4c_02d0, LONG, LONGLONG),
    // discover_descriptor_from_pylong: the type of -1, and of other numbers
    (0x4c_3397, LONG, LONGLONG),
    (0x4c_33d8, LONG, LONGLONG),
    // int_default_descriptor
    (0x4c_33f6, LONG, LONGLONG),
    // int_common_dtype: a truth value with a number
    (0x4c_342c, &load(0xdc), &load(0xd4)),
    (0x4c_3535, &load(0xdc), &load(0xd4)),
    // can_cast_pyscalar_scalar_to
    (0x4c_4c9b, LONG, LONGLONG),
    // initialize_legacy_dtypemeta_aliases: the default for other modules in C
    (0x4c_ba4c, &[0x20, 5], &[0x20, 7]),
    // _convert_from_any: `dtype=int`
    (0x4c_c211, LONG, LONGLONG),
    // _multiarray_umath_exec: an array for numbers of Python
    (0x58_4741, LONG, LONGLONG),
    // ufunc_generic_fastcall: a function of a single number of Python, which is extended to 64 bits
    (
        0x65_6e39,
        &[0x36, 2, 0xb0, 2, 0x41, 7, 0x10, 0xbd, 0xd3, 0x80, 0x80, 0],
        &[0xac, 0x37, 3, 0xb0, 2, 0x41, 9, 0x10, 0xbd, 0xd3, 0x80, 0],
    ),
    // py_resolve_dtypes_generic
    (0x65_fe28, LONG, LONGLONG),
    (0x66_0005, LONG, LONGLONG),
    // reducelike_promote_and_resolve: sums and products of truth values and of all numbers that have
    // less than 64 bits, with or without a sign
    (0x66_2bb1, LONG, LONGLONG),
    (0x66_2bc6, &[0x41, 3], &[0x41, 7]),
    (0x66_2be0, &[0x2d, 0, 0x80, 0xe3, 0xc3, 0x8a, 0], &[0x41, 1, 0x71, 0x45, 0x41, 9, 0x6a]),
];
/// The sum, difference and product of two scalars, first of `int` and then of `long`, report an
/// overflow without the name of the operation. `overrides.wat` recognises them by that.
pub(super) const SCALAR_OVERFLOW: &[Change] = &[
    (0x55_c540, &[0x41, 0x83, 0xdc, 0xb6, 0x88, 0], NULL),
    (0x55_c713, &[0x41, 0x80, 0xc5, 0x90, 0x88, 0], NULL),
    (0x55_c8e2, &[0x41, 0xfe, 0x9b, 0x81, 0x88, 0], NULL),
    (0x55_f8ac, &[0x41, 0x83, 0xdc, 0xb6, 0x88, 0], NULL),
    (0x55_fa7f, &[0x41, 0x80, 0xc5, 0x90, 0x88, 0], NULL),
    (0x55_fc4e, &[0x41, 0xfe, 0x9b, 0x81, 0x88, 0], NULL),
];
/// In the interpreter of f90a517, `PyArray_FromArray` casts to any smaller type of the same kind.
pub(super) const SAME_KIND_CASTS: &[Change] = &[(0x4b_e75b, &[0x41, 2], &[0x41, 3])];

const NULL: &[u8] = &[0x41, 0x80, 0x80, 0x80, 0x80, 0];
const LONG: &[u8] = &[0x41, 7];
const LONGLONG: &[u8] = &[0x41, 9];

/// Loads one of the types that numpy keeps beside each other.
const fn load(address: u8) -> [u8; 7] {
    [0x28, 2, address, 0x98, 0x97, 0x8d, 0]
}

/// Changes the module that the pinned package has.
pub(super) fn apply(changes: &[Change], module: &mut [u8]) -> Result<(), Error> {
    for (offset, old, new) in changes {
        let found = module.get_mut(*offset..offset + old.len()).filter(|found| found == old);
        let found = found.ok_or_else(|| {
            Error::Library(format!(
                "at {offset:#x}, the module is not that of the pinned package. For another version \
                 of numpy, find the functions that integers.rs names"
            ))
        })?;
        found.copy_from_slice(new);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{DEFAULT_TYPE, SAME_KIND_CASTS, SCALAR_OVERFLOW, apply};

    #[test]
    fn only_the_pinned_module_is_changed() {
        let changes = [SAME_KIND_CASTS, DEFAULT_TYPE, SCALAR_OVERFLOW].concat();
        let end = changes.iter().map(|(offset, old, _)| offset + old.len()).max().unwrap();
        let mut module = vec![0; end];
        for (offset, old, new) in &changes {
            assert_eq!(old.len(), new.len(), "{offset:#x}");
            module[*offset..offset + old.len()].copy_from_slice(old);
        }
        apply(&changes, &mut module).unwrap();
        let error = apply(&changes, &mut module).expect_err("it is another module now").to_string();
        assert!(error.contains("0x4be75b"), "{error}");
        apply(&changes, &mut module[..100]).expect_err("it ends early");
    }
}
