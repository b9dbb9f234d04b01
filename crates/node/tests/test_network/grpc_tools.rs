//! Finds the gRPC clients that `cargo xtask` has installed.

use std::path::{Path, PathBuf};

pub(crate) fn grpcurl() -> PathBuf {
    installed("grpcurl/bin/grpcurl")
}

/// A Python with grpcio and grpcio-tools.
pub(crate) fn python() -> PathBuf {
    installed("grpc-python/bin/python")
}

pub(crate) fn proto() -> PathBuf {
    super::crate_dir().join("../core/grpc-endpoint/proto/polity.proto")
}

fn installed(path: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name(path);
    assert!(path.exists(), "{} is not there; run: cargo xtask test grpc", path.display());
    path
}
