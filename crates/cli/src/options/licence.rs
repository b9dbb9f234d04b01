//! The options that make a grant a licence, and their text in lists.

use client::text;
use protocol::fleet::GrantLimits;

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct LicenceOptions {
    /// Allow this many HTTP requests
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..1 << 53))]
    calls: Option<u64>,
    /// Allow this much in the bodies of all requests and answers, such as 10G
    #[arg(long, value_name = "SIZE", value_parser = text::parse_size)]
    bytes: Option<u64>,
    /// Allow only this path and those below it; repeat the option for more
    #[arg(long, value_name = "PATH")]
    path: Vec<String>,
    /// Allow only this slot of the service
    #[arg(long, value_name = "SLOT")]
    slot: Option<String>,
    /// Check only signature and time. Nobody can revoke such a licence, and it works on a node that
    /// is cut off from all others
    #[arg(long)]
    offline: bool,
}

impl LicenceOptions {
    pub(crate) fn limits(self) -> GrantLimits {
        let Self { calls, bytes, path, slot, offline } = self;
        let paths = path.into_iter().collect();
        GrantLimits { calls, bytes, paths, slot, offline, ..GrantLimits::default() }
    }
}

/// Such as `calls=1000 (12 left)` and `path=/v1`.
pub(crate) fn words(
    limits: &GrantLimits,
    [calls_left, bytes_left]: [Option<u64>; 2],
) -> Vec<String> {
    let counted = |name, limit: Option<u64>, left: Option<u64>, format: fn(u64) -> String| {
        let place = if limits.offline { " here" } else { "" };
        let left = left.map(|left| format!(" ({} left{place})", format(left)));
        Some(format!("{name}={}{}", format(limit?), left.unwrap_or_default()))
    };
    let single = [
        limits.budget.map(|budget| format!("budget={budget}")),
        counted("calls", limits.calls, calls_left, |count| count.to_string()),
        counted("bytes", limits.bytes, bytes_left, text::format_size),
        limits.slot.as_ref().map(|slot| format!("slot={slot}")),
        limits.offline.then(|| "offline".into()),
    ];
    single.into_iter().flatten().chain(limits.paths.iter().map(|it| format!("path={it}"))).collect()
}
