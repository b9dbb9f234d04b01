//! Converts floats to and from their shortest text, without big integers. The results are unchanged.

use core::{slice, str};

/// The mode for `repr`, in CPython and in numpy.
const SHORTEST: i32 = 0;

/// The digits that CPython reads until it calls `_Py_dg_freedtoa`.
static mut DIGITS: [u8; 24] = [0; 24];

/// Writes the shortest digits that identify a positive number, and a zero byte. Returns their count,
/// and the position of the decimal point among them.
fn shortest(number: impl ryu::Float, digits: &mut [u8; 24]) -> (usize, i32) {
    let mut buffer = ryu::Buffer::new();
    let mut bytes = buffer.format_finite(number).bytes();
    let mut count = 0;
    let mut point = 0;
    let mut is_fraction = false;
    for byte in bytes.by_ref().take_while(|&byte| byte != b'e') {
        match byte {
            b'.' => is_fraction = true,
            b'0' if count == 0 => point -= i32::from(is_fraction),
            digit => {
                digits[count] = digit;
                count += 1;
                point += i32::from(!is_fraction);
            }
        }
    }
    let (sign, exponent) = bytes.fold((1, 0), |(sign, exponent), byte| match byte {
        b'-' => (-1, exponent),
        digit => (sign, 10 * exponent + i32::from(digit - b'0')),
    });
    while digits[count - 1] == b'0' {
        count -= 1;
    }
    digits[count] = 0;
    (count, point + sign * exponent)
}

replace!("_Py_dg_dtoa", original, |number: f64,
                                   mode: i32,
                                   precision: i32,
                                   point: *mut i32,
                                   is_negative: *mut i32,
                                   end: *mut *mut u8|
 -> *mut u8 {
    if mode != SHORTEST || !number.is_normal() || end.is_null() {
        return original(number, mode, precision, point, is_negative, end);
    }
    let digits = &raw mut DIGITS;
    let count;
    (count, *point) = shortest(number.abs(), &mut *digits);
    *is_negative = (number < 0.0).into();
    *end = digits.cast::<u8>().add(count);
    digits.cast()
});

replace!("_Py_dg_freedtoa", original, |digits: *mut u8| {
    if digits != (&raw mut DIGITS).cast() {
        original(digits);
    }
});

// numpy's conversion gets the parts of a float. Its mantissa is a length and then words of 32 bits.
replace!("Dragon4", original, |mantissa: *const u32,
                               exponent: i32,
                               highest_bit: u32,
                               is_power_of_two: u32,
                               mode: i32,
                               cutoff_mode: u32,
                               max_digits: i32,
                               min_digits: i32,
                               output: *mut u8,
                               output_bytes: usize,
                               first_exponent: *mut i32|
 -> usize {
    let mut digits = [0; 24];
    let is_shortest = mode == SHORTEST && max_digits < 0 && min_digits < 0;
    let (count, point) = match (is_shortest && output_bytes >= digits.len(), highest_bit, exponent)
    {
        // Each first bit of a mantissa adds 1 to the stored exponent.
        (true, 52, -1074..=971) => {
            let bits = mantissa.add(1).cast::<u64>().read_unaligned();
            shortest(f64::from_bits((((exponent + 1074) as u64) << 52) + bits), &mut digits)
        }
        (true, 23, -149..=104) => shortest(
            f32::from_bits((((exponent + 149) as u32) << 23) + *mantissa.add(1)),
            &mut digits,
        ),
        _ => {
            return original(
                mantissa,
                exponent,
                highest_bit,
                is_power_of_two,
                mode,
                cutoff_mode,
                max_digits,
                min_digits,
                output,
                output_bytes,
                first_exponent,
            );
        }
    };
    output.cast::<[u8; 24]>().write(digits);
    *first_exponent = point - 1;
    count
});

// The published function handles any text that is not a plain number, and sets `errno` for a number
// that is out of range.
replace!("_Py_dg_strtod", original, |text: *const u8, end: *mut *const u8| -> f64 {
    let mut length = 0;
    while matches!(*text.add(length), b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-') {
        length += 1;
    }
    match str::from_utf8_unchecked(slice::from_raw_parts(text, length)).parse::<f64>() {
        Ok(number) if number.is_normal() && !end.is_null() => {
            *end = text.add(length);
            number
        }
        _ => original(text, end),
    }
});
