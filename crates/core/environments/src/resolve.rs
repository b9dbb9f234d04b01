//! Turns needs into packages. Channels serve all that they can, and PyPI and CRAN the rest.

use crate::{
    Error, Event, Session,
    exports::{self, Relaxed},
    need::{Certainty, Need, key, key_of, version_in},
    pattern,
    settings::Channel,
    solver::{Preferences, append_after_dependencies, solve},
    sources::{
        conda::{Index, Record},
        cran, pypi,
    },
    version::Version,
};
use protocol::linux::{Package, PackageFormat, Requirement};
use std::collections::{BTreeMap, BTreeSet};

/// Conditions on Python's version see this one until the solver has chosen.
const LIKELY_PYTHON: &str = "3.12.0";
/// For the chain of dependencies among wheels or R source packages.
const MAX_DEPTH: usize = 100;
/// Each round adds the bounds of one dependency that an earlier choice did not meet.
const MAX_ROUNDS: usize = 50;

pub(crate) struct Resolver<'a> {
    session: &'a Session<'a>,
    channels: &'a [Channel],
    preferences: Preferences<'a>,
    index: Index,
    cran_index: Option<String>,
    python: String,
    /// Such as `4.3`, if it is stated or locked.
    r_series: Option<String>,
    /// What the project and other packages demand, by key.
    demands: BTreeMap<String, Need>,
    /// Wheels and R source packages that need no new download.
    known: Vec<Package>,
    /// The keys of the dependencies of wheels and R source packages, by file name.
    dependencies: BTreeMap<String, Vec<String>>,
    relaxed: Relaxed,
    /// The stated bounds of the packages that may have a later version instead, by key.
    widened: BTreeMap<String, String>,
}

#[derive(Default)]
struct Selection {
    specs: BTreeSet<String>,
    /// By key, with the version and the extras of those that no channel serves.
    visited: BTreeMap<String, Option<(Version, Vec<String>)>>,
    /// Wheels and R source packages, each after its dependencies.
    others: Vec<Package>,
    /// A demand that an earlier choice does not meet. It ends the round.
    unmet: Option<Need>,
}

impl<'a> Resolver<'a> {
    pub(crate) fn new(
        session: &'a Session<'a>,
        channels: &'a [Channel],
        preferences: Preferences<'a>,
    ) -> Result<Self, Error> {
        session.fetch_from(channels, [Package::installer()])?;
        let r = version_in(preferences.locked, "r-base").filter(|_| preferences.keeps_versions);
        Ok(Self {
            session,
            channels,
            preferences,
            index: Index::download(session, channels)?,
            cran_index: None,
            python: version_in(preferences.locked, "python").unwrap_or(LIKELY_PYTHON).into(),
            r_series: r.map(|version| Version::of(version).series()),
            demands: BTreeMap::new(),
            known: preferences.locked.to_vec(),
            dependencies: BTreeMap::new(),
            relaxed: Relaxed::new(),
            widened: BTreeMap::new(),
        })
    }

    pub(crate) fn resolve(
        mut self,
        needs: Vec<Need>,
    ) -> Result<(BTreeSet<Requirement>, Vec<Package>), Error> {
        for need in needs.iter().filter(|need| need.bounds.starts_with('=')) {
            let version = need.bounds.trim_matches(['=', '*', '.']);
            match need.name.as_str() {
                "r-base" if version.contains('.') => {
                    self.r_series = Some(Version::of(version).series())
                }
                "python" if version.contains('.') => self.python = version.into(),
                _ => {}
            }
        }
        let mut needs = self.without_absent_guesses(needs)?;
        let is_pin = |need: &Need| {
            need.format != PackageFormat::Conda
                && need.certainty == Certainty::Stated
                && need.bounds.starts_with("==")
        };
        for need in needs.iter_mut().filter(|need| is_pin(need)) {
            let is_unserved = self.in_channels(need)?.is_none_or(|name| {
                version_in(self.preferences.locked, &name).is_some_and(|locked| {
                    self.preferences.keeps_versions && !Version::of(locked).is_within(&need.bounds)
                })
            });
            if is_unserved {
                self.widen(need)?;
            }
        }
        let mut result = self.settle(&needs);
        if matches!(result, Err(Error::Conflict { .. })) {
            self.relaxed = exports::relax(&self.index, &needs)?;
            if !self.relaxed.is_empty() {
                self.session.note("The channels cannot match all exported versions.".into());
                result = self.settle(&needs);
            }
        }
        let (records, others) = match result {
            // A channel builds each version only for the libraries of its time.
            Err(Error::Conflict { keeps_versions: false, .. }) if needs.iter().any(is_pin) => {
                self.session.note(
                    "The channels' builds of the stated versions conflict; trying PyPI and CRAN."
                        .into(),
                );
                for need in needs.iter_mut().filter(|need| is_pin(need)) {
                    if !self.widen(need)? {
                        need.certainty = Certainty::Direct;
                    }
                }
                self.settle(&needs)?
            }
            result => result?,
        };
        needs.retain(|need| need.applies(&self.python, ""));
        self.report_late(&records);
        for change in exports::changes(&self.relaxed, &records) {
            self.session.note(change);
        }
        let mut requirements = BTreeSet::new();
        for need in needs {
            let is_other = others.iter().any(|package| key_of(package) == need.key());
            let bounds = self.widened.get(&need.key()).unwrap_or(&need.bounds).clone();
            requirements.insert(match self.in_channels(&need)?.filter(|_| !is_other) {
                Some(name) => {
                    Need { format: PackageFormat::Conda, name, bounds, ..need }.requirement()
                }
                None => Need { bounds, ..need }.requirement(),
            });
        }
        // A channel's copy of such a package would mix its files with those of the chosen version.
        let replaced: BTreeSet<_> = others.iter().map(key_of).collect();
        let mut packages = Vec::new();
        for record in &records {
            let package = record.package()?;
            if !record.is_library() || record.name == "pip" || !replaced.contains(&key_of(&package))
            {
                packages.push(package);
            }
        }
        packages.extend(self.in_installation_order(others, &records));
        self.report_widened(&packages);
        Ok((requirements, packages))
    }

    /// An old `pip freeze` pins many versions that never had a wheel. Lets a channel serve such a
    /// pin within its major version, and returns whether one can.
    fn widen(&mut self, pin: &mut Need) -> Result<bool, Error> {
        let version = pin.bounds.trim_matches(['=', '*', '.']);
        let next_major = Version::of(version).part(0).saturating_add(1);
        let wider = Need { bounds: format!(">={version},<{next_major}"), ..pin.clone() };
        let can_widen = pin.format == PackageFormat::Wheel
            && self.in_channels(&wider)?.is_some()
            && pypi::has_only_source(&pypi::list(self.session, &pin.name)?, &pin.bounds);
        if can_widen {
            self.widened.insert(pin.key(), pin.bounds.clone());
            *pin = wider;
        }
        Ok(can_widen)
    }

    fn report_widened(&self, packages: &[Package]) {
        for package in packages {
            let (name, version) = package.name_and_version();
            if let Some(bounds) = self.widened.get(&key_of(package))
                && !Version::of(version).is_within(bounds)
            {
                self.session.note(format!(
                    "Using {name} {version} instead of {}, which has no wheel for Linux.",
                    bounds.trim_start_matches('=')
                ));
            }
        }
    }

    /// R loads a package's dependencies to install it. Those from a channel may in turn load other
    /// source packages.
    fn in_installation_order(&self, mut others: Vec<Package>, records: &[Record]) -> Vec<Package> {
        let conda_key = |name: &str| key(PackageFormat::Conda, name);
        let mut graph = BTreeMap::new();
        for record in records {
            graph.insert(conda_key(&record.name), record.dependencies().map(conda_key).collect());
        }
        for package in &others {
            graph.insert(key_of(package), self.dependencies[&package.file_name].clone());
        }
        let mut order = Vec::new();
        for package in &others {
            append_after_dependencies(key_of(package), &mut graph, &mut order);
        }
        others.sort_by_cached_key(|package| {
            let key = key_of(package);
            (package.format, order.iter().position(|other| *other == key))
        });
        others
    }

    /// The choice of wheels depends on Python's version, which depends on their dependencies.
    fn settle(&mut self, needs: &[Need]) -> Result<(Vec<Record>, Vec<Package>), Error> {
        let (mut specs, mut limits) = self.first_specs(needs)?;
        let mut tried = BTreeSet::new();
        for _ in 0..MAX_ROUNDS {
            let records = solve(self.session, &self.index, &(&specs | &limits), self.preferences)?;
            if let Some(python) = records.iter().find(|record| record.name == "python") {
                self.python = python.version.clone();
                // Otherwise two versions could take turns.
                if !tried.insert(self.python.clone()) {
                    limits.insert(format!("python =={}", self.python));
                }
            }
            let applying = needs.iter().filter(|need| need.applies(&self.python, ""));
            let applying: Vec<_> = applying.cloned().collect();
            let selection = self.select(&applying)?;
            if selection.specs == specs {
                return Ok((records, selection.others));
            }
            specs = selection.specs;
        }
        Err(self.conflict("no version of Python suits all wheels"))
    }

    fn without_absent_guesses(&self, needs: Vec<Need>) -> Result<Vec<Need>, Error> {
        let mut kept = Vec::new();
        for need in needs {
            if need.certainty == Certainty::Optional && self.in_channels(&need)?.is_none() {
                self.session
                    .note(format!("{} may load {}, which no channel has.", need.origin, need.name));
            } else {
                kept.push(need);
            }
        }
        Ok(kept)
    }

    /// The specs for the channels, and the versions of Python for which the wheels exist.
    fn first_specs(&self, needs: &[Need]) -> Result<(BTreeSet<String>, BTreeSet<String>), Error> {
        let mut specs = BTreeSet::new();
        let mut limits = BTreeSet::new();
        for need in needs.iter().filter(|need| need.applies(&self.python, "")) {
            if self.add_specs(need, &mut specs)? || need.format != PackageFormat::Wheel {
                continue;
            }
            let wheels = pypi::list(self.session, &need.name)?;
            let pythons = self.index.records("python")?;
            let all: BTreeSet<_> =
                pythons.iter().map(|python| Version::of(&python.version).series()).collect();
            let has_wheel = |series: &&String| {
                wheels.iter().any(|wheel| wheel.fits(need, &format!("{series}.99")))
            };
            let fitting: Vec<_> =
                all.iter().filter(has_wheel).map(|series| format!("{series}.*")).collect();
            if !fitting.is_empty() {
                limits.insert(format!("python {}", fitting.join("|")));
            }
        }
        Ok((specs, limits))
    }

    /// Adds the package and returns true if a channel serves it, and otherwise adds its installers.
    fn add_specs(&self, need: &Need, specs: &mut BTreeSet<String>) -> Result<bool, Error> {
        if let Some(name) = self.in_channels(need)? {
            let stated = (need.name.clone(), need.bounds.clone());
            let bounds = self.relaxed.get(&stated).unwrap_or(&need.bounds);
            // Conda has no local versions such as `+cpu`, and writes R's `1.1-26` as `1.1_26`.
            let bounds = pattern!(r"\+[[:word:].]+").replace_all(bounds, "");
            let bounds = pattern!(r"==([0-9.]+\*)").replace_all(&bounds, "$1");
            specs.insert(
                format!("{name} {}", bounds.replace("===", "==").replace('-', "_")).trim().into(),
            );
            return Ok(true);
        }
        let installers = match need.format {
            PackageFormat::Wheel => ["python", "pip"],
            PackageFormat::RSource => ["r-base", "make"],
            PackageFormat::Conda => {
                let names: Vec<_> =
                    self.channels.iter().map(|channel| channel.name.as_str()).collect();
                let r_names = self.index.names(&key(PackageFormat::RSource, &need.name));
                let next = match r_names.first().filter(|_| need.certainty != Certainty::Guessed) {
                    Some(name) => format!("for the R package, write {name}"),
                    None => {
                        let day = self.preferences.as_of.map(|day| format!(" --as-of {day}"));
                        format!(
                            "correct the name, or list your packages in environment.yml; for a \
                             PyPI package that you trust, run: \
                             polity install environment{} --add pypi:NAME",
                            day.unwrap_or_default()
                        )
                    }
                };
                return Err(Error::Unavailable {
                    reason: format!("{}, which is not in {}", need.demand(), names.join(" or ")),
                    next,
                });
            }
        };
        specs.extend(installers.map(String::from));
        // These wheels expect the libraries of a desktop.
        if pattern!("(?i)^opencv[-_](contrib[-_])?python$").is_match(&need.name) {
            specs.extend(["libgl", "libglib"].map(String::from));
        }
        Ok(false)
    }

    /// The name under which a channel serves the need.
    fn in_channels(&self, need: &Need) -> Result<Option<String>, Error> {
        let names = self.index.names(&need.key());
        if need.format == PackageFormat::Conda {
            return Ok(names.iter().find(|name| **name == need.name).or(names.first()).cloned());
        }
        // Only a wheel says what its extras are.
        if need.certainty == Certainty::Direct || !need.extras.is_empty() {
            return Ok(None);
        }
        let fits_language = |record: &Record| match (need.format, &self.r_series) {
            (PackageFormat::Wheel, _) => record.is_library_of("python"),
            (_, None) => true,
            (_, Some(series)) => {
                let mut bounds =
                    record.depends.iter().filter_map(|spec| spec.strip_prefix("r-base "));
                bounds.all(|bounds| {
                    bounds.starts_with(series)
                        || Version::of(&format!("{series}.99")).is_within(bounds)
                        || bounds.starts_with(&format!(">={series}."))
                })
            }
        };
        for name in names {
            let fits = |record: &Record| {
                Version::of(&record.version).is_within(&need.bounds) && fits_language(record)
            };
            if self.index.records(name)?.iter().any(fits) {
                return Ok(Some(name.clone()));
            }
        }
        Ok(None)
    }

    fn select(&mut self, needs: &[Need]) -> Result<Selection, Error> {
        self.demands.clear();
        for need in needs.iter().filter(|need| need.format != PackageFormat::Conda) {
            self.demand(need);
        }
        for _ in 0..MAX_ROUNDS {
            let before = self.demands.clone();
            let mut selection = Selection::default();
            for need in needs {
                self.visit(need, &mut selection, 0)?;
            }
            let Some(unmet) = selection.unmet else { return Ok(selection) };
            // The other demands may be those of the version that has to go.
            self.demands = before;
            self.demand(&unmet);
        }
        Err(self.conflict("the packages from PyPI and CRAN keep changing each other's versions"))
    }

    /// Merges a need with the others for its package.
    fn demand(&mut self, need: &Need) -> Need {
        let merged = self.demands.entry(need.key()).or_insert_with(|| need.clone());
        let before = merged.clone();
        for bound in need.bounds.split_terminator(',') {
            if !merged.bounds.split(',').any(|known| known == bound) {
                merged.bounds = format!("{},{bound}", merged.bounds).trim_start_matches(',').into();
            }
        }
        merged
            .extras
            .extend(need.extras.iter().filter(|extra| !before.extras.contains(extra)).cloned());
        if need.certainty == Certainty::Direct {
            merged.certainty = Certainty::Direct;
        }
        if *merged != before && !merged.origin.contains(&need.origin) {
            merged.origin = format!("{} with {}", merged.origin, need.origin);
        }
        merged.clone()
    }

    /// Demands all dependencies of a package, so that its bounds beat those of the packages below
    /// it. Returns a merged demand for a wheel that only the bounds of others make impossible.
    fn demand_all(
        &mut self,
        dependencies: &[Need],
        selection: &Selection,
    ) -> Result<Option<Need>, Error> {
        for need in dependencies.iter().filter(|need| need.format == PackageFormat::Wheel) {
            let earlier = self.demands.get(&need.key()).cloned();
            let merged = self.demand(need);
            if let Some(earlier) = earlier.filter(|earlier| earlier.bounds != merged.bounds)
                && !self.is_available(&merged)?
                && self.is_available(&earlier)?
                && self.is_available(need)?
            {
                return Ok(Some(merged));
            }
            // That choice ends the round, and its own bounds go with it.
            if let Some(Some((chosen, _))) = selection.visited.get(&need.key())
                && !chosen.is_within(&merged.bounds)
            {
                break;
            }
        }
        Ok(None)
    }

    fn is_available(&self, need: &Need) -> Result<bool, Error> {
        Ok(self.in_channels(need)?.is_some()
            || self.known.iter().any(|package| self.fits(package, need))
            || pypi::list(self.session, &need.name)?
                .iter()
                .any(|wheel| wheel.fits(need, &self.python)))
    }

    fn fits(&self, package: &Package, need: &Need) -> bool {
        package.format == need.format
            && key_of(package) == need.key()
            && Version::of(package.name_and_version().1).is_within(&need.bounds)
            && (need.format != PackageFormat::Wheel
                || pypi::runs_on(&package.file_name, &Version::of(&self.python)))
    }

    fn visit(&mut self, need: &Need, selection: &mut Selection, depth: usize) -> Result<(), Error> {
        if need.format == PackageFormat::Conda {
            return self.add_specs(need, &mut selection.specs).map(drop);
        }
        if depth > MAX_DEPTH {
            return Err(self.conflict("the chain of dependencies does not end"));
        }
        if selection.unmet.is_some() {
            return Ok(());
        }
        let need = self.demand(need);
        let is_in_channels = self.add_specs(&need, &mut selection.specs)?;
        if let Some(earlier) = selection.visited.get(&need.key()) {
            let is_met = earlier.as_ref().map_or(is_in_channels, |(version, extras)| {
                version.is_within(&need.bounds) && *extras == need.extras
            });
            selection.unmet = (!is_met).then_some(need);
            return Ok(());
        }
        if is_in_channels {
            selection.visited.insert(need.key(), None);
            return Ok(());
        }
        let known_before = self.known.len();
        let package = self.choose(&need)?;
        let version = Version::of(package.name_and_version().1);
        selection.visited.insert(need.key(), Some((version, need.extras.clone())));
        let path = self.session.archives.path(&package);
        let origin = &package.file_name;
        let dependencies = match package.format {
            PackageFormat::Wheel => pypi::dependencies(&path, origin, &need, &self.python)?,
            _ => cran::dependencies(&cran::description(&path, origin)?, origin)?,
        };
        self.dependencies.insert(origin.clone(), dependencies.iter().map(Need::key).collect());
        if let Some(contested) = self.demand_all(&dependencies, selection)? {
            let bounds = format!("{},<{}", need.bounds, package.name_and_version().1);
            let older = Need { bounds: bounds.trim_start_matches(',').into(), ..need };
            if !self.is_available(&older)? {
                return Err(self.conflict(&contested.demand()));
            }
            if self.known.len() > known_before {
                self.session.note(format!(
                    "{origin} needs another version of {}; trying an older wheel.",
                    contested.name
                ));
            }
            selection.unmet = Some(older);
            return Ok(());
        }
        for dependency in dependencies {
            self.visit(&dependency, selection, depth + 1)?;
        }
        selection.others.push(package);
        Ok(())
    }

    fn choose(&mut self, need: &Need) -> Result<Package, Error> {
        (self.session.on_event)(Event::Step("fetching packages that no channel has"));
        if let Some(package) = self.known.iter().find(|package| self.fits(package, need)) {
            self.session.fetch_from(self.channels, [package.clone()])?;
            return Ok(package.clone());
        }
        let Preferences { as_of, locked, keeps_versions } = self.preferences;
        if keeps_versions
            && let Some(package) = locked.iter().find(|package| key_of(package) == need.key())
        {
            return Err(self.conflict(&format!(
                "{}, but {} is locked",
                need.demand(),
                package.file_name
            )));
        }
        let package = if need.format == PackageFormat::Wheel {
            pypi::choose(self.session, need, &self.python, as_of)?
        } else {
            if self.cran_index.is_none() {
                self.session.note(format!("{}; looking for it on CRAN.", need.demand()));
                let index =
                    cran::page(self.session, "PACKAGES").map_err(|error| Error::Unavailable {
                        next: format!(
                            "check the spelling of {}; if it is right, {}",
                            need.name,
                            error.next_step()
                        ),
                        reason: error.to_string(),
                    })?;
                self.cran_index = Some(index);
            }
            let index = self.cran_index.as_deref().unwrap_or_default();
            cran::choose(self.session, index, need, self.r_series.as_deref(), as_of)?
        };
        if !self.fits(&package, need) {
            return Err(self.conflict(&need.demand()));
        }
        self.known.push(package.clone());
        Ok(package)
    }

    fn conflict(&self, reason: &str) -> Error {
        Error::Conflict {
            explanation: format!("  {reason}"),
            keeps_versions: self.preferences.keeps_versions,
        }
    }

    fn report_late(&self, records: &[Record]) {
        let late = records.iter().filter(|record| self.preferences.days_late(record) > 0);
        let late: Vec<_> =
            late.map(|record| format!("{} {}", record.name, record.version)).collect();
        if !late.is_empty() {
            self.session.note(format!(
                "These builds are newer than that day, because no older ones fit: {}.",
                late.join(", ")
            ));
        }
    }
}
