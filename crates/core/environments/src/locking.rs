//! Keeps a project's lock, which changes only on request or for a new package.

use crate::{
    Error, Event, Project, Session, Wanted,
    error::at,
    need::{Certainty, Need, key_of, version_in},
    project::read_lock,
    resolve::Resolver,
    solver::{GLIBC, Preferences},
};
use objects::{Cid, Codec};
use protocol::linux::{Day, Lock, Package, PackageFormat};
use std::{collections::BTreeSet, fs::Permissions, io::Write, os::unix::fs::PermissionsExt};

/// A box has nothing of its host, not even a shell.
const BASE: &str = "bash coreutils findutils gawk grep gzip sed tar tzdata which";
const COMMENT: &str = "# Written by 'polity install environment'. Keep it with your scripts.";

impl Session<'_> {
    /// Brings the project's lock up to date, and downloads its archives. If both are there, it
    /// sends no request.
    ///
    /// # Errors
    /// Why no lock fits, or a download failed. The project's lock then stays as it was.
    pub fn lock(&self, project: &Project, wanted: &Wanted, today: Day) -> Result<Lock, Error> {
        let on_wait = || self.note("Waiting for another command that locks this project.".into());
        let _guard = self.archives.enter_project(&project.lock_path(), &on_wait)?;
        let old = read_lock(&project.lock_path())?;
        let findings = project.findings(wanted, old.as_ref())?;
        let channels = self.settings.channels(&findings.channels)?;
        let recorded = old.iter().flat_map(|lock| &lock.requirements).map(Need::recorded);
        let recorded = recorded.collect::<Result<Vec<_>, _>>()?;
        let kept = old.as_ref().filter(|lock| {
            !wanted.update && wanted.as_of.is_none_or(|day| lock.as_of == Some(day))
        });
        let locked = kept.map_or(&[][..], |lock| &lock.packages);
        let keys: BTreeSet<_> = locked.iter().map(key_of).collect();
        let python = version_in(locked, "python").unwrap_or("3");
        let is_new = |need: &&Need| need.applies(python, "") && !is_met(need, &keys, &recorded);
        let new: Vec<_> = findings.needs.iter().filter(is_new).collect();
        if let Some(lock) = kept.filter(|_| new.is_empty()) {
            if !wanted.dry_run {
                self.fetch_from(&channels, lock.all_archives())?;
            }
            return Ok(lock.clone());
        }
        if wanted.dry_run {
            self.note(format!(
                "A real run would first write {} and download its packages.",
                Lock::FILE_NAME
            ));
            return Ok(empty_lock(today));
        }

        self.note(announcement(&new, kept.is_some()));
        findings.notes.into_iter().for_each(|note| self.note(note));
        let as_of = wanted.as_of.or(kept.and_then(|lock| lock.as_of));
        if let Some(day) = as_of {
            let source =
                if wanted.as_of.is_some() { "as you asked" } else { "the date in polity.lock" };
            self.note(format!("Preferring the versions of {day}, {source}."));
        }
        // Stating another version of a locked package is a request to change what depends on it.
        let keeps_versions = kept.is_some() && new.iter().all(|need| !keys.contains(&need.key()));
        let resolver =
            Resolver::new(self, &channels, Preferences { as_of, locked, keeps_versions })?;
        let (requirements, packages) =
            resolver.resolve(merge(findings.needs, recorded, wanted.update))?;
        self.fetch_from(&channels, packages.iter().cloned())?;
        (self.on_event)(Event::Step("writing polity.lock"));
        // Tasks see this day, so it moves only with an update.
        let day = kept
            .or(old.as_ref().filter(|lock| lock.packages == packages))
            .map_or(today, |lock| lock.day);
        let lock =
            Lock { day, as_of, archives: self.archives.cid(&packages)?, requirements, packages };
        write(project, &lock)?;
        if let Some(old) = &old {
            self.report_changes(&old.packages, &lock.packages);
            if *old != lock {
                self.note(
                    "Results of the previous lock stay valid, but 'polity run' will not reuse them."
                        .into(),
                );
            }
        }
        self.note(format!("Locked {} packages in {}.", lock.packages.len(), Lock::FILE_NAME));
        Ok(lock)
    }

    fn report_changes(&self, old: &[Package], new: &[Package]) {
        for before in old.iter().filter(|package| !new.contains(package)) {
            let (name, version) = before.name_and_version();
            let after = new.iter().find(|package| key_of(package) == key_of(before));
            self.note(match after.map(|package| package.name_and_version().1) {
                Some(other) if other == version => {
                    format!("Changed the build of {name} {version}.")
                }
                Some(other) => format!("Changed {name} from {version} to {other}."),
                None => format!("Removed {name} {version}."),
            });
        }
    }
}

pub(crate) fn empty_lock(day: Day) -> Lock {
    let archives = Cid::of(Codec::Raw, b"");
    Lock { day, as_of: None, archives, requirements: BTreeSet::new(), packages: Vec::new() }
}

fn is_met(need: &Need, locked: &BTreeSet<String>, recorded: &[Need]) -> bool {
    let key = need.key();
    let is_direct = need.certainty == Certainty::Direct;
    let is_plain = need.bounds.is_empty() && need.extras.is_empty() && !is_direct;
    let is_same = |other: &Need| {
        (&other.bounds, &other.extras) == (&need.bounds, &need.extras)
            && other.key() == key
            && (!is_direct || other.format == need.format)
    };
    need.certainty == Certainty::Optional
        || locked.contains(&key) && (is_plain || recorded.iter().any(is_same))
}

fn announcement(new: &[&Need], has_lock: bool) -> String {
    let words =
        new.iter().map(|need| if has_lock { need.requirement().spec } else { need.origin.clone() });
    let words = Vec::from_iter(words.collect::<BTreeSet<_>>());
    let list = match words.len() {
        0 => "shell scripts".into(),
        1..=6 => words.join(", "),
        count => format!("{} and {} more", words[..5].join(", "), count - 5),
    };
    match has_lock {
        true => format!("Adding {list} to {}.", Lock::FILE_NAME),
        false => format!("Locking an environment for {list}."),
    }
}

/// Earlier requirements stay, because they may be those of other scripts.
fn merge(mut needs: Vec<Need>, recorded: Vec<Need>, is_update: bool) -> Vec<Need> {
    needs.extend(BASE.split(' ').map(|name| Need::conda(name, "every environment")));
    needs.push(Need {
        bounds: format!("={GLIBC}"),
        ..Need::conda("sysroot_linux-64", "every environment")
    });
    let is_specific = |need: &&Need| !need.bounds.is_empty() || need.certainty == Certainty::Direct;
    let restated: BTreeSet<_> = needs.iter().filter(is_specific).map(Need::key).collect();
    let is_current = |old: &Need| needs.iter().any(|need| need.requirement() == old.requirement());
    let earlier: Vec<_> = recorded
        .into_iter()
        .filter(|old| !restated.contains(&old.key()) || is_current(old))
        .collect();
    for need in earlier {
        needs.push(if is_update { Need { bounds: String::new(), ..need } } else { need });
    }
    // A package that has to come from PyPI or CRAN must not be asked of the channels too.
    let direct = needs.iter().filter(|need| need.certainty == Certainty::Direct);
    let direct: BTreeSet<_> = direct.map(|need| (need.format, need.key())).collect();
    for need in needs.iter_mut().filter(|need| need.certainty == Certainty::Stated) {
        if direct.contains(&(need.format, need.key())) {
            need.certainty = Certainty::Direct;
        }
    }
    // A requirement for a wheel already covers the import of the same name.
    let wheels = needs.iter().filter(|need| need.format == PackageFormat::Wheel);
    let wheels: BTreeSet<_> = wheels.map(Need::key).collect();
    needs.retain(|need| {
        !matches!(need.certainty, Certainty::Guessed | Certainty::Optional)
            || !wheels.contains(&need.key())
    });
    needs
}

fn write(project: &Project, lock: &Lock) -> Result<(), Error> {
    let path = project.lock_path();
    let text = format!("{COMMENT}\n{lock}");
    text.parse::<Lock>().map_err(|error| Error::invalid("the new lock", error))?;
    let file = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(project.root());
    let file = file.map_err(at(&path))?;
    file.as_file()
        .write_all(text.as_bytes())
        .and_then(|()| file.as_file().sync_all())
        .map_err(at(&path))?;
    file.persist(&path).map(drop).map_err(|failure| at(&path)(failure.error))
}
