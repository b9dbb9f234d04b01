//! The HTTP forms of the requests about datasets.

use super::cid;
use api::request::{AnyRequest, Request};
use identity::Digest;

pub(crate) fn dataset_forms() -> Vec<(AnyRequest, &'static str, &'static str)> {
    use api::{
        datasets::{Base64, DatasetSettings, SiteChoice},
        request::list,
    };
    use protocol::datasets::{
        question::{Query, Statistic},
        training::{Learner, Round},
    };
    let (name, settings, choice) =
        (|| "a".to_string(), DatasetSettings::default, SiteChoice::default);
    let query = Query { statistics: vec![Statistic::Count], ..Query::default() };
    let (checked, fresh, dry_run, model) = (false, false, true, Base64(vec![1].into()));
    let round = Round {
        fit: Digest([7; 32]),
        number: 1,
        learner: Learner::Linear,
        model: cid(),
        counters: 2,
    };
    let ask =
        list::AskStatistics { dataset: name(), query, choice: choice(), checked, fresh, dry_run };
    vec![
        (
            list::AddDataset { dataset: name(), path: "/a".into(), settings: settings() }
                .into_any(),
            "POST /v1/datasets",
            r#"{"dataset":"a","path":"/a","settings":{"epsilon_budget":null,"allow":[],"deny":[],"partners":[],"remove_partners":[],"min_cell":null}}"#,
        ),
        (list::ListDatasets {}.into_any(), "GET /v1/datasets", ""),
        (list::GetDataset { dataset: name() }.into_any(), "GET /v1/datasets/a", ""),
        (
            list::ChangeDataset { dataset: name(), settings: settings() }.into_any(),
            "POST /v1/datasets/a/changes",
            r#"{"settings":{"epsilon_budget":null,"allow":[],"deny":[],"partners":[],"remove_partners":[],"min_cell":null}}"#,
        ),
        (list::RemoveDataset { dataset: name() }.into_any(), "DELETE /v1/datasets/a", ""),
        (list::ListDatasetOffers {}.into_any(), "GET /v1/dataset-offers", ""),
        (
            ask.into_any(),
            "POST /v1/datasets/a/statistics",
            r#"{"query":{"statistics":["count"]},"choice":{"sites":[],"without":[],"aggregators":[],"partial":false},"checked":false,"fresh":false,"dry_run":true}"#,
        ),
        (
            list::RunRound { dataset: name(), round, model, choice: choice(), receipt: false }
                .into_any(),
            "POST /v1/datasets/a/rounds",
            r#"{"round":{"fit":"DIGEST","number":1,"learner":"linear","model":"CID","counters":2},"model":"AQ==","choice":{"sites":[],"without":[],"aggregators":[],"partial":false}}"#,
        ),
    ]
}
