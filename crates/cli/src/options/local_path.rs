//! Parses paths that must be on this machine, although other options take addresses of buckets.

use clap::builder::{PathBufValueParser, TypedValueParser};
use client::buckets::SCHEME;
use std::path::PathBuf;

pub(crate) fn parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path: PathBuf| -> Result<PathBuf, String> {
        check(&path.to_string_lossy())?;
        Ok(path)
    })
}

/// Refuses `s3://…`, which the system would take for a directory named `s3:`.
pub(crate) fn check(path: &str) -> Result<(), String> {
    if path.starts_with(SCHEME) {
        return Err("give a local path, and copy to or from the bucket with an S3 client".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_address_of_a_bucket_is_refused() {
        let command = clap::Command::new("polity");
        let parse = |text: &str| parser().parse_ref(&command, None, std::ffi::OsStr::new(text));
        assert!(parse("s3://lab/out").unwrap_err().to_string().contains("give a local path"));
        for path in ["out", "-", "s3", "./s3://lab"] {
            assert_eq!(parse(path).unwrap(), PathBuf::from(path));
        }
    }
}
