//! numpy's arithmetic on contiguous floats, with vector instructions.

use crate::operand::Operand;
use core::arch::wasm32::{f64x2_extract_lane, f64x2_splat, f64x2_sqrt};

/// Values per loop iteration. The engine checks fuel and time once per iteration.
const CHUNK: usize = 16;

/// Computes whole chunks, and returns the number of values computed.
#[inline(always)]
unsafe fn compute_chunks<T: Copy, U: Copy>(
    [a, b]: [Operand<T>; 2],
    output: Operand<U>,
    count: usize,
    operation: impl Fn(T, T) -> U + Copy,
) -> usize {
    if !(output.is_contiguous() && [a, b].iter().all(|it| it.is_independent_of(output, count))) {
        return 0;
    }
    let (x, y, output) = (a.at(0), b.at(0), output.at(0));
    match (a.is_contiguous(), b.is_contiguous()) {
        (true, true) => fill(output, count, |at| operation(*x.add(at), *y.add(at))),
        (true, false) if b.is_scalar() => {
            let y = *y;
            fill(output, count, |at| operation(*x.add(at), y))
        }
        (false, true) if a.is_scalar() => {
            let x = *x;
            fill(output, count, |at| operation(x, *y.add(at)))
        }
        _ => 0,
    }
}

#[inline(always)]
unsafe fn fill<U>(output: *mut U, count: usize, value: impl Fn(usize) -> U) -> usize {
    for chunk in 0..count / CHUNK {
        let values: [U; CHUNK] = core::array::from_fn(|at| value(chunk * CHUNK + at));
        output.add(chunk * CHUNK).cast::<[U; CHUNK]>().write(values);
    }
    count - count % CHUNK
}

/// Replaces a loop with this many inputs. The published one computes the values that remain.
macro_rules! vectorise {
    ($name:expr, $inputs:literal, $type:ty, $result:ty, $operation:expr) => {
        replace!($name, original, |arrays: *const *mut u8,
                                   count: *const usize,
                                   steps: *const isize,
                                   data: *mut u8| {
            if *count < CHUNK {
                return original(arrays, count, steps, data);
            }
            let inputs = [0, $inputs - 1].map(|at| Operand::<$type>::new(arrays, steps, at));
            let output = Operand::<$result>::new(arrays, steps, $inputs);
            let done = compute_chunks(inputs, output, *count, $operation);
            let mut rest: [*mut u8; 3] = [0, 1, 1].map(|at| inputs[at].at(done).cast());
            rest[$inputs] = output.at(done).cast();
            if done < *count {
                original(rest.as_ptr(), &(*count - done), steps, data);
            }
        });
    };
}

macro_rules! vectorise_type {
    ($prefix:literal, $type:ty) => {
        vectorise!(concat!($prefix, "_add"), 2, $type, $type, |a, b| a + b);
        vectorise!(concat!($prefix, "_subtract"), 2, $type, $type, |a, b| a - b);
        vectorise!(concat!($prefix, "_multiply"), 2, $type, $type, |a, b| a * b);
        vectorise!(concat!($prefix, "_divide"), 2, $type, $type, |a, b| a / b);
        vectorise!(concat!($prefix, "_square"), 1, $type, $type, |a, _| a * a);
        vectorise!(concat!($prefix, "_negative"), 1, $type, $type, |a, _| -a);
        vectorise!(concat!($prefix, "_absolute"), 1, $type, $type, |a, _| a.abs());
        vectorise!(concat!($prefix, "_less"), 2, $type, bool, |a, b| a < b);
        vectorise!(concat!($prefix, "_less_equal"), 2, $type, bool, |a, b| a <= b);
        vectorise!(concat!($prefix, "_greater"), 2, $type, bool, |a, b| a > b);
        vectorise!(concat!($prefix, "_greater_equal"), 2, $type, bool, |a, b| a >= b);
    };
}

vectorise_type!("DOUBLE", f64);
vectorise_type!("FLOAT", f32);

// Like numpy's vector code on x86-64 and ARM, this may differ from `hypot` in the last place.
replace!("CDOUBLE_absolute", original, |arrays: *const *mut u8,
                                        count: *const usize,
                                        steps: *const isize,
                                        data: *mut u8| {
    let input = Operand::<[f64; 2]>::new(arrays, steps, 0);
    let output = Operand::<f64>::new(arrays, steps, 1);
    for at in 0..*count {
        let [real, imaginary] = *input.at(at);
        let square = real * real + imaginary * imaginary;
        if square > 1e-290 && square < f64::INFINITY {
            *output.at(at) = f64x2_extract_lane::<0>(f64x2_sqrt(f64x2_splat(square)));
        } else {
            original([input.at(at).cast(), output.at(at).cast()].as_ptr(), &1, steps, data);
        }
    }
});
