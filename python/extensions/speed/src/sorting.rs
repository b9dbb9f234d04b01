//! numpy's sorts and partitions of numbers. They become sorts of integers, which need no unpredictable branches.

use crate::allocator::with_scratch;
use core::slice;

/// Below this, numpy's insertion sort is faster.
const MIN_COUNT: usize = 32;
/// Sorting indices takes 8 bytes more for each. A task that exceeds its memory limit ends, so above
/// 32 MiB numpy sorts in place.
const MAX_INDICES: usize = 4 << 20;

trait Number: Copy {
    /// Equal numbers have equal keys, and NaN has the largest.
    fn key(self) -> u64;
    /// Sorts the values, or partitions them around the one with this rank.
    fn arrange(values: &mut [Self], rank: Option<usize>);
}

macro_rules! integer {
    ($type:ty) => {
        impl Number for $type {
            fn key(self) -> u64 {
                i64::from(self).cast_unsigned() ^ 1 << 63
            }

            fn arrange(values: &mut [Self], rank: Option<usize>) {
                match rank {
                    None => values.sort_unstable(),
                    Some(rank) => drop(values.select_nth_unstable(rank)),
                }
            }
        }
    };
}

macro_rules! float {
    ($type:ty, $integer:ty) => {
        impl Number for $type {
            fn key(self) -> u64 {
                let magnitude = self.abs().to_bits().cast_signed();
                let signed = if self < 0.0 { -magnitude } else { magnitude };
                if self.is_nan() { u64::MAX } else { signed.key() }
            }

            fn arrange(values: &mut [Self], rank: Option<usize>) {
                // Gives integers in the order of the floats, and is its own inverse.
                let ordered =
                    |bits: $integer| bits ^ (bits >> (<$integer>::BITS - 1) & <$integer>::MAX);
                let (start, count) = (values.as_mut_ptr().cast::<$integer>(), values.len());
                // SAFETY: both types have the same size and alignment, and allow all bits.
                let integers = unsafe { slice::from_raw_parts_mut(start, count) };
                for bits in &mut *integers {
                    // Without its sign, a NaN comes last.
                    let is_nan =
                        *bits & <$integer>::MAX > <$type>::INFINITY.to_bits().cast_signed();
                    *bits = if is_nan { *bits & <$integer>::MAX } else { ordered(*bits) };
                }
                Number::arrange(integers, rank);
                integers.iter_mut().for_each(|bits| *bits = ordered(*bits));
            }
        }
    };
}

integer!(i32);
integer!(i64);
float!(f32, i32);
float!(f64, i64);

/// Orders `indices` by their values, and keeps the order of equal ones.
///
/// Each number in `packed` has the leading bits of a key, and below them a position in `indices`.
fn sort_indices<T: Number>(values: *const T, indices: &mut [u32], packed: &mut [u64]) {
    // SAFETY: numpy passes indices into the values.
    let key = |index: u32| unsafe { *values.add(index as usize) }.key();
    let (mut lowest, mut highest) = (u64::MAX, 0);
    let mut all_bits = indices.len() as u32;
    for (place, &index) in packed.iter_mut().zip(&*indices) {
        *place = key(index);
        lowest = lowest.min(*place);
        highest = highest.max(*place);
        all_bits |= index;
    }
    // Enough for a position, and for the index that takes its place after the sort.
    let position_bits = all_bits.ilog2() + 1;
    let dropped_bits = position_bits.saturating_sub((highest - lowest).leading_zeros());
    for (position, place) in (0..).zip(&mut *packed) {
        *place = (*place - lowest) >> dropped_bits << position_bits | position;
    }
    packed.sort_unstable();
    let positions = (1 << position_bits) - 1;
    for place in &mut *packed {
        *place = *place & !positions | u64::from(indices[(*place & positions) as usize]);
    }
    for (index, place) in indices.iter_mut().zip(&*packed) {
        *index = (place & positions) as u32;
    }
    if dropped_bits == 0 {
        return;
    }
    // Keys with equal leading bits differ in at most 32 bits, so the recursion drops none.
    let mut first = 0;
    for run in packed.chunk_by_mut(|one, other| one >> position_bits == other >> position_bits) {
        if run.len() > 1 {
            sort_indices(values, &mut indices[first..][..run.len()], run);
        }
        first += run.len();
    }
}

/// The name of an instance of one of numpy's templates.
macro_rules! instance {
    ($template:literal, ($kind:literal, $type:literal, $number:literal), $($parameters:literal),*) => {
        concat!(
            "int ", $template, "<npy::", $kind, "_type<", $type, ", (NPY_TYPES)", $number, ">, ",
            $type, ", false>(", $($parameters,)* "long)"
        )
    };
}

/// Returns false if the caller must fall back to numpy's sort.
unsafe fn argsort<T: Number>(values: *const T, indices: *mut u32, count: usize) -> bool {
    let sort = |packed: &mut [u64]| {
        sort_indices(values, slice::from_raw_parts_mut(indices, count), packed);
    };
    (MIN_COUNT..=MAX_INDICES).contains(&count) && with_scratch(count, sort).is_some()
}

// The compiler has removed the results of the quicksorts, which were always 0.
macro_rules! replace_sorts {
    ($type:ty, $kind:literal, $name:literal, $number:literal) => {
        replace!(
            instance!("quicksort_", ($kind, $name, $number), $name, "*, "),
            original,
            |values: *mut $type, count: usize| {
                if count < MIN_COUNT {
                    return original(values, count);
                }
                Number::arrange(slice::from_raw_parts_mut(values, count), None);
            }
        );
        replace!(
            instance!("aquicksort_", ($kind, $name, $number), $name, "*, long*, "),
            original,
            |values: *const $type, indices: *mut u32, count: usize| {
                if !argsort(values, indices, count) {
                    original(values, indices, count);
                }
            }
        );
        replace!(
            instance!("atimsort_", ($kind, $name, $number), "void*, long*, "),
            original,
            |values: *const $type, indices: *mut u32, count: usize| -> i32 {
                if argsort(values, indices, count) { 0 } else { original(values, indices, count) }
            }
        );
        // numpy asks for several ranks in ascending order, and reuses earlier ones as pivots.
        // The published function handles the later ranks, because it can use those pivots.
        replace!(
            concat!(
                "int introselect_<npy::",
                $kind,
                "_type<",
                $name,
                ", (NPY_TYPES)",
                $number,
                ">, false, ",
                $name,
                ">(",
                $name,
                "*, long*, long, long, long*, long*)"
            ),
            original,
            |values: *mut $type,
             indices: *mut u32,
             count: usize,
             rank: usize,
             pivots: *mut usize,
             pivot_count: *mut usize|
             -> i32 {
                if count < MIN_COUNT
                    || pivots.is_null()
                    || pivot_count.is_null()
                    || *pivot_count > 0
                {
                    return original(values, indices, count, rank, pivots, pivot_count);
                }
                Number::arrange(slice::from_raw_parts_mut(values, count), Some(rank));
                (*pivots, *pivot_count) = (rank, 1);
                0
            }
        );
    };
}

replace_sorts!(i32, "integral", "long", 7);
replace_sorts!(i64, "integral", "long long", 9);
replace_sorts!(f32, "floating_point", "float", 11);
replace_sorts!(f64, "floating_point", "double", 12);
