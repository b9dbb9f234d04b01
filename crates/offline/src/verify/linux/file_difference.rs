//! Finds where two versions of a result differ, with one line of each in memory.

use serde::Serialize;
use std::{
    hash::{DefaultHasher, Hasher},
    io::{self, BufRead, Read},
};

/// A longer line is read in parts.
const LINE_BYTES: u64 = 1 << 20;
/// An excerpt has this much on either side of the first difference.
const CONTEXT_BYTES: usize = 24;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct FileDifference {
    /// The first byte that differs, and its line. Both count from 1.
    pub(super) byte: u64,
    pub(super) line: u64,
    /// The signed text there, and this machine's. `None` unless both files are text.
    pub(super) excerpts: Option<[String; 2]>,
    /// `None` unless the files differ only in numbers.
    pub(super) largest: Option<NumberDifference>,
    pub(super) has_same_lines: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct NumberDifference {
    /// The difference over the larger magnitude, so from 0 to 2.
    pub(super) relative: f64,
    pub(super) line: u64,
}

/// `relative` is never NaN.
impl Eq for FileDifference {}

impl FileDifference {
    /// `None` if the signed content equals this machine's.
    pub(super) fn between(mut files: [impl BufRead; 2]) -> io::Result<Option<Self>> {
        let mut found = None::<Self>;
        let mut lines = [Vec::new(), Vec::new()];
        let mut sums = [0_u64; 2];
        let mut is_text = true;
        let mut is_numeric = true;
        let mut byte = 1;
        let mut line = 1;
        while is_text || found.is_none() {
            for ((file, line), sum) in files.iter_mut().zip(&mut lines).zip(&mut sums) {
                line.clear();
                file.take(LINE_BYTES).read_until(b'\n', line)?;
                let mut hasher = DefaultHasher::new();
                hasher.write(line);
                *sum = sum.wrapping_add(hasher.finish());
                is_text &= !line.contains(&0);
            }
            let [signed, here] = &lines;
            if signed != here {
                let difference = found.get_or_insert_with(|| Self::first_in(&lines, byte, line));
                let relative = largest_relative(signed, here);
                is_numeric &= relative.is_some();
                if relative > difference.largest.map(|largest| largest.relative) {
                    difference.largest =
                        relative.map(|relative| NumberDifference { relative, line });
                }
            } else if signed.is_empty() {
                break;
            }
            byte += signed.len() as u64;
            line += u64::from(signed.ends_with(b"\n"));
        }
        let has_same_lines = is_text && sums[0] == sums[1];
        Ok(found.map(|found| Self {
            excerpts: found.excerpts.filter(|_| is_text),
            largest: found.largest.filter(|_| is_text && is_numeric && !has_same_lines),
            has_same_lines,
            ..found
        }))
    }

    /// Both lines begin at `byte`.
    fn first_in(lines: &[Vec<u8>; 2], byte: u64, line: u64) -> Self {
        let at = lines[0].iter().zip(&lines[1]).take_while(|(one, other)| one == other).count();
        let excerpts = lines.each_ref().map(|line| {
            let start = at.saturating_sub(CONTEXT_BYTES);
            let end = line.len().min(at + CONTEXT_BYTES);
            let cut = |is_cut| if is_cut { "…" } else { "" };
            let text = String::from_utf8_lossy(&line[start..end]);
            format!("{}{}{}", cut(start > 0), text.trim_end_matches('\n'), cut(end < line.len()))
        });
        Self { byte: byte + at as u64, line, excerpts: Some(excerpts), ..Self::default() }
    }
}

/// `None` if two lines differ in anything but finite numbers and their separators.
fn largest_relative(signed: &[u8], here: &[u8]) -> Option<f64> {
    let [signed, here] = [signed, here].map(|line| {
        let cells = line.split(|byte| b",;\"[]{} \t\r\n".contains(byte));
        cells.filter(|cell| !cell.is_empty()).collect::<Vec<_>>()
    });
    if signed.len() != here.len() || signed == here {
        return None;
    }
    let number = |cell: &[u8]| {
        std::str::from_utf8(cell).ok()?.parse::<f64>().ok().filter(|number| number.is_finite())
    };
    let mut largest = 0.0_f64;
    for (one, other) in signed.into_iter().zip(here).filter(|(one, other)| one != other) {
        let [one, other] = [number(one)?, number(other)?];
        let scale = one.abs().max(other.abs()).max(f64::MIN_POSITIVE);
        largest = largest.max(((one - other).abs() / scale).min(2.0));
    }
    Some(largest)
}
