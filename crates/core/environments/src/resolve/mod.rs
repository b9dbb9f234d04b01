//! Turns needs into packages. Channels serve all that they can, and registries and stated sources
//! the rest.

mod authors;
mod choice;
mod remedies;
mod report;
mod selection;

use crate::{
    Error, Session,
    archive_files::ArchiveFiles,
    exports::Relaxed,
    need::{Certainty, Need, applying, key, key_of, version_in},
    pattern,
    solver::{Corrections, Preferences, append_after_dependencies, solve},
    sources::{
        Registries,
        conda::{Index, Record},
        cran, pypi,
        stated::Source,
    },
    version::Version,
};
use authors::Fidelity;
use protocol::linux::{Package, PackageFormat, Requirement};
use std::collections::{BTreeMap, BTreeSet};

/// Conditions on Python's version see this one until the solver has chosen.
pub(crate) const LIKELY_PYTHON: &str = "3.12.0";
/// Each round adds the bounds of one dependency that an earlier choice did not meet.
const MAX_ROUNDS: usize = 50;

pub(crate) struct Resolver<'a> {
    session: &'a Session<'a>,
    index: &'a Index,
    registries: Registries,
    preferences: Preferences<'a>,
    /// The lists of R repositories, by channel.
    r_indexes: BTreeMap<String, String>,
    /// Why a server of R packages does not answer, by its title.
    outages: BTreeMap<&'static str, (String, String)>,
    python: String,
    /// Such as `4.3`, if the solver has no choice.
    r_series: Option<String>,
    /// The series that the solver chose last.
    solved_r: String,
    fidelity: Fidelity,
    /// Whether Python may be one for which a package has only its source.
    builds_sources: bool,
    /// The keys of the packages whose author's version cannot be had.
    loosened: BTreeSet<String>,
    /// What the project and other packages demand, by key.
    demands: BTreeMap<String, Need>,
    /// Added code that needs no new download.
    known: Vec<Package>,
    /// The keys of the dependencies of added code, by file name.
    dependencies: BTreeMap<String, Vec<String>>,
    /// The sources of the data packages that a channel has only as a script, by key.
    data_packages: BTreeMap<String, Need>,
    corrections: Corrections,
    relaxed: Relaxed,
    /// The stated bounds of the packages that may have a later version instead, by key.
    widened: BTreeMap<String, String>,
    /// Why each deferred need was left out, by key.
    deferred: BTreeMap<String, Error>,
}

/// The packages of the channels, and the added code.
struct Solution {
    records: Vec<Record>,
    added: Vec<Package>,
}

pub(crate) struct Resolution {
    pub(crate) requirements: BTreeSet<Requirement>,
    /// Those of the channels, and then the added code in the order of installation.
    pub(crate) packages: Vec<Package>,
    /// With the sources that packages state for their dependencies.
    pub(crate) registries: Registries,
}

impl<'a> Resolver<'a> {
    /// `downloaded` has the packages of the sources that were stated without a name.
    pub(crate) fn new(
        session: &'a Session<'a>,
        index: &'a Index,
        registries: Registries,
        preferences: Preferences<'a>,
        downloaded: &[Package],
    ) -> Self {
        Self {
            session,
            index,
            registries,
            preferences,
            r_indexes: BTreeMap::new(),
            outages: BTreeMap::new(),
            python: String::new(),
            r_series: None,
            solved_r: String::new(),
            fidelity: Fidelity::Versions,
            builds_sources: false,
            loosened: BTreeSet::new(),
            demands: BTreeMap::new(),
            known: [preferences.locked, downloaded].concat(),
            dependencies: BTreeMap::new(),
            data_packages: BTreeMap::new(),
            corrections: Corrections::new(),
            relaxed: Relaxed::new(),
            widened: BTreeMap::new(),
            deferred: BTreeMap::new(),
        }
    }

    pub(crate) fn resolve(mut self, mut needs: Vec<Need>) -> Result<Resolution, Error> {
        self.expect_interpreters(&needs)?;
        self.look_in_project_indexes(&needs)?;
        needs = self.without_absent_guesses(needs)?;
        self.widen_unserved_pins(&mut needs)?;
        let solution =
            self.settle_with_remedies(&mut needs).map_err(|error| self.explain(error, &needs))?;
        let Solution { records, added } = self.with_authors_dependencies(solution, &needs)?;
        // Its namesake in a channel must not take the place of a stated version or source.
        for record in &records {
            if let Some(error) = self.deferred.remove(&key(PackageFormat::Conda, &record.name)) {
                return Err(error);
            }
        }
        needs = applying(&needs, &self.python).into_iter().cloned().collect();
        let mut requirements = BTreeSet::new();
        for need in &needs {
            requirements.insert(self.requirement_of(need, &added)?);
        }
        // A channel's copy of such a package would mix its files with those of the chosen version.
        let replaced: BTreeSet<_> = added.iter().map(key_of).collect();
        let mut packages = Vec::new();
        for record in &records {
            let package = record.package()?;
            let can_go = (record.is_library() || record.only_downloads()) && record.name != "pip";
            if can_go && replaced.contains(&key_of(&package)) {
                // This tells every step that packages of the channels load the added one.
                requirements.insert(Need::conda(&record.name, "").requirement());
            } else {
                packages.push(package);
            }
        }
        packages.extend(self.in_installation_order(added, &records));
        self.report(&needs, &records, &packages)?;
        Ok(Resolution { requirements, packages, registries: self.registries })
    }

    /// Sets the versions of Python and R that are stated, locked or installed.
    fn expect_interpreters(&mut self, needs: &[Need]) -> Result<(), Error> {
        let Preferences { locked, keeps_versions, .. } = self.preferences;
        let r = version_in(locked, "r-base").filter(|_| keeps_versions);
        self.r_series = r.map(|version| Version::of(version).series());
        self.python = version_in(locked, "python").unwrap_or(LIKELY_PYTHON).into();
        let interpreters = needs.iter().filter(|need| need.is_interpreter());
        let mut interpreters: Vec<_> = interpreters.cloned().collect();
        interpreters.extend(["python", "r-base"].map(|name| Need::conda(name, "")));
        // Stated versions come last, and so they win.
        interpreters.sort_by_key(|need| !need.bounds.is_empty());
        for need in &interpreters {
            let is_alone =
                interpreters.iter().all(|other| other.name != need.name || other.bounds.is_empty());
            let need = if is_alone || !need.bounds.is_empty() {
                &self.with_authors_version(need)?
            } else {
                need
            };
            let Some(version) =
                pattern!(r"^=*([0-9]+\.[0-9]+(?:\.[0-9]+)?)[.*]*$").captures(&need.bounds)
            else {
                continue;
            };
            match need.name.as_str() {
                "python" => self.python = version[1].into(),
                _ => self.r_series = Some(Version::of(&version[1]).series()),
            }
        }
        Ok(())
    }

    fn without_absent_guesses(&mut self, needs: Vec<Need>) -> Result<Vec<Need>, Error> {
        let mut kept = Vec::new();
        let mut absent = BTreeSet::new();
        for need in needs {
            match need.certainty {
                Certainty::OtherScript
                    if !self.has_build(&self.authors_pin(&need).unwrap_or(need.clone()))? => {}
                Certainty::Optional if self.in_channels(&need)?.is_none() => {
                    if absent.insert(need.key()) {
                        let Need { origin, name, .. } = need;
                        self.session
                            .note(format!("{origin} may load {name}, which no channel has."));
                    }
                }
                _ => kept.push(need),
            }
        }
        Ok(kept)
    }

    /// What the lock keeps of a need, for the time when its script is not at hand.
    fn requirement_of(&self, need: &Need, added: &[Package]) -> Result<Requirement, Error> {
        let key = need.key();
        let mut need = need.clone();
        if let Some(stated) = self.widened.get(&key) {
            need.bounds.clone_from(stated);
        } else if let Some(package) = added.iter().find(|package| key_of(package) == key) {
            // So an update knows that only this version had to come from elsewhere.
            let pin = self
                .authors_pin(&need)
                .filter(|pin| self.fits(package, pin) && pin.format != PackageFormat::Conda);
            let is_served = need.bounds.is_empty() && self.in_channels(&need)?.is_some();
            return Ok(pin.filter(|_| is_served).unwrap_or(need).requirement());
        }
        let wider = Need { bounds: String::new(), ..need.clone() };
        let name = self.in_channels(&wider)?.filter(|_| !self.deferred.contains_key(&key));
        Ok(match name {
            Some(name) => Need { format: PackageFormat::Conda, name, ..need }.requirement(),
            None => need.requirement(),
        })
    }

    /// R loads a package's dependencies to install it. Those from a channel may in turn load other
    /// source packages.
    fn in_installation_order(&self, mut added: Vec<Package>, records: &[Record]) -> Vec<Package> {
        let conda_key = |name: &str| key(PackageFormat::Conda, name);
        let mut graph = BTreeMap::new();
        for record in records {
            graph.insert(conda_key(&record.name), record.dependencies().map(conda_key).collect());
        }
        for package in &added {
            graph.insert(key_of(package), self.dependencies[&package.file_name].clone());
        }
        let mut order = Vec::new();
        for package in &added {
            append_after_dependencies(key_of(package), &mut graph, &mut order);
        }
        added.sort_by_cached_key(|package| {
            let key = key_of(package);
            (package.format, order.iter().position(|other| *other == key))
        });
        added
    }

    /// The choice of wheels depends on Python's version, which depends on their dependencies.
    fn settle(&mut self, needs: &[Need]) -> Result<Solution, Error> {
        let (mut specs, mut limits) = self.first_specs(needs)?;
        let mut tried = BTreeSet::new();
        for _ in 0..MAX_ROUNDS {
            let records = solve(
                self.session,
                self.index,
                &(&specs | &limits),
                self.preferences,
                &self.corrections,
            )?;
            if self.correct_late_builds(&records)? {
                continue;
            }
            let version_of = |name| {
                records.iter().find(|record| record.name == name).map(|record| &record.version)
            };
            if let Some(python) = version_of("python") {
                self.python.clone_from(python);
                // Pins a version that comes up twice, or the solver could alternate between two.
                if !tried.insert(python.clone()) {
                    limits.insert(format!("python =={python}"));
                }
            }
            self.solved_r =
                version_of("r-base").map(|r| Version::of(r).series()).unwrap_or_default();
            self.find_data_packages(&records)?;
            let applying = applying(needs, &self.python).into_iter();
            let applying: Vec<_> = applying.chain(self.data_packages.values()).cloned().collect();
            let selection = self.select(&applying)?;
            if selection.specs == specs {
                return Ok(Solution { records, added: selection.added });
            }
            specs = selection.specs;
        }
        Err(self.conflict("no version of Python suits all wheels"))
    }

    /// The specs for the channels, and the versions of Python for which the wheels exist.
    fn first_specs(
        &mut self,
        needs: &[Need],
    ) -> Result<(BTreeSet<String>, BTreeSet<String>), Error> {
        let (mut specs, mut limits) = (BTreeSet::new(), BTreeSet::new());
        for need in applying(needs, &self.python) {
            if !self.is_deferred(need) {
                let added = self.add_first_specs(need, &mut specs, &mut limits);
                self.defer_if_unobtainable(need, added)?;
            }
        }
        Ok((specs, limits))
    }

    fn add_first_specs(
        &mut self,
        need: &Need,
        specs: &mut BTreeSet<String>,
        limits: &mut BTreeSet<String>,
    ) -> Result<(), Error> {
        let need = &self.with_authors_version(need)?;
        if self.add_specs(need, specs)?
            || need.format != PackageFormat::Wheel
            || !self.comes_from_index(need)
        {
            return Ok(());
        }
        let wheels = pypi::list(self.session, &self.registries, need)?;
        let pythons = self.index.records("python")?;
        let all: BTreeSet<_> =
            pythons.iter().map(|python| Version::of(&python.version).series()).collect();
        let has_wheel =
            |series: &&String| wheels.iter().any(|wheel| wheel.fits(need, &format!("{series}.99")));
        let fitting: Vec<_> =
            all.iter().filter(has_wheel).map(|series| format!("{series}.*")).collect();
        if !fitting.is_empty() && !self.builds_sources {
            limits.insert(format!("python {}", fitting.join("|")));
        }
        Ok(())
    }

    /// Takes the data packages of which a channel has only a script from Bioconductor itself.
    fn find_data_packages(&mut self, records: &[Record]) -> Result<(), Error> {
        for record in records.iter().filter(|record| record.only_downloads()) {
            let name = record.name.trim_start_matches("bioconductor-");
            let any = Need {
                certainty: Certainty::Direct,
                ..Need::new(PackageFormat::RSource, name, &record.file_name)
            };
            if self.data_packages.contains_key(&any.key()) {
                continue;
            }
            self.registries
                .sources
                .entry(any.key())
                .or_insert((any.format, Source::Bioconductor(None)));
            let same = Need { bounds: format!("=={}", record.version), ..any.clone() };
            let is_known = self.known.iter().any(|package| self.fits(package, &any));
            let need = if !is_known && self.can_obtain(&same)? { same } else { any };
            self.data_packages.insert(need.key(), need);
        }
        Ok(())
    }

    /// conda-forge omits many bounds of R packages, which matters where a late build meets early
    /// ones. Returns whether a package's own DESCRIPTION rules out this choice.
    fn correct_late_builds(&mut self, records: &[Record]) -> Result<bool, Error> {
        let is_unchecked = |record: &&Record| {
            record.is_library_of("r-base")
                && self.preferences.days_late(record) > 0
                && !self.corrections.contains_key(&(record.name.clone(), record.version.clone()))
                && version_in(self.preferences.locked, &record.name) != Some(&record.version)
        };
        let late: Vec<_> = records.iter().filter(is_unchecked).collect();
        let packages = late.iter().map(|record| record.package()).collect::<Result<Vec<_>, _>>()?;
        self.session.fetch_from(&self.registries, packages.iter().cloned())?;
        let mut is_ruled_out = false;
        for (record, package) in late.into_iter().zip(&packages) {
            let is_description =
                |name: &str| pattern!("^lib/R/library/[^/]+/DESCRIPTION$").is_match(name);
            let text = ArchiveFiles::find(
                &self.session.archives.path(package),
                &package.file_name,
                is_description,
            )?;
            let mut specs = Vec::new();
            for need in cran::dependencies(&text.unwrap_or_default(), &package.file_name)? {
                let chosen = records
                    .iter()
                    .find(|other| key(PackageFormat::Conda, &other.name) == need.key());
                if let Some(chosen) = chosen.filter(|_| !need.bounds.is_empty()) {
                    is_ruled_out |= !need.allows(&chosen.version);
                    specs.push(format!("{} {}", chosen.name, need.bounds.replace('-', "_")));
                }
            }
            self.corrections.insert((record.name.clone(), record.version.clone()), specs);
        }
        Ok(is_ruled_out)
    }

    fn is_deferred(&self, need: &Need) -> bool {
        need.is_deferrable && self.deferred.contains_key(&need.key())
    }

    /// Returns whether the need was left out.
    fn defer_if_unobtainable(
        &mut self,
        need: &Need,
        result: Result<(), Error>,
    ) -> Result<bool, Error> {
        match result {
            Err(error) if need.is_deferrable && error.is_unobtainable() => {
                self.deferred.insert(need.key(), error);
                Ok(true)
            }
            result => result.map(|()| false),
        }
    }

    fn conflict(&self, reason: &str) -> Error {
        Error::Conflict {
            explanation: format!("  {reason}"),
            keeps_versions: self.preferences.keeps_versions,
        }
    }
}
