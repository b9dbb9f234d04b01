//! Compressed files and tar files give the model of the plain files, or a clear refusal.

use crate::{assert_refused, files, import};
use serde_json::json;
use std::{error::Error, fs, io::Write, path::Path};

type Outcome<T> = Result<T, Box<dyn Error>>;

const SKIPPABLE_FRAME: &[u8] = b"\x50\x2a\x4d\x18\x04\0\0\0size";

/// Makes several frames, as parallel compressors do.
fn compress(codec: &str, bytes: &[u8]) -> Outcome<Vec<u8>> {
    let mut packed = Vec::new();
    for part in bytes.chunks(bytes.len().div_ceil(2)) {
        if codec != "gz" {
            packed.extend_from_slice(SKIPPABLE_FRAME);
        }
        match codec {
            "gz" => {
                let mut encoder = flate2::write::GzEncoder::new(&mut packed, Default::default());
                encoder.write_all(part)?;
                encoder.finish()?;
            }
            "lz4" => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(&mut packed);
                encoder.write_all(part)?;
                encoder.finish()?;
            }
            _ => packed.extend(zstd::encode_all(part, 1)?),
        }
    }
    Ok(packed)
}

fn tar_of(folder: &Path, prefix: &str) -> Outcome<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    archive.follow_symlinks(false);
    archive.append_path_with_name(folder.join("config.json"), ".git/config")?;
    archive.append_dir_all(prefix, folder)?;
    Ok(archive.into_inner()?)
}

#[test]
fn gzip_lz4_and_zstd_give_the_model_of_the_plain_files() -> Outcome<()> {
    let folder = files::folder(json!({}));
    let downloads = tempfile::tempdir()?;
    let gguf = downloads.path().join("tiny.gguf");
    fs::write(&gguf, files::gguf())?;
    for (name, bytes, plain) in [
        ("tiny.gguf", files::gguf(), gguf.as_path()),
        ("flat.tar", tar_of(folder.path(), ".")?, folder.path()),
        ("nested.tar", tar_of(folder.path(), "models/tiny")?, folder.path()),
    ] {
        let expected = import(plain, None)?;
        for codec in ["gz", "lz4", "zst"] {
            let path = downloads.path().join(format!("{name}.{codec}"));
            let packed = compress(codec, &bytes)?;
            fs::write(&path, &packed)?;
            let imported = import(&path, None)?;
            assert!(imported.model == expected.model && imported.shard == expected.shard);
            // The last 4 bytes of lz4 are its end mark.
            for missing in [4, 20] {
                fs::write(&path, &packed[..packed.len() - missing])?;
                assert_refused(&path, None, "is damaged");
            }
        }
    }
    Ok(())
}

#[test]
fn padding_a_long_window_and_a_hidden_parent_folder_change_nothing() -> Outcome<()> {
    let folder = files::folder(json!({}));
    let expected = import(folder.path(), None)?;
    let archive = tar_of(folder.path(), "home/.cache/tiny")?;
    let padded = |codec| compress(codec, &archive).map(|it| [it, vec![0; 10_000]].concat());
    let mut long = zstd::Encoder::new(Vec::new(), 1)?;
    long.window_log(28)?;
    long.write_all(&archive)?;
    for (name, bytes) in [
        ("padded.tgz", padded("gz")?),
        ("padded.tar.lz4", padded("lz4")?),
        ("padded.tzst", padded("zst")?),
        ("long.tzst", long.finish()?),
    ] {
        files::write(folder.path(), name, bytes);
        assert!(import(&folder.path().join(name), None)?.shard == expected.shard, "{name}");
    }
    Ok(())
}

#[test]
fn links_outside_files_bombs_and_graphs_without_their_configuration_are_refused() -> Outcome<()> {
    let folder = files::folder(json!({}));
    std::os::unix::fs::symlink("config.json", folder.path().join("README.md"))?;
    let mut outside = tar::Header::new_old();
    outside.as_old_mut().name[..4].copy_from_slice(b"../a");
    outside.set_size(0);
    outside.set_cksum();
    for (name, bytes, cause) in [
        ("link.tar", tar_of(folder.path(), ".")?, "a link or an outside file"),
        ("outside.tar", outside.as_bytes().to_vec(), "a link or an outside file"),
        ("sparse.tar", tar_of(folder.path(), "GNUSparseFile.0")?, "a sparse file"),
        ("model.zip", b"PK\x03\x04".to_vec(), "unpack it yourself"),
        ("empty.tar", Vec::new(), "has no files"),
        ("bomb.gguf.zst", compress("zst", &vec![0; 1 << 20])?.repeat(65), "more than 64 MiB"),
        ("model.onnx.gz", compress("gz", b"graph")?, "configuration files"),
    ] {
        files::write(folder.path(), name, bytes);
        assert_refused(&folder.path().join(name), None, cause);
    }
    Ok(())
}
