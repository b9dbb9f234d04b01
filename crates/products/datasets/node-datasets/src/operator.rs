//! Answers the requests with which a node's operator manages its datasets.

use crate::{
    Datasets,
    dataset::{Dataset, source},
    members,
    registry::MAX_DATASETS,
    warnings,
};
use api::{
    ApiError, Code,
    datasets::{ApprovedLearner, DatasetInfo},
    request::list::{AddDataset, ChangeDataset},
};
use client::{
    text::plural,
    training::{Approval, Approvals},
};
use concurrency::{block_in_place, blocking};
use identity::{Digest, Hasher};
use node_core::errors::{internal, refused};
use protocol::datasets::{MIN_SITES, check_name, question::Decimal};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read},
    path::Path,
};

const CHUNK_BYTES: u64 = 1 << 20;
/// The names that row names get here, in R, in readr and in pandas.
const ROW_NAMES: [&str; 6] = ["column_1", "X", "rownames", "...1", "Unnamed: 0", "index"];
const ALL_ARE_PARTNERS: &str = "Every current member is a partner. Two partners that collude with \
    an asker can read individual rows. To prevent that, require an aggregator that you trust: \
    polity dataset set NAME --aggregator OWNER";

impl Datasets {
    pub(crate) async fn add(&self, request: AddDataset) -> Result<DatasetInfo, ApiError> {
        let AddDataset { dataset: name, path, settings } = request;
        check_name(&name).map_err(refused)?;
        let file = source(&path, &settings.codebook);
        let (survey, content) = blocking(move || inspect(&file)).await.map_err(internal)??;
        let ledger = self.context.home.chain.ledger();
        let roster = ledger.roster();
        let mut notes = describe_survey(&survey);
        let added = self.registry.change(&name, internal, |dataset| {
            if dataset.is_offered {
                return Err(ApiError::new(
                    Code::Duplicate,
                    format!("this node has a dataset '{name}' already"),
                )
                .next(format!(
                    "change it with 'polity dataset set', or first run: \
                     polity dataset remove {name}"
                )));
            }
            let all = self.registry.all();
            if all.len() >= MAX_DATASETS && dataset.files.is_empty() {
                let message = format!(
                    "this node has reached its limit of {MAX_DATASETS} datasets, including \
                     removed ones"
                );
                return Err(refused(message).next("use the name of a removed dataset"));
            }
            let file = BTreeSet::from([Digest::plain(path.as_bytes()), content]);
            for same in all.iter().filter(|it| !it.files.is_disjoint(&file)) {
                dataset.spent = dataset.spent.max(same.spent);
                notes.extend(same.is_offered.then(|| {
                    format!("'{}' has offered this file too. Their budgets add up.", same.name)
                }));
            }
            if settings.partners.is_empty() {
                notes.extend(
                    settings
                        .aggregators
                        .is_empty()
                        .then(|| ALL_ARE_PARTNERS.replace("NAME", &name)),
                );
                dataset.partners = roster.nodes().map(|(_, node)| node.owner).collect();
            }
            dataset.columns = survey.columns.iter().map(|column| column.name.clone()).collect();
            dataset.files.extend(file);
            dataset.budget_node = Some(self.context.me());
            (dataset.path, dataset.is_offered) = (path, true);
            dataset.apply(&settings, roster)
        })?;
        notes.extend((added.spent > Decimal::ZERO).then(|| {
            format!(
                "Earlier questions about this name or file have spent epsilon {}, which \
                 still counts.",
                added.spent
            )
        }));
        let mut info = self.info(&added);
        info.notes.splice(..0, notes);
        Ok(info)
    }

    pub(crate) fn change(&self, request: &ChangeDataset) -> Result<DatasetInfo, ApiError> {
        let ledger = self.context.home.chain.ledger();
        let mut preview = Dataset::clone(&self.registry.get(&request.dataset));
        require_offered(&preview, &request.dataset)?;
        let person = preview.codebook.person.clone();
        preview.apply(&request.settings, ledger.roster())?;
        let is_read_anew = request.settings.clear_codebook || !request.settings.codebook.is_empty();
        let survey =
            is_read_anew.then(|| block_in_place(|| survey_of(&preview.source()))).transpose()?;
        let changed = self.registry.change(&request.dataset, internal, |dataset| {
            require_offered(dataset, &request.dataset)?;
            if !preview.allow.is_subset(&dataset.allow) {
                self.drop_denied_askers(dataset).map_err(|failure| refused(failure.message))?;
            }
            if let Some(survey) = &survey {
                dataset.columns = survey.columns.iter().map(|column| column.name.clone()).collect();
            }
            if request.settings.epsilon_budget.is_some() {
                dataset.budget_node = Some(self.context.me());
            }
            dataset.apply(&request.settings, ledger.roster())
        })?;
        let mut info = self.info(&changed);
        info.notes.splice(..0, survey.iter().flat_map(describe_survey));
        info.notes.extend(exposure_note(person.as_deref(), changed.codebook.person.as_deref()));
        Ok(info)
    }

    /// An owner that was denied and is allowed again must not get its fits back. This runs before
    /// an owner is allowed, so that a damaged approval cannot stop a denial.
    fn drop_denied_askers(&self, dataset: &Dataset) -> Result<(), client::Failure> {
        let approvals = Approvals::of(&self.context.data, &dataset.name);
        for mut approval in approvals.all()? {
            if let Some(askers) = &mut approval.askers
                && askers.iter().any(|asker| !dataset.allow.contains(asker))
            {
                askers.retain(|asker| dataset.allow.contains(asker));
                approvals.add(&approval)?;
            }
        }
        Ok(())
    }

    pub(crate) fn remove(&self, name: &str) -> Result<(), ApiError> {
        let withdraw = |dataset: &mut Dataset| {
            require_offered(dataset, name)?;
            dataset.withdraw();
            self.trainer.forget(name).map_err(internal)
        };
        self.registry.change(name, internal, withdraw).map(drop)
    }

    pub(crate) fn list(&self) -> Vec<DatasetInfo> {
        self.registry.offered().map(|dataset| self.info(&dataset)).collect()
    }

    pub(crate) fn describe(&self, name: &str) -> Result<DatasetInfo, ApiError> {
        let dataset = self.registry.get(name);
        require_offered(&dataset, name)?;
        let mut info = DatasetInfo { log: dataset.log.clone(), ..self.info(&dataset) };
        if info.problem.is_none() && dataset.codebook.person.is_some() {
            // Only the operator may see the line in which a person repeats.
            let survey = block_in_place(|| dataset.source().survey());
            info.problem = survey.err().map(|error| error.to_string());
        }
        Ok(info)
    }

    fn info(&self, dataset: &Dataset) -> DatasetInfo {
        let ledger = self.context.home.chain.ledger();
        let (roster, me, name) = (ledger.roster(), self.context.me(), &dataset.name);
        let named = |owners: &BTreeSet<_>| {
            let mut all: Vec<_> = owners.iter().map(|key| members::named(roster, key)).collect();
            all.sort_by(|a, b| a.name.cmp(&b.name));
            all
        };
        let partners =
            roster.nodes().filter(|(key, it)| **key == me || dataset.partners.contains(&it.owner));
        let parties: BTreeSet<_> =
            partners.filter_map(|(key, _)| roster.party_of_node(key)).collect();
        let too_few = (parties.len() < MIN_SITES).then(|| {
            format!(
                "A question needs {MIN_SITES} independent sites, and you and your partners count as \
                 {}. An invited owner becomes independent with 'polity vouch'. Accept owners that \
                 join later with: polity dataset set {name} --partner OWNER",
                parties.len()
            )
        });
        let opened = block_in_place(|| dataset.source().open().map(drop));
        let mut notes = Vec::from_iter(too_few);
        let approvals = block_in_place(|| Approvals::of(&self.context.data, name).all());
        let approvals = approvals.unwrap_or_else(|failure| {
            notes.push(format!("The approvals cannot be shown: {}.", failure.message));
            Vec::new()
        });
        notes.extend(warnings::of(dataset, &approvals));
        let approved = |approval: &Approval| {
            let mut askers = named(&dataset.allow);
            askers.retain(|asker| approval.is_for(&asker.key));
            ApprovedLearner { name: approval.name().into(), askers }
        };
        DatasetInfo {
            name: name.clone(),
            path: dataset.path.clone(),
            columns: dataset.columns.clone(),
            epsilon_budget: dataset.budget,
            epsilon_spent: dataset.spent,
            allow: named(&dataset.allow),
            partners: named(&dataset.partners),
            aggregators: named(&dataset.aggregators),
            min_cell: dataset.min_cell,
            min_total: dataset.min_total,
            exact_askers: dataset.min_cell.and(dataset.exact_askers.as_ref()).map(named),
            approvals: approvals.iter().map(approved).collect(),
            codebook: dataset.codebook.clone(),
            problem: opened.err().map(|error| error.to_string()),
            notes,
            log: Vec::new(),
        }
    }
}

fn require_offered(dataset: &Dataset, name: &str) -> Result<(), ApiError> {
    check_name(name).map_err(refused)?;
    if dataset.is_offered {
        return Ok(());
    }
    Err(ApiError::new(Code::NotFound, format!("this node has no dataset '{name}'"))
        .next("see all datasets with: polity dataset list"))
}

/// Reads the whole file, so that its operator learns of a fault before any asker does.
fn inspect(source: &tables::Source) -> Result<(tables::Survey, Digest), ApiError> {
    let path = &source.path;
    let shown = path.display();
    let unreadable = |error: io::Error| {
        refused(format!("the node cannot read {shown}: {error}"))
            .next("the file must be on the node's machine, and readable by the node's user")
    };
    if !path.is_absolute() || !path.metadata().map_err(unreadable)?.is_file() {
        return Err(refused(format!("{shown} is not the absolute path of a regular file"))
            .next("save the table as one CSV file; the node reads it again for each question"));
    }
    Ok((survey_of(source)?, digest_of(path).map_err(unreadable)?))
}

fn survey_of(source: &tables::Source) -> Result<tables::Survey, ApiError> {
    source.survey().map_err(|error| refused(format!("{}: {error}", source.path.display())))
}

fn digest_of(path: &Path) -> io::Result<Digest> {
    let (file, mut hasher, mut chunk) =
        (File::open(path)?, Hasher::new("polity dataset"), Vec::new());
    while (&file).take(CHUNK_BYTES).read_to_end(&mut chunk)? > 0 {
        hasher.part(&chunk);
        chunk.clear();
    }
    Ok(hasher.finish())
}

fn describe_survey(survey: &tables::Survey) -> Vec<String> {
    let size = match survey.rows {
        0 => "The file has no rows, so this site refuses questions until it has some.".into(),
        rows => {
            format!("The file has {}, and stays on this machine.", plural(rows as usize, "row"))
        }
    };
    let warnings = survey.warnings.iter().cloned().chain(row_names_warning(&survey.columns));
    [size].into_iter().chain(separator_warning(&survey.columns)).chain(warnings).collect()
}

/// A table with an unknown separator is read as one column of text.
fn separator_warning(columns: &[tables::ColumnSurvey]) -> Option<String> {
    let [only] = columns else { return None };
    (only.texts > only.numbers && only.name.contains([' ', '|'])).then(|| {
        "The file is read as one column, because spaces and '|' do not separate columns. If it \
         has several, save it with commas, semicolons or tabs, then remove the dataset and add \
         it again."
            .to_string()
    })
}

fn row_names_warning(columns: &[tables::ColumnSurvey]) -> Option<String> {
    let first = columns.first().filter(|column| ROW_NAMES.contains(&column.name.as_str()))?;
    Some(format!(
        "The column '{}' looks like row names. Askers can use it to select one person, even if \
         --person hides another column. Save the file without it: row.names=FALSE in R, or \
         index=False in pandas.",
        first.name
    ))
}

/// Only the current person column is hidden.
fn exposure_note(earlier: Option<&str>, current: Option<&str>) -> Option<String> {
    earlier.filter(|_| earlier != current).map(|column| {
        format!(
            "The earlier person column '{column}' is no longer hidden from askers. If it \
             identifies people, remove it from the file."
        )
    })
}

#[cfg(test)]
mod tests {
    use super::{exposure_note, row_names_warning, separator_warning};
    use tables::ColumnSurvey;

    #[test]
    fn a_table_with_an_unknown_separator_causes_a_warning() {
        let column = |name: &str, numbers: u64, texts: u64| ColumnSurvey {
            name: name.into(),
            numbers,
            texts,
            missing: 0,
        };
        assert!(separator_warning(&[column("t status sex", 0, 9)]).is_some());
        assert!(separator_warning(&[column("t|status", 0, 9)]).is_some());
        assert!(separator_warning(&[column("body weight", 9, 0)]).is_none());
        assert!(separator_warning(&[column("stage", 0, 9)]).is_none());
        assert!(separator_warning(&[column("blood group", 0, 9), column("age", 9, 0)]).is_none());
    }

    #[test]
    fn row_names_cause_a_warning() {
        for (csv, warns) in [("\"\",id\n1,1\n", true), ("age,id\n1,1\n", false)] {
            let name = tables::Reader::new(csv.as_bytes()).unwrap().columns()[0].clone();
            let column = ColumnSurvey { name, ..ColumnSurvey::default() };
            assert_eq!(row_names_warning(&[column]).is_some(), warns);
        }
    }

    #[test]
    fn only_a_replaced_person_column_gets_a_note() {
        assert!(exposure_note(Some("pid"), Some("case")).unwrap().contains("'pid'"));
        assert_eq!(exposure_note(Some("pid"), Some("pid")), None);
        assert_eq!(exposure_note(None, Some("pid")), None);
    }
}
