//! Checks the operator's rules, and decides by them what one command gets.

use crate::{
    AccessRule, Allowed, Error, ProgramRule,
    allowed::AllowedProgram,
    error::{cause, shown},
    location::{GrantedPath, WantedPath, overlap, resolve},
};
use identity::PublicKey;
use protocol::{
    fleet::{Access, check_absolute_path, is_within},
    is_variable_name,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{self, Path, PathBuf},
};

/// The key that signed a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Submitter {
    pub key: PublicKey,
    /// Whether the key is that of this node's owner.
    pub is_owner: bool,
}

/// The native program that a command wants to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NativeCall<'a> {
    pub path: &'a str,
    pub args: &'a [String],
}

/// All that the operator of a device has granted; by default nothing.
#[derive(Clone, Debug, Default)]
pub struct AccessRules {
    rules: Vec<AccessRule>,
    /// The node's data directory, without links.
    data_dir: PathBuf,
}

impl AccessRules {
    /// Checks the rules. Their paths need not exist yet.
    ///
    /// # Errors
    /// [`Error::Settings`] for an invalid rule, and for a path that contains the data directory or
    /// lies in it.
    pub fn new(rules: &[AccessRule], data_dir: &Path) -> Result<Self, Error> {
        if rules.is_empty() {
            return Ok(Self::default());
        }
        let found = path::absolute(data_dir).and_then(|named| Ok([resolve(&named)?, named]));
        let data_dirs = found.map_err(|error| {
            let (path, cause) = (shown(&data_dir.to_string_lossy()), cause(&error));
            Error::Settings(format!("cannot find the data directory {path}: {cause}; check it"))
        })?;
        let mut digests = BTreeMap::new();
        for (rule, number) in rules.iter().zip(1..) {
            check_rule(rule, &data_dirs, &mut digests).map_err(|reason| {
                Error::Settings(format!("[[fleet.access]] {number}: {reason}"))
            })?;
        }
        let [data_dir, _] = data_dirs;
        Ok(Self { rules: rules.to_vec(), data_dir })
    }

    /// Decides on a command without touching the device. The rules of a submitter add up.
    ///
    /// # Errors
    /// [`Error::Refused`] unless the submitter has been granted all that the command wants.
    pub fn allow(
        &self,
        submitter: Submitter,
        wanted: &Access,
        native: Option<NativeCall<'_>>,
    ) -> Result<Allowed, Error> {
        // The sentence of `check` can be too long for the ledger.
        wanted.check().map_err(|_| {
            let reason = "the command wants too many or invalid paths or variables";
            Error::Refused(format!("{reason}; use plain absolute paths, such as /srv/app"))
        })?;
        let applies = |rule: &&AccessRule| rule.keys.iter().any(|key| key.is(submitter));
        let rules: Vec<_> = self.rules.iter().filter(applies).collect();
        let readable = rules.iter().flat_map(|rule| rule.read.iter().chain(&rule.write));
        let writable = rules.iter().flat_map(|rule| &rule.write);
        let devices = rules.iter().flat_map(|rule| &rule.devices);
        let is_granted = |name: &&String| rules.iter().any(|rule| rule.env.contains(name));
        if let Some(name) = wanted.env.iter().find(|name| !is_granted(name)) {
            return Err(not_granted(submitter, name, "env"));
        }
        Ok(Allowed {
            read: self.allow_paths(submitter, &wanted.read, readable.collect(), "read")?,
            write: self.allow_paths(submitter, &wanted.write, writable.collect(), "write")?,
            devices: self.allow_paths(submitter, &wanted.devices, devices.collect(), "devices")?,
            env: wanted.env.clone(),
            program: native.map(|call| allow_program(submitter, &rules, call)).transpose()?,
            data_dir: self.data_dir.clone(),
        })
    }

    fn allow_paths(
        &self,
        submitter: Submitter,
        wanted: &BTreeSet<String>,
        granted: Vec<&String>,
        setting: &str,
    ) -> Result<Vec<WantedPath>, Error> {
        let allow = |path: &String| {
            let around = granted.iter().filter(|granted| is_within(path, granted));
            let grants: Vec<_> = around.map(|granted| self.granted_path(granted)).collect();
            if grants.is_empty() {
                return Err(not_granted(submitter, path, setting));
            }
            Ok(WantedPath { path: path.clone(), grants })
        };
        wanted.iter().map(allow).collect()
    }

    /// Commands can make links below every writable path, so the operator's own links end there.
    fn granted_path(&self, path: &str) -> GrantedPath {
        let writable = self.rules.iter().flat_map(|rule| &rule.write);
        let around = writable.filter(|writable| is_within(path, writable));
        let (trusted, rest) = path.split_at(around.map(String::len).min().unwrap_or(path.len()));
        GrantedPath { trusted: trusted.into(), rest: rest.trim_start_matches('/').into() }
    }
}

fn allow_program(
    submitter: Submitter,
    rules: &[&AccessRule],
    call: NativeCall<'_>,
) -> Result<AllowedProgram, Error> {
    let programs = rules.iter().flat_map(|rule| rule.programs.iter().map(move |one| (rule, one)));
    let named: Vec<_> = programs.filter(|(_, program)| program.path == call.path).collect();
    if named.is_empty() {
        return Err(not_granted(submitter, call.path, "programs"));
    }
    let permitted = named.into_iter().filter(|(_, program)| program.permits(call.args));
    let (rule, program) = permitted.max_by_key(|(rule, _)| rule.unconfined).ok_or_else(|| {
        Error::Refused(format!(
            "{} is not granted with these arguments; ask the device's operator to add them as \
             'args' in [[fleet.access]]",
            shown(call.path)
        ))
    })?;
    Ok(AllowedProgram {
        sha256: program.digest().expect("`AccessRules::new` has checked the digest"),
        rule: program.clone(),
        args: call.args.to_vec(),
        unconfined: rule.unconfined,
    })
}

fn not_granted(submitter: Submitter, wanted: &str, setting: &str) -> Error {
    Error::Refused(format!(
        "{} is not granted to key …{}; ask the device's operator to add it to '{setting}' in \
         [[fleet.access]]",
        shown(wanted),
        submitter.key.short()
    ))
}

/// `digests` has the programs of the earlier rules.
fn check_rule<'a>(
    rule: &'a AccessRule,
    data_dirs: &[PathBuf],
    digests: &mut BTreeMap<&'a str, [u8; 32]>,
) -> Result<(), String> {
    if rule.keys.is_empty() {
        return Err("the rule names no key; add keys = [\"owner\"] or the submitters' keys".into());
    }
    if let Some(name) = rule.env.iter().find(|name| !is_variable_name(name)) {
        let name = shown(name.split('=').next().unwrap_or_default());
        return Err(format!("'{name}' in 'env' is invalid; write only the name of the variable"));
    }
    if rule.unconfined && rule.programs.is_empty() {
        return Err("'unconfined' applies only to the programs of its rule; add one".into());
    }
    let programs = rule.programs.iter().map(|program| &program.path);
    let mut paths = rule.read.iter().chain(&rule.write).chain(&rule.devices).chain(programs);
    paths.try_for_each(|path| check_path(path, data_dirs))?;
    rule.programs.iter().try_for_each(|program| check_program(program, digests))
}

fn check_path(path: &str, data_dirs: &[PathBuf]) -> Result<(), String> {
    let named = shown(path);
    if check_absolute_path(path).is_err() {
        return Err(format!("'{named}' is not a plain absolute path; write it like /srv/app"));
    }
    // Every run resolves the path again, and reports it if that fails.
    let real = resolve(Path::new(path)).unwrap_or_else(|_| path.into());
    if data_dirs.iter().any(|data| overlap(data, &real) || overlap(data, Path::new(path))) {
        return Err(format!(
            "{named} overlaps the node's data directory, which holds its keys; grant a path beside it"
        ));
    }
    Ok(())
}

fn check_program<'a>(
    program: &'a ProgramRule,
    digests: &mut BTreeMap<&'a str, [u8; 32]>,
) -> Result<(), String> {
    let path = shown(&program.path);
    let digest = program.digest().ok_or_else(|| {
        format!("the sha256 of {path} is not 64 hex digits; copy it from 'sha256sum'")
    })?;
    if program.any_args && !program.args.is_empty() {
        return Err(format!("{path} has both 'args' and 'any_args'; remove one of them"));
    }
    if *digests.entry(&program.path).or_insert(digest) != digest {
        return Err(format!("{path} has two different digests; keep that of 'sha256sum'"));
    }
    Ok(())
}
