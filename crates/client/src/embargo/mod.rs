//! Commits to a file or directory that stays on this machine, and proves that it is still there.
//!
//! The secret of a commitment is a file beside it. Its holder keeps it until the data is released.

mod reader;

use crate::{exit::Exit, failure::Failure, machine, text, verify::ProofCheck, whole_file};
use identity::Digest;
use possession::Commitment;
use protocol::proofs::{DataCommitment, InvalidProof, PossessionProof, ProofFile};
use reader::DataReader;
use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

const SECRET_MAGIC: &[u8; 8] = b"POLITYS1";
/// The magic, the secret, and a digest of the secret and its commitment.
const SECRET_FILE_BYTES: u64 = 72;

/// Gets the number of bytes that were read so far, and of all bytes.
pub type OnRead<'a> = &'a dyn Fn(u64, u64);

/// Where the secret of the commitment at this path is.
pub fn secret_path(commitment: &Path) -> PathBuf {
    let mut path = commitment.as_os_str().to_owned();
    path.push(".secret");
    path.into()
}

/// Writes a commitment to `data` as the file `output`, and its secret beside it.
///
/// # Errors
/// If the data cannot be read, or a file exists already.
pub fn commit(data: &Path, output: &Path, on_read: OnRead<'_>) -> Result<DataCommitment, Failure> {
    let secret_file = secret_path(output);
    check_output(output, Some(data))?;
    check_output(&secret_file, Some(data))?;
    let (mut reader, secret) =
        (DataReader::open(data, on_read)?, Zeroizing::new(machine::entropy()?));
    let size_bytes = reader.size_bytes;
    let Commitment { points, .. } =
        possession::commit(&mut reader, size_bytes, &secret).map_err(failure)?;
    let commitment = DataCommitment { size_bytes, points };
    // The secret goes first, so that no commitment exists without it.
    whole_file::create_new(&secret_file, &encode_secret(&secret, &commitment), 0o600)
        .map_err(|error| Failure::file(&secret_file, &error))?;
    if let Err(failure) = write(output, &ProofFile::Commitment(commitment.clone()).encode()) {
        // A secret without a commitment protects nothing, and would block the next attempt.
        let _left = fs::remove_file(&secret_file);
        return Err(failure);
    }
    Ok(commitment)
}

/// Answers a challenge for the commitment in a file, and writes the proof as the file `output`.
///
/// # Errors
/// If the data differs from what was committed, or a file cannot be read or written.
pub fn prove(
    data: &Path,
    commitment_file: &Path,
    challenge: Digest,
    output: &Path,
    on_read: OnRead<'_>,
) -> Result<PossessionProof, Failure> {
    check_output(output, Some(data))?;
    let commitment = ProofCheck::read_commitment(commitment_file)?;
    let response = respond(data, commitment_file, &commitment, challenge, on_read)?;
    let response = response.map_err(|error| {
        Failure::new(Exit::Unverified, format!("{}: {error}", text::path(data)))
            .next("give the unchanged data; in a directory every name counts, also hidden ones")
    })?;
    let proof = PossessionProof { commitment: commitment.id(), challenge, response };
    write(output, &ProofFile::Possession(proof.clone()).encode())?;
    Ok(proof)
}

/// Checks released data against the commitment in a file.
///
/// # Errors
/// If a file cannot be read.
pub fn check_release(
    data: &Path,
    commitment_file: &Path,
    on_read: OnRead<'_>,
) -> Result<ProofCheck, Failure> {
    let commitment = ProofCheck::read_commitment(commitment_file)?;
    // Answering a random challenge of one's own is as reliable as committing again, and much
    // faster.
    let response = respond(data, commitment_file, &commitment, machine::nonce()?, on_read)?;
    Ok(ProofCheck::of_release(commitment_file, &commitment, data, response.map(drop)))
}

/// Checks before any long work that a new file can be written at `output`, and is not in `data`.
///
/// # Errors
/// Why it cannot.
pub fn check_output(output: &Path, data: Option<&Path>) -> Result<(), Failure> {
    let (name, dir) = (text::path(output), disk::parent_dir(output));
    if output.symlink_metadata().is_ok() {
        return Err(Failure::usage(format!("{name} exists already")).next("choose another name"));
    }
    let resolve = |path: &Path| path.canonicalize().map_err(|error| Failure::file(path, &error));
    let dir = resolve(dir)?;
    if data.map(resolve).transpose()?.is_some_and(|data| dir.starts_with(data)) {
        return Err(Failure::usage(format!(
            "{name} would change the data, because it is inside it"
        ))
        .next("write it to another directory"));
    }
    Ok(())
}

/// Writes a new file that all users can read.
///
/// # Errors
/// If it exists, or cannot be written.
pub fn write(output: &Path, bytes: &[u8]) -> Result<(), Failure> {
    whole_file::write_new(output, bytes).map_err(|error| Failure::file(output, &error))
}

fn respond(
    data: &Path,
    commitment_file: &Path,
    commitment: &DataCommitment,
    challenge: Digest,
    on_read: OnRead<'_>,
) -> Result<Result<Vec<u8>, InvalidProof>, Failure> {
    let secret = read_secret(&secret_path(commitment_file), commitment)?;
    let mut reader = DataReader::open(data, on_read)?;
    if reader.size_bytes != commitment.size_bytes {
        return Ok(Err(InvalidProof::WrongData));
    }
    let points =
        Commitment { size_bytes: commitment.size_bytes, points: commitment.points.clone() };
    let entropy = Zeroizing::new(machine::entropy()?);
    match possession::prove(&points, challenge.as_bytes(), &mut reader, &secret, &entropy) {
        Ok(response) => Ok(Ok(response)),
        Err(possession::Error::OtherData) => Ok(Err(InvalidProof::WrongData)),
        Err(error @ possession::Error::InvalidCommitment) => Ok(Err(InvalidProof::forged(error))),
        Err(error) => Err(failure(error)),
    }
}

fn failure(error: possession::Error) -> Failure {
    match error {
        possession::Error::Read(error) => error.downcast().unwrap_or_else(Failure::internal),
        error @ possession::Error::TooLarge(_) => {
            Failure::usage(error.to_string()).next("commit to its parts one by one")
        }
        error => Failure::internal(error),
    }
}

fn encode_secret(secret: &[u8; 32], commitment: &DataCommitment) -> Zeroizing<Vec<u8>> {
    let check = Digest::of("polity commitment secret", &[secret, commitment.id().as_bytes()]);
    Zeroizing::new([&SECRET_MAGIC[..], &secret[..], &check.0[..]].concat())
}

fn read_secret(path: &Path, commitment: &DataCommitment) -> Result<Zeroizing<[u8; 32]>, Failure> {
    let advice = "put the secret that 'polity proof commit' wrote with the commitment there; its \
                  holder publishes it with the data";
    let wrong = || {
        let message =
            format!("{} is damaged, or the secret of another commitment", text::path(path));
        Failure::new(Exit::Unverified, message).next(advice)
    };
    let bytes =
        whole_file::read_bounded(path, SECRET_FILE_BYTES).map_err(|error| match error.kind() {
            ErrorKind::FileTooLarge => wrong(),
            _ => Failure::file(path, &error).next(advice),
        });
    let bytes = Zeroizing::new(bytes?);
    let secret = bytes.strip_prefix(SECRET_MAGIC).and_then(|rest| rest.first_chunk::<32>());
    let secret = secret.filter(|secret| *encode_secret(secret, commitment) == *bytes);
    secret.map(|secret| Zeroizing::new(*secret)).ok_or_else(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verify::{Expectation, NetworkPins};
    use std::os::unix::fs::PermissionsExt;

    fn quiet(_: u64, _: u64) {}

    #[test]
    fn a_directory_is_proven_until_any_part_of_it_changes() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::create_dir_all(at("data/sub")).unwrap();
        fs::write(at("data/sub/a"), "yes").unwrap();
        let commitment = commit(&at("data"), &at("c"), &quiet).unwrap();
        assert_eq!(at("c.secret").metadata().unwrap().permissions().mode() & 0o777, 0o600);

        let challenge = Digest([1; 32]);
        fs::rename(at("data"), at("moved")).unwrap();
        prove(&at("moved"), &at("c"), challenge, &at("proof"), &quiet).unwrap();
        let expected = Expectation { challenge: Some(challenge), commitment: Some(commitment) };
        let check = ProofCheck::new(&at("proof"), &expected, &NetworkPins::default()).unwrap();
        assert_eq!(check.exit(), Exit::Success);

        let release = || check_release(&at("moved"), &at("c"), &quiet).unwrap().error().cloned();
        assert_eq!(release(), None);
        for content in ["yep", "yes\0", &"x".repeat(5_000)] {
            fs::write(at("moved/sub/a"), content).unwrap();
            assert_eq!(release(), Some(InvalidProof::WrongData));
        }
        fs::write(at("moved/sub/a"), "yes").unwrap();
        fs::rename(at("moved/sub/a"), at("moved/a")).unwrap();
        assert_eq!(release(), Some(InvalidProof::WrongData));
        let refused = prove(&at("moved"), &at("c"), challenge, &at("none"), &quiet).unwrap_err();
        assert_eq!((refused.exit, at("none").exists()), (Exit::Unverified, false));
    }

    #[test]
    fn no_file_is_replaced_and_a_wrong_secret_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::write(at("empty"), "").unwrap();
        fs::write(at("answer"), "no").unwrap();
        let one = commit(&at("empty"), &at("one"), &quiet).unwrap();
        let two = commit(&at("answer"), &at("two"), &quiet).unwrap();
        assert_eq!(one.size_bytes, two.size_bytes, "the size does not give a short answer away");

        let refusal = |data: &Path, output| commit(data, &at(output), &quiet).unwrap_err().message;
        assert!(refusal(&at("answer"), "one").ends_with("one exists already"));
        assert!(refusal(dir.path(), "three").contains("inside it"));
        assert!(refusal(&at("gone"), "three").contains("gone: No such file"));
        fs::remove_file(at("two")).unwrap();
        assert!(refusal(&at("answer"), "two").ends_with("two.secret exists already"));

        let release = || check_release(&at("empty"), &at("one"), &quiet);
        assert_eq!(release().unwrap().exit(), Exit::Success);
        fs::rename(at("two.secret"), at("one.secret")).unwrap();
        assert!(release().unwrap_err().message.contains("secret of another commitment"));
        fs::remove_file(at("one.secret")).unwrap();
        assert!(release().unwrap_err().message.contains("one.secret: No such file"));
    }
}
