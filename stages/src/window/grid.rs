//! Where tumbling and sliding windows begin and end.
//!
//! Months and local days differ in length. So the grid turns each time into a position, on a scale on
//! which all windows are equally long: milliseconds, local milliseconds, or months.

use crate::{
    Reason,
    clock::END,
    options::Options,
    time::{self, DAY_MS, HOUR_MS},
    zone::Zone,
};
use std::rc::Rc;

/// The sliding windows that one line may be in.
const OVERLAP: i64 = 100_000;
const MAX_MONTHS: i64 = 1_200;

/// Windows begin at the position `offset` plus each multiple of `slide`.
pub(super) struct Grid {
    pub(super) size: i64,
    pub(super) slide: i64,
    offset: i64,
    /// The zone whose clocks the positions follow.
    zone: Option<Rc<Zone>>,
    /// If positions are months: how long after midnight of its first day a month begins.
    month_offset_ms: Option<i64>,
}

#[derive(Clone, Copy)]
enum Length {
    Ms(i64),
    Months(i64),
}

impl Length {
    fn of(options: &Options, name: &str) -> Result<Option<Self>, Reason> {
        let expected = format!("{}, or months or years, such as 3mo or 1y", time::DURATION);
        options.one(name, &expected, Self::parse)
    }

    fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
        let count = |unit| text.strip_suffix(unit)?.trim().parse::<u16>().ok().map(i64::from);
        match count("mo").or_else(|| Some(count("y")? * 12)) {
            Some(months) => (months <= MAX_MONTHS).then_some(Self::Months(sign * months)),
            None => Some(Self::Ms(sign * time::parse_duration_ms(text)?)),
        }
    }
}

impl Grid {
    pub(super) fn new(options: &mut Options, zone: Option<Rc<Zone>>) -> Result<Self, Reason> {
        use Length::{Months, Ms};
        let size = Length::of(options, "size")?.ok_or_else(|| {
            options.missing("size", "the length of a window, such as 1m; or gap for sessions")
        })?;
        let slide = Length::of(options, "slide")?.unwrap_or(size);
        let offset = Length::of(options, "offset")?.unwrap_or(Ms(0));
        for (name, length) in [("size", size), ("slide", slide), ("offset", offset)] {
            match length {
                Ms(..=0) | Months(..=0) if name != "offset" => {
                    return Err(format!("the option {name} must be longer than 0"));
                }
                Ms(ms) => options.pin_duration(name, ms),
                Months(months) => options.pin(name, format_args!("{months}mo")),
            }
        }
        let (size, slide, offset, month_offset_ms) = match (size, slide, offset) {
            (Ms(size), Ms(slide), Ms(offset)) => (size, slide, offset, None),
            (Months(size), Months(slide), Months(offset)) => (size, slide, offset, Some(0)),
            (Months(size), Months(slide), Ms(ms)) => (size, slide, 0, Some(ms)),
            _ => return Err("with months or years, both size and slide must be in those".into()),
        };
        if slide > size || size / slide > OVERLAP {
            return Err(format!("the option slide must be between size and 1/{OVERLAP} of it"));
        }
        let mut grid = Self { size, slide, offset, zone, month_offset_ms };
        // Short windows follow elapsed time, so that a repeated hour has its own.
        if let Some(zone) = grid.zone.take_if(|_| month_offset_ms.is_none() && slide <= HOUR_MS) {
            grid.offset -= zone.current_offset_ms();
        }
        Ok(grid)
    }

    pub(super) fn approximate_size_ms(&self) -> i64 {
        if self.month_offset_ms.is_some() { self.size * 31 * DAY_MS } else { self.size }
    }

    /// A later time never has an earlier position.
    #[inline]
    pub(super) fn position(&self, time: i64) -> i64 {
        // The watermarks before and after all times have no date.
        if (self.zone.is_none() && self.month_offset_ms.is_none()) || time.abs() > END / 2 {
            return time;
        }
        let local = self.zone.as_ref().map_or(time, |zone| zone.latest_local(time));
        self.month_offset_ms.map_or(local, |offset_ms| time::month_of(local - offset_ms))
    }

    /// The first time that has this position or a later one.
    pub(super) fn time(&self, position: i64) -> i64 {
        let local = self.month_offset_ms.map_or(position, |ms| time::month_start(position) + ms);
        self.zone.as_ref().map_or(local, |zone| zone.first_time(local))
    }

    fn last_start_until(&self, position: i64) -> i64 {
        position - (position - self.offset).rem_euclid(self.slide)
    }

    pub(super) fn first_end_after(&self, position: i64) -> i64 {
        self.last_start_until(position - self.size) + self.slide + self.size
    }

    /// The end of the last window that has this position.
    pub(super) fn last_end(&self, position: i64) -> i64 {
        self.last_start_until(position) + self.size
    }

    pub(super) fn pane_start(&self, position: i64) -> i64 {
        self.last_start_until(position).max(self.first_end_after(position) - self.slide)
    }
}
