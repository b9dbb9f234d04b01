//! `polity storage tier add`: saves the second copy of a tier's key, then gives the node the tier.

use super::tier::{self, Which};
use crate::{context::Context, local_node::connect};
use api::{
    Code,
    tiers::{TierChange, TierKeyText},
};
use client::{exit::Exit, failure::Failure, machine, text, text_file, whole_file};
use data_encoding::HEXLOWER;
use protocol::{flow::S3Address, port::ArchiveAddress};
use std::{
    env,
    path::{Path, PathBuf},
};

const AFTER: &str = "\
Everything in a tier is encrypted. Keep a copy of the key file on another
machine: nobody can read the tier without it. To change a tier's address, or to
restore from it, add it again with the same key file.

Paths, programs and secrets are those of the node's machine. The directory or
bucket must exist. For temporary credentials, as with SSO or a role, store this
line as the secret: credential_process = aws configure export-credentials

Examples:
  polity storage tier add warm /mnt/big/polity
  polity secret set s3
  polity storage tier add cold s3://archive/polity --secret s3
  polity storage tier add archive --key-file tape.key -- ./tape.sh";

const KEY_FILE_BYTES: u64 = 64 << 10;
const KEY_DIGITS: usize = 64;

/// `polity storage tier add`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    #[command(flatten)]
    which: Which,
    /// A directory, or s3://BUCKET/PREFIX
    #[arg(value_name = "LOCATION", required_unless_present = "program")]
    location: Option<String>,
    /// A program that stores the objects, with its arguments
    #[arg(value_name = "PROGRAM", last = true, conflicts_with = "location")]
    program: Vec<String>,
    /// The file with the tier's key; a new key if it does not exist. Default: polity-TIER.key
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// The secret that holds the bucket's secret key or credentials, or that the program gets
    #[arg(long, value_name = "NAME")]
    secret: Option<String>,
    /// The bucket's access key. Default: $AWS_ACCESS_KEY_ID
    #[arg(long, value_name = "ID", requires = "secret")]
    access_key: Option<String>,
    /// The bucket's server. Default: $AWS_ENDPOINT_URL
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// The bucket's region. Default: $AWS_REGION, else us-east-1
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// Let every member of the network cause downloads, which may cost you money
    #[arg(long)]
    shared: bool,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (tier, address) = (args.which.tier, args.address()?);
    let path = args.key_file.unwrap_or_else(|| format!("polity-{tier}.key").into());
    let data = context.data()?;
    refuse_within(&path, data.root(), "be lost together with the node's directory")?;
    if let ArchiveAddress::Bucket(S3Address { access_key: None, secret_key: Some(name), .. }) =
        &address
        && data.secret(name)?.is_some_and(|secret| !s3_credentials::is_complete(&secret))
    {
        return Err(Failure::usage("the access key that belongs to the secret is missing")
            .next("add --access-key ID"));
    }
    connect::node(&data)?;
    if let ArchiveAddress::Directory(directory) = &address {
        refuse_within(&path, directory.as_ref(), "lie beside the content that it protects")?;
        // A node on another machine has other directories.
        if data.has_node() && matches!(Path::new(directory).try_exists(), Ok(false)) {
            let message =
                format!("the directory {} does not exist", text::path(Path::new(directory)));
            return Err(Failure::usage(message).next("create or mount it, and try again"));
        }
    }
    let (out, shown) = (context.out, text::path(&path));
    let had_key = path.exists();
    if had_key {
        out.print_message(format!("Using the key in {shown}. Keep a copy on another machine."));
    } else {
        let key = HEXLOWER.encode(&machine::entropy()?);
        let content = format!("# The key of a storage tier of Polity. Keep it secret.\n{key}\n");
        whole_file::create_new(&path, content.as_bytes(), 0o600)
            .map_err(|error| Failure::file(&path, &error))?;
    }
    let key = read_key(&path)?;
    let added =
        tier::apply(TierChange::Add { tier, address, key, shared: args.shared }, context).await;
    match &added {
        Ok(_) if !had_key => {
            out.print_message(format!(
            "Wrote a new key to {shown}. Copy it to another machine: nobody can read the tier without it."
        ));
        }
        // The tier exists with another key, for which the new one could be mistaken. After any
        // other failure, the tier may be tied to the new key.
        Err(failure) if !had_key && failure.code == Some(Code::Duplicate) => {
            std::fs::remove_file(&path).map_err(|error| Failure::file(&path, &error))?;
        }
        Err(_) if !had_key => {
            out.print_message(format!(
                "The new key stays in {shown}, and the same command uses it again."
            ));
        }
        _ => {}
    }
    added
}

impl Args {
    fn address(&self) -> Result<ArchiveAddress, Failure> {
        let is_for_bucket =
            self.access_key.is_some() || self.endpoint.is_some() || self.region.is_some();
        match &self.location {
            Some(url) if url.starts_with("s3://") => self.bucket(url).map(ArchiveAddress::Bucket),
            Some(path) if !is_for_bucket && self.secret.is_none() && !path.contains("://") => {
                absolute(path).map(ArchiveAddress::Directory)
            }
            None if !is_for_bucket => {
                let mut command = self.program.clone();
                // The node runs in another directory.
                for (at, word) in command.iter_mut().enumerate() {
                    if word.starts_with("./")
                        || word.starts_with("../")
                        || (at == 0 && word.contains('/'))
                    {
                        *word = absolute(word)?;
                    }
                }
                Ok(ArchiveAddress::Program { command, secret: self.secret.clone() })
            }
            _ => Err(Failure::usage(
                "this looks like a bucket, but the location does not begin with s3://",
            )
            .next("write s3://BUCKET/PREFIX, and name its server with --endpoint")),
        }
    }

    fn bucket(&self, url: &str) -> Result<S3Address, Failure> {
        let setting = |option: &Option<String>, variable| {
            option.clone().or_else(|| env::var(variable).ok()).filter(|value| !value.is_empty())
        };
        let region = setting(&self.region, "AWS_REGION").unwrap_or_else(|| "us-east-1".into());
        let endpoint = setting(&self.endpoint, "AWS_ENDPOINT_URL").ok_or_else(|| {
            Failure::usage("the bucket's server is missing")
                .next("add --endpoint URL; for AWS: --endpoint https://s3.REGION.amazonaws.com --region REGION")
        })?;
        let secret_key = self.secret.clone();
        let access_key = secret_key.as_ref().and(setting(&self.access_key, "AWS_ACCESS_KEY_ID"));
        let address = S3Address { url: url.into(), endpoint, region, access_key, secret_key };
        address.bucket_and_prefix().map_err(Failure::usage)?;
        Ok(address)
    }
}

fn absolute(path: &str) -> Result<String, Failure> {
    let path = std::path::absolute(path).map_err(|error| Failure::file(path.as_ref(), &error))?;
    let not_text = || {
        Failure::usage(format!("{} is not UTF-8", text::path(&path))).next("choose another path")
    };
    path.to_str().map(String::from).ok_or_else(not_text)
}

fn refuse_within(key_file: &Path, directory: &Path, harm: &str) -> Result<(), Failure> {
    let parent = disk::parent_dir(key_file);
    let parent = parent.canonicalize().map_err(|error| Failure::file(parent, &error))?;
    // A directory that this machine lacks cannot hold the file.
    if directory.canonicalize().is_ok_and(|directory| parent.starts_with(directory)) {
        return Err(Failure::usage(format!("the key file {} would {harm}", text::path(key_file)))
            .next("choose another place with --key-file"));
    }
    Ok(())
}

fn read_key(path: &Path) -> Result<TierKeyText, Failure> {
    let content = text_file::read_without_comments(path, KEY_FILE_BYTES)?;
    let key: String = content.split_whitespace().collect();
    if key.len() != KEY_DIGITS || !key.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        let message = format!(
            "{} is not the key of a tier, which has {KEY_DIGITS} hexadecimal digits",
            text::path(path)
        );
        return Err(Failure::usage(message)
            .next("give --key-file an intact copy, or a new name for a new key"));
    }
    Ok(TierKeyText(key.to_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_file_survives_editors_and_a_broken_one_is_not_repeated() {
        let (dir, half) = (tempfile::tempdir().unwrap(), "AB".repeat(16));
        let (path, saved) =
            (dir.path().join("key"), format!("\u{feff}# a key\r\n {half}\r\n{half} "));
        for bytes in
            [saved.clone().into_bytes(), saved.encode_utf16().flat_map(u16::to_le_bytes).collect()]
        {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(read_key(&path).unwrap().0, "ab".repeat(32));
        }
        std::fs::write(&path, &half).unwrap();
        assert!(!read_key(&path).unwrap_err().message.contains(&half));
    }

    #[test]
    fn a_link_does_not_hide_that_the_key_is_in_the_directory() {
        let [data, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        std::os::unix::fs::symlink(data.path(), other.path().join("link")).unwrap();
        assert!(refuse_within(&other.path().join("link/key"), data.path(), "").is_err());
        assert!(refuse_within(&other.path().join("key"), data.path(), "").is_ok());
    }
}
