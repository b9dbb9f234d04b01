//! Parses the sizes of waves, and the failures at which a command pauses.

use protocol::fleet::DeviceCount;
use std::str::FromStr;

/// Some of the devices, as users write it: `5` or `2.5%`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share(pub DeviceCount);

impl Share {
    /// The number of devices out of `all`, rounded up.
    pub fn of(self, all: usize) -> u32 {
        match self.0 {
            DeviceCount::Devices(count) => count,
            DeviceCount::PerMille(share) => {
                u32::try_from((all * usize::from(share)).div_ceil(1_000)).unwrap_or(u32::MAX)
            }
        }
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = match text.trim().strip_suffix('%') {
            Some(percent) => per_mille(percent.trim_end()).map(DeviceCount::PerMille),
            None => text.trim().parse().ok().filter(|count| *count > 0).map(DeviceCount::Devices),
        };
        parsed.map(Self).ok_or_else(|| {
            "write a number of devices from 1 on, or a share from 0.1% to 100%".to_string()
        })
    }
}

fn per_mille(percent: &str) -> Option<u16> {
    let (whole, tenths) = percent.split_once('.').unwrap_or((percent, "0"));
    let share = format!("{whole}{tenths}").parse().ok().filter(|_| tenths.len() == 1)?;
    (1..=1_000).contains(&share).then_some(share)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_rounded_up() {
        let of = |text: &str, all| text.parse::<Share>().unwrap().of(all);
        assert_eq!([of("10%", 7), of("2.5%", 1_000), of("100%", 3), of("5", 3)], [1, 25, 3, 5]);
    }

    #[test]
    fn nothing_and_more_than_all_are_refused() {
        for text in ["0", "0%", "101%", "0.05%", "-1", "%", "ten", "1.5"] {
            assert!(text.parse::<Share>().is_err(), "{text}");
        }
    }
}
