//! Names the option that raises a limit which a task has hit, or that is too large.

use client::{failure::Failure, text};
use protocol::{
    End, Limits,
    limits::{TASK_MEMORY_BYTES, TASK_OUTPUT_BYTES, TASK_WALL_MS},
};
use std::time::Duration;

/// The minimum wall time that is worth trying next.
const NEXT_WALL_MS: u64 = 1_800_000;

/// What to do before raising the limit of fuel or time.
pub(crate) const FIRST_SEE_WHETHER_IT_ENDS: &str =
    "first check that the program ends at all, for example with a smaller input";

/// Refuses limits that no order can have, and names the option.
pub(crate) fn check(limits: &Limits) -> Result<(), Failure> {
    let wall = |ms| text::duration_arg(Duration::from_millis(ms));
    let Limits { memory_bytes, output_bytes, wall_ms, .. } = *limits;
    let over = if memory_bytes > TASK_MEMORY_BYTES {
        ("--memory", text::size_arg(memory_bytes), text::size_arg(TASK_MEMORY_BYTES))
    } else if output_bytes > TASK_OUTPUT_BYTES {
        ("--output-limit", text::size_arg(output_bytes), text::size_arg(TASK_OUTPUT_BYTES))
    } else if wall_ms > TASK_WALL_MS {
        ("--wall", wall(wall_ms), wall(TASK_WALL_MS))
    } else {
        return Ok(());
    };
    let (option, given, most) = over;
    Err(Failure::usage(format!("{option} {given} is too much for one task"))
        .next(format!("the maximum is: {option} {most}")))
}

/// The option with a higher limit, such as `--fuel 5T`, for a task that ended at one. `None` for
/// other ends, and for limits that cannot be higher.
pub(crate) fn raised(end: End, limits: &Limits) -> Option<String> {
    let Limits { fuel, memory_bytes, output_bytes, .. } = *limits;
    match end {
        End::OutOfFuel => Some(format!("--fuel {}", text::count_arg(fuel.checked_mul(5)?))),
        End::OutOfMemory => higher(memory_bytes, 4, TASK_MEMORY_BYTES)
            // No interpreter runs with much less than the default.
            .map(|bytes| bytes.max(Limits::default().memory_bytes))
            .map(|bytes| format!("--memory {}", text::size_arg(bytes))),
        End::OutputLimit => higher(output_bytes, 4, TASK_OUTPUT_BYTES)
            .map(|bytes| format!("--output-limit {}", text::size_arg(bytes))),
        End::Exit(_) | End::Trap(_) => None,
    }
}

/// The option with a longer wall time: `--wall 30m`. `None` if it cannot be longer.
pub(crate) fn raised_wall(limits: &Limits) -> Option<String> {
    let ms = higher(limits.wall_ms, 3, TASK_WALL_MS)?.max(NEXT_WALL_MS);
    Some(format!("--wall {}", text::duration_arg(Duration::from_millis(ms))))
}

fn higher(limit: u64, times: u64, most: u64) -> Option<u64> {
    (limit < most).then(|| limit.saturating_mul(times).min(most))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_that_is_too_large_is_named() {
        let most = Limits {
            memory_bytes: TASK_MEMORY_BYTES,
            output_bytes: TASK_OUTPUT_BYTES,
            wall_ms: TASK_WALL_MS,
            ..Limits::default()
        };
        assert_eq!(check(&most), Ok(()));
        for (limits, expected) in [
            (Limits { memory_bytes: 8 << 30, ..most }, "the maximum is: --memory 4G"),
            (Limits { output_bytes: 2 << 30, ..most }, "the maximum is: --output-limit 1G"),
            (Limits { wall_ms: 2 * TASK_WALL_MS, ..most }, "the maximum is: --wall 1d"),
        ] {
            assert_eq!(check(&limits).unwrap_err().next.as_deref(), Some(expected));
        }
    }

    #[test]
    fn the_option_has_a_higher_value_unless_there_is_none() {
        let limits = Limits::default();
        let options = [End::OutOfFuel, End::OutOfMemory, End::OutputLimit, End::Exit(1)]
            .map(|end| raised(end, &limits));
        let expected = [Some("--fuel 5T"), Some("--memory 2G"), Some("--output-limit 256M"), None];
        assert_eq!(options.each_ref().map(Option::as_deref), expected);
        assert_eq!(raised_wall(&limits).as_deref(), Some("--wall 30m"));
        let most = Limits {
            fuel: u64::MAX,
            memory_bytes: TASK_MEMORY_BYTES,
            output_bytes: TASK_OUTPUT_BYTES,
            wall_ms: TASK_WALL_MS,
        };
        for end in [End::OutOfFuel, End::OutOfMemory, End::OutputLimit] {
            assert_eq!(raised(end, &most), None);
        }
        assert_eq!(raised_wall(&most), None);
        let long = Limits { wall_ms: 12 * 3_600_000, ..limits };
        assert_eq!(raised_wall(&long).as_deref(), Some("--wall 1d"));
    }
}
