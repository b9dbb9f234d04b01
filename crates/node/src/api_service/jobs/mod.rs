//! Answers requests that order jobs, follow them, and read their results.

pub(crate) mod add_tasks;
pub(crate) mod compilations;
pub(crate) mod definition;
pub(crate) mod downloads;
pub(crate) mod finished_job;
pub(crate) mod interpreters;
pub(crate) mod keyed_orders;
pub(crate) mod listed_tables;
pub(crate) mod live_job;
pub(crate) mod order_job;
pub(crate) mod placement;
pub(crate) mod private_jobs;
pub(crate) mod programs;
pub(crate) mod requests;
pub(crate) mod results;
pub(crate) mod results_archive;
pub(crate) mod runs;
pub(crate) mod stored_receipts;
pub(crate) mod witnesses;

pub(crate) use requests::summaries;

use super::ApiService;
use node_core::RoutesTo;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    add_tasks::routes(routes);
    compilations::routes(routes);
    definition::routes(routes);
    downloads::routes(routes);
    order_job::routes(routes);
    private_jobs::routes(routes);
    programs::routes(routes);
    requests::routes(routes);
    results::routes(routes);
    runs::routes(routes);
    witnesses::routes(routes);
}
