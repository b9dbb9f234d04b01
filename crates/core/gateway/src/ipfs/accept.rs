//! Parses the `Accept` header (RFC 9110, section 12.5.1) into the format of the response.

/// A format of a response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Format {
    /// A file, or the listing of a directory.
    Plain,
    Raw,
    Car,
    /// A DAG-CBOR block, and nothing else.
    DagCbor,
    /// A DAG-CBOR block or a file of CBOR, and nothing else.
    Cbor,
    /// A file of JSON, and nothing else.
    Json,
}

impl Format {
    /// The value of the query parameter `format`; empty for the default.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Raw => "raw",
            Self::Car => "car",
            Self::DagCbor => "dag-cbor",
            Self::Cbor => "cbor",
            Self::Json => "json",
        }
    }

    /// The only media type that a response in this format can have, if there is one.
    pub(super) fn media_type(self) -> Option<&'static str> {
        match self {
            Self::DagCbor => Some(DAG_CBOR),
            Self::Cbor => Some(CBOR),
            Self::Json => Some("application/json"),
            Self::Plain | Self::Raw | Self::Car => None,
        }
    }
}

/// The result of parsing an `Accept` header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Accepted {
    /// `None` if the gateway supports none of the accepted formats.
    pub(super) format: Option<Format>,
    /// The `dups` parameter of an accepted CAR stream: whether a block is sent again at every link
    /// to it.
    pub(super) repeats: Option<bool>,
}

/// Media types that the gateway does not produce, so that they do not count as [`Format::Plain`].
const NOT_GIVEN: [&str; 5] = [
    "application/vnd.ipld.dag-json",
    "application/vnd.ipfs.ipns-record",
    "application/x-tar",
    "application/vnd.ipld.dag-pb",
    "application/vnd.ipld.dag-jose",
];

pub(super) const RAW: &str = "application/vnd.ipld.raw";
pub(super) const CAR: &str = "application/vnd.ipld.car";
pub(super) const DAG_CBOR: &str = "application/vnd.ipld.dag-cbor";
pub(super) const CBOR: &str = "application/cbor";

/// Parses an `Accept` header. The supported format with the highest weight wins; among equals, the
/// first. A form of CBOR is the result only if nothing else is accepted, because all other content
/// lacks that format.
pub(super) fn parse_accept(header: &str) -> Accepted {
    let mut best: Option<(f32, Format)> = None;
    let (mut repeats, mut any, mut cbor) = (None, false, None);
    for range in header.split(',') {
        let mut parts = range.split(';').map(|part| part.trim().to_ascii_lowercase());
        let media_type = parts.next().unwrap_or_default();
        if media_type.is_empty() {
            continue;
        }
        any = true;
        let parameters: Vec<_> = parts
            .filter_map(|part| {
                let (name, value) = part.split_once('=')?;
                Some((name.trim().to_string(), value.trim().trim_matches('"').to_string()))
            })
            .collect();
        let value = |wanted: &str| {
            parameters.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_str())
        };
        let weight = value("q").and_then(|q| q.parse().ok()).unwrap_or(1.0);
        let format = match media_type.as_str() {
            RAW => Format::Raw,
            CAR if supports_car(value("version"), value("order"), value("dups")) => {
                repeats = repeats.or(value("dups").map(|dups| dups == "y"));
                Format::Car
            }
            CAR => continue,
            DAG_CBOR | CBOR => {
                let format = if media_type == CBOR { Format::Cbor } else { Format::DagCbor };
                cbor = cbor.or((weight > 0.0).then_some(format));
                continue;
            }
            media_type if NOT_GIVEN.contains(&media_type) => continue,
            _ => Format::Plain,
        };
        if weight > 0.0 && best.is_none_or(|(most, _)| weight > most) {
            best = Some((weight, format));
        }
    }
    let best = best.map(|(_, format)| format).or(cbor);
    let format = if any { best } else { Some(Format::Plain) };
    Accepted { format, repeats }
}

/// Whether the gateway can produce a CAR stream with these parameters.
pub(super) fn supports_car(version: Option<&str>, order: Option<&str>, dups: Option<&str>) -> bool {
    matches!(version, None | Some("1"))
        && matches!(order, None | Some("dfs" | "unk" | ""))
        && matches!(dups, None | Some("y" | "n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format(header: &str) -> Option<Format> {
        parse_accept(header).format
    }

    #[test]
    fn the_supported_format_with_the_highest_weight_wins() {
        assert_eq!(format(""), Some(Format::Plain));
        assert_eq!(format("*/*"), Some(Format::Plain));
        assert_eq!(format("text/html,application/xml;q=0.9,*/*;q=0.8"), Some(Format::Plain));
        assert_eq!(format("application/vnd.ipld.raw"), Some(Format::Raw));
        assert_eq!(format("Application/VND.ipld.RAW"), Some(Format::Raw));
        assert_eq!(format("application/vnd.ipld.car;version=1"), Some(Format::Car));
        assert_eq!(
            format("application/vnd.ipld.car;q=0.5, application/vnd.ipld.raw"),
            Some(Format::Raw)
        );
        assert_eq!(
            format("application/vnd.ipld.car;order=foo, application/vnd.ipld.raw;q=0.1"),
            Some(Format::Raw)
        );
        assert_eq!(format("application/vnd.ipld.raw;q=0, */*;q=0.1"), Some(Format::Plain));
        assert_eq!(format("application/vnd.ipld.dag-json, */*"), Some(Format::Plain));
        assert_eq!(format("application/vnd.ipld.dag-cbor, */*;q=0.1"), Some(Format::Plain));
        assert_eq!(format("application/vnd.ipld.dag-cbor"), Some(Format::DagCbor));
        assert_eq!(format("application/cbor"), Some(Format::Cbor));
    }

    #[test]
    fn unsupported_formats_are_not_accepted() {
        for header in [
            "application/vnd.ipld.dag-json",
            "application/x-tar",
            "application/vnd.ipfs.ipns-record",
            "application/vnd.ipld.car;version=2",
            "application/vnd.ipld.car;order=xyz",
            "application/vnd.ipld.raw;q=0",
        ] {
            assert_eq!(format(header), None, "{header}");
        }
    }

    #[test]
    fn a_car_stream_may_be_requested_with_duplicate_blocks() {
        let repeats = |header| parse_accept(header).repeats;
        assert_eq!(repeats("application/vnd.ipld.car"), None);
        assert_eq!(repeats("application/vnd.ipld.car; order=dfs; dups=y"), Some(true));
        assert_eq!(repeats("application/vnd.ipld.car; dups=\"n\""), Some(false));
        assert_eq!(repeats("*/*"), None);
    }
}
