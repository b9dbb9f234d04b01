//! The options that several commands of `polity snapshot` share.

use crate::context::Context;
use api::EntryInfo;
use client::{failure::Failure, text_file};
use protocol::Durability;
use snapshot::{
    Encryption, Machine, Node, SecretFile, Selection, Snapshot, SnapshotPlan, Source, Unlock,
};
use std::path::{Path, PathBuf};

const EXCLUDE_FILE_BYTES: u64 = 1 << 20;

/// What to save, and how.
#[derive(Debug, clap::Args)]
pub(super) struct PlanOptions {
    /// Files and directories. Their paths in the snapshot are relative to their common parent
    /// directory
    #[arg(value_name = "PATH", group = "source")]
    paths: Vec<PathBuf>,
    /// Save what this shell command prints. If it fails, there is no snapshot
    #[arg(long, value_name = "CMD", group = "source")]
    stdout_of: Option<String>,
    /// Leave out what matches, as in .gitignore: '*.tmp' at any depth, 'build/cache' from the top,
    /// 'tmp/' only directories, '!keep.tmp' an exception
    #[arg(long, value_name = "GLOB")]
    exclude: Vec<String>,
    /// Read patterns from a file such as .gitignore. A schedule stores them as they are now
    #[arg(long, value_name = "FILE")]
    exclude_from: Vec<PathBuf>,
    /// Do not cross into other file systems
    #[arg(short = 'x', long)]
    one_file_system: bool,
    /// Continue even if a path has lost all its files, or a disk is no longer mounted
    #[arg(long)]
    allow_missing: bool,
    /// Also read files that look unchanged, and check the stored data that is reused
    #[arg(long)]
    read_all: bool,
    /// A shell command that runs before the files are read. If it fails, there is no snapshot
    #[arg(long, value_name = "CMD")]
    before: Option<String>,
    /// A shell command that runs after the files are read, even after a failure
    #[arg(long, value_name = "CMD")]
    after: Option<String>,
    /// Encrypt for this age public key; repeat the option for more
    #[arg(long, value_name = "age1…")]
    recipient: Vec<String>,
    /// Encrypt with the passphrase in the first line of this file
    #[arg(long, value_name = "FILE", conflicts_with = "recipient")]
    passphrase_file: Option<PathBuf>,
    /// Also store it on other nodes: 4+2 makes 6 pieces, any 4 of which are enough; x3 makes three
    /// copies
    #[arg(long, value_name = "K+M|xN")]
    durability: Option<Durability>,
    /// A tag to find it by; repeat the option for more
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// Also put its name and root on the ledger, so that you can prove them
    #[arg(long)]
    record: bool,
}

impl PlanOptions {
    /// Without paths and without a command the source is stdin.
    pub(super) fn into_plan(self, name: String) -> Result<SnapshotPlan, Failure> {
        let mut exclude = Vec::new();
        for path in &self.exclude_from {
            exclude.extend(read_patterns(path)?);
        }
        exclude.extend(self.exclude);
        let source = match self.stdout_of {
            Some(command) => Source::Command(command),
            None if self.paths.is_empty() => Source::Stdin,
            None => Source::Paths(self.paths),
        };
        let encryption = match self.passphrase_file {
            Some(path) => Encryption::PassphraseFile(path),
            None if self.recipient.is_empty() => Encryption::None,
            None => Encryption::Recipients(self.recipient),
        };
        let Self {
            one_file_system,
            allow_missing,
            read_all,
            before,
            after,
            durability,
            tag: tags,
            record,
            ..
        } = self;
        Ok(SnapshotPlan {
            name,
            source,
            exclude,
            one_file_system,
            read_all,
            allow_missing,
            before,
            after,
            encryption,
            durability,
            tags,
            record,
            ..SnapshotPlan::default()
        })
    }
}

/// As in git, spaces at the end of a line count only if they are escaped.
fn read_patterns(path: &Path) -> Result<Vec<String>, Failure> {
    let content = text_file::read_without_comments(path, EXCLUDE_FILE_BYTES)?;
    let pattern = |line: &str| {
        let trimmed = line.trim_end_matches([' ', '\r']);
        let backslashes = trimmed.len() - trimmed.trim_end_matches('\\').len();
        let keeps_space = backslashes % 2 == 1 && line[trimmed.len()..].starts_with(' ');
        line[..trimmed.len() + usize::from(keeps_space)].to_owned()
    };
    Ok(content.lines().map(pattern).filter(|it| !it.is_empty()).collect())
}

/// Selects a machine's snapshots, if several machines use one name.
#[derive(Debug, clap::Args)]
pub(super) struct NodeOption {
    /// Use the snapshots of this node, as 'snapshot list' shows it, instead of this machine's
    #[arg(long, value_name = "NODE|any")]
    pub(super) node: Option<String>,
}

impl NodeOption {
    /// Finds a snapshot, and says whose it is if that is not obvious.
    pub(super) async fn find(
        &self,
        node: &Node,
        name: &str,
        context: &Context<'_>,
    ) -> Result<EntryInfo, Failure> {
        let machine = Machine::of(&context.data()?)?;
        let Selection { entry, note } =
            snapshot::select(node, &machine, name, self.node.as_deref()).await?;
        if let Some(note) = note {
            context.out.print_message(format!("Note: {note}."));
        }
        Ok(entry)
    }
}

/// The secret that opens an encrypted snapshot.
#[derive(Debug, clap::Args)]
pub(super) struct KeyOptions {
    /// The file with an age secret key, if the snapshot is encrypted for recipients
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// The file with the passphrase, if the snapshot is encrypted with one
    #[arg(long, value_name = "FILE", conflicts_with = "identity")]
    passphrase_file: Option<PathBuf>,
}

impl KeyOptions {
    pub(super) fn read(&self) -> Result<Unlock, Failure> {
        Ok(match (&self.identity, &self.passphrase_file) {
            (Some(path), _) => Unlock::Identities(SecretFile::read(path)?),
            (None, Some(path)) => Unlock::Passphrase(SecretFile::read(path)?),
            (None, None) => Unlock::Nothing,
        })
    }
}

pub(super) async fn open(
    node: &Node,
    entry: &EntryInfo,
    unlock: &Unlock,
) -> Result<Snapshot, Failure> {
    let unlisted = || {
        Failure::usage(format!(
            "a program has registered {} without a list of files",
            entry.reference
        ))
    };
    Snapshot::open(node, entry.cid.ok_or_else(unlisted)?, unlock).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_read_from_a_gitignore_as_editors_save_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".gitignore");
        assert!(read_patterns(&path).is_err());
        let lines = b"\xef\xbb\xbf.env\r\n# caf\xe9\r\n \r\n*.log  \r\n\\#a\nb\\  \n!c\r";
        std::fs::write(&path, lines).unwrap();
        assert_eq!(read_patterns(&path).unwrap(), [".env", "*.log", "\\#a", "b\\ ", "!c"]);
    }
}
