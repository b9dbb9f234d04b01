//! The datasets of this node. A change is durable before anybody sees it.

use crate::{dataset::Dataset, records::Records};
use concurrency::{block_in_place, lock};
use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{Arc, Mutex},
};

/// The maximum number of datasets of one node, including removed ones.
pub(crate) const MAX_DATASETS: usize = 1_000;

pub(crate) struct Registry {
    datasets: Mutex<BTreeMap<String, Arc<Dataset>>>,
    /// Locked during a whole change.
    records: Mutex<Records<Dataset>>,
}

impl Registry {
    pub(crate) fn open(dir: PathBuf) -> io::Result<Self> {
        let records = Records::<Dataset>::at(dir);
        let datasets = records.all()?.into_iter().map(|it| (it.name.clone(), Arc::new(it)));
        Ok(Self { datasets: Mutex::new(datasets.collect()), records: Mutex::new(records) })
    }

    /// An unknown name gets an empty dataset, which is offered to nobody.
    pub(crate) fn get(&self, name: &str) -> Arc<Dataset> {
        lock(&self.datasets).get(name).cloned().unwrap_or_default()
    }

    /// Includes removed datasets.
    pub(crate) fn all(&self) -> Vec<Arc<Dataset>> {
        lock(&self.datasets).values().cloned().collect()
    }

    pub(crate) fn offered(&self) -> impl Iterator<Item = Arc<Dataset>> {
        self.all().into_iter().filter(|dataset| dataset.is_offered)
    }

    /// Changes nothing if `edit` or the disk fails.
    pub(crate) fn change<E>(
        &self,
        name: &str,
        disk_error: impl FnOnce(io::Error) -> E,
        edit: impl FnOnce(&mut Dataset) -> Result<(), E>,
    ) -> Result<Arc<Dataset>, E> {
        block_in_place(|| {
            let records = lock(&self.records);
            let mut dataset = Dataset::clone(&self.get(name));
            dataset.name = name.into();
            edit(&mut dataset)?;
            records.put(name.as_bytes(), &dataset).map_err(disk_error)?;
            let dataset = Arc::new(dataset);
            lock(&self.datasets).insert(name.into(), dataset.clone());
            Ok(dataset)
        })
    }
}
