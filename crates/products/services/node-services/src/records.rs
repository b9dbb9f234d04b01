//! Reads and changes the records of services in the cluster's state.

use crate::Services;
use api::{ApiError, Code};
use node_core::errors::{internal, unavailable};
use protocol::service::ServiceRecord;
use work::{
    Input, Work,
    service::{SERVICES, ServiceInput},
};

/// How often a change is retried because another one came first.
const ATTEMPTS: usize = 32;

pub(crate) fn no_service(name: &str) -> ApiError {
    ApiError::new(
        Code::NotFound,
        format!("there is no service named {}", protocol::printable(name, 80)),
    )
    .next("list the services with: polity service list")
}

impl Services {
    /// All records, with every change that any machine has acknowledged.
    pub(crate) async fn records(&self) -> Result<Vec<(String, ServiceRecord)>, ApiError> {
        let all =
            |work: &Work| work.services().map(|(name, it)| (name.clone(), it.clone())).collect();
        self.home().cluster.read(all).await.map_err(unavailable)
    }

    pub(crate) async fn record(&self, name: &str) -> Result<ServiceRecord, ApiError> {
        let found = self.home().cluster.read(|work| work.service(name).map(|(_, it)| it.clone()));
        found.await.map_err(unavailable)?.ok_or_else(|| no_service(name))
    }

    pub(crate) async fn change(
        &self,
        name: &str,
        change: impl Fn(&mut ServiceRecord) -> Result<(), ApiError> + Sync,
    ) -> Result<(), ApiError> {
        self.change_or_create(name, |record| {
            change(record.as_mut().ok_or_else(|| no_service(name))?)
        })
        .await
    }

    /// `change` gets the present record, if there is one. It is called again if that changes meanwhile.
    pub(crate) async fn change_or_create(
        &self,
        name: &str,
        change: impl Fn(&mut Option<ServiceRecord>) -> Result<(), ApiError> + Sync,
    ) -> Result<(), ApiError> {
        for _ in 0..ATTEMPTS {
            let read = self
                .home()
                .cluster
                .read(|work| (work.service(name).cloned(), work.services().count()));
            let (present, count) = read.await.map_err(unavailable)?;
            let (from, mut record) = present.unzip();
            change(&mut record)?;
            if from.is_none() && count >= SERVICES {
                return Err(ApiError::new(
                    Code::Busy,
                    format!("a cluster has at most {SERVICES} services"),
                )
                .next("remove one with: polity service remove NAME"));
            }
            if self.replace(name, from, record).await? {
                return Ok(());
            }
        }
        Err(ApiError::new(Code::Busy, "the service keeps changing").next("try again"))
    }

    /// Returns whether the record still had the revision `from`.
    pub(crate) async fn replace(
        &self,
        name: &str,
        from: Option<u64>,
        record: Option<ServiceRecord>,
    ) -> Result<bool, ApiError> {
        let request = getrandom::u64().map_err(internal)?;
        let input = ServiceInput { request, name: name.into(), from, record: record.map(Box::new) };
        self.home().submit_input_with_timeout(Input::Service(input)).await.map_err(unavailable)?;
        Ok(self.home().cluster.read_local(|work| work.has_applied(request)).0)
    }
}
