//! `/catalog`: snapshots, images and queries.

use super::{Call, Content, Node, Operation, Route, answer, json, route};
use crate::handlers::{HandlerResult, malformed};
use api::{
    ApiError, Code, EntryInfo, Metadata, path,
    request::list::{RemoveName, SearchNames, SetName},
};
use axum::http::Method;
use identity::PublicKey;
use objects::Cid;
use protocol::catalog::{EntryType, RecordNumber};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Pages of the catalog that one query reads to fill its answer.
const PAGES: usize = 100;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewCatalogItem {
    /// A name in the catalog.
    id: String,
    #[serde(default)]
    metadata: Metadata,
    /// Its content, if that is in the store.
    cid: Option<Cid>,
    #[serde(default)]
    tags: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct CatalogItem {
    id: String,
    #[serde(rename = "type")]
    entry_type: EntryType,
    metadata: Metadata,
    cid: Option<Cid>,
    tags: BTreeSet<String>,
    owner: PublicKey,
    /// The node that wrote the entry, and its number there.
    vector_clock: BTreeMap<String, RecordNumber>,
}

impl From<EntryInfo> for CatalogItem {
    fn from(entry: EntryInfo) -> Self {
        let EntryInfo { reference, entry_type, metadata, cid, tags, owner, writer, number, .. } =
            entry;
        let vector_clock = [(writer.to_string(), number)].into();
        Self { id: reference, entry_type, metadata, cid, tags, owner, vector_clock }
    }
}

#[derive(Deserialize, JsonSchema)]
struct CatalogQuery {
    /// `snapshots`, `images`, or another type of the catalog. Default: all.
    #[serde(rename = "type")]
    entry_type: Option<String>,
    /// Conditions on the metadata that must all hold, with spaces between them:
    /// `cluster=a size>1G`.
    q: Option<String>,
    /// Default: 100, and at most 1000.
    limit: Option<u32>,
    /// As `next` in the previous answer.
    after: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct CatalogResults {
    results: Vec<CatalogItem>,
    /// The value of `after` for further results.
    next: Option<String>,
}

pub(super) fn routes() -> Vec<Route> {
    let new = json::<NewCatalogItem>();
    let item = json::<CatalogItem>();
    let mut all = vec![route(
        Method::GET,
        "/catalog/query",
        Operation {
            id: "QueryCatalog",
            about: "Finds the entries of all owners by their type and metadata.",
            request: Content::Query(CatalogQuery::json_schema),
            answer: json::<CatalogResults>(),
        },
        query,
    )];
    for (entry_type, list, one, ids) in [
        (
            EntryType::Snapshot,
            "/catalog/snapshots",
            "/catalog/snapshots/{*id}",
            ["CreateSnapshot", "GetSnapshot", "DeleteSnapshot"],
        ),
        (
            EntryType::Image,
            "/catalog/images",
            "/catalog/images/{*id}",
            ["CreateImage", "GetImage", "DeleteImage"],
        ),
    ] {
        let about = "Registers an entry. An id that stands for something else already gets 409.";
        let create = move |call| create(entry_type, call);
        all.push(route(
            Method::POST,
            list,
            Operation { id: ids[0], about, request: new, answer: item },
            create,
        ));
        let get =
            move |call| async move { answer(&CatalogItem::from(find(entry_type, call).await?.1)) };
        all.push(route(
            Method::GET,
            one,
            Operation {
                id: ids[1],
                about: "Gets an entry.",
                request: Content::Nothing,
                answer: item,
            },
            get,
        ));
        let about = "Deletes an entry, and answers with what it was.";
        let delete = move |call| delete(entry_type, call);
        all.push(route(
            Method::DELETE,
            one,
            Operation { id: ids[2], about, request: Content::Nothing, answer: item },
            delete,
        ));
    }
    all
}

async fn create(entry_type: EntryType, call: Call) -> HandlerResult {
    let (node, NewCatalogItem { id, metadata, cid, tags }) = call.body(path::REQUEST_BYTES).await?;
    let tags = tags.into_iter().collect();
    let request = SetName { name: id, entry_type, cid, tags, metadata, ..SetName::default() };
    answer(&CatalogItem::from(node.set_once(request).await?))
}

impl Node {
    /// Sets a new name. A client that got no answer can repeat its request.
    pub(super) async fn set_once(&self, request: SetName) -> Result<EntryInfo, ApiError> {
        let SetName { name, entry_type, cid, tags, metadata, .. } = request.clone();
        match self.ask(SetName { only_if_absent: true, ..request }).await {
            Err(error) if error.code == Code::Duplicate => {
                let is_same = |it: &EntryInfo| {
                    (it.entry_type, it.cid, &it.tags, &it.metadata)
                        == (entry_type, cid, &tags, &metadata)
                };
                let same = self.entry_if_any(&name).await?.filter(is_same);
                same.ok_or_else(|| error.next("delete it first, or choose another id"))
            }
            set => set,
        }
    }
}

async fn find(entry_type: EntryType, mut call: Call) -> Result<(Node, EntryInfo), ApiError> {
    let id: String = call.path().await?;
    let entry = call.node.entry_if_any(&id).await?.filter(|it| it.entry_type == entry_type);
    let missing = || ApiError::new(Code::NotFound, format!("there is no {entry_type} {id}"));
    Ok((call.node, entry.ok_or_else(missing)?))
}

async fn delete(entry_type: EntryType, mut call: Call) -> HandlerResult {
    // An id without a version must not delete the latest version, and the next when it is repeated.
    let name = call.path().await?;
    let (node, entry) = find(entry_type, call).await?;
    node.ask(RemoveName { name }).await?;
    answer(&CatalogItem::from(entry))
}

async fn query(call: Call) -> HandlerResult {
    let CatalogQuery { entry_type, q, limit, after } = call.query()?;
    let entry_type =
        entry_type.map(|text| text.parse::<EntryType>()).transpose().map_err(malformed)?;
    let of_type = entry_type.map(|it| format!("type={it} ")).unwrap_or_default();
    let query = of_type + &about_metadata(&q.unwrap_or_default());
    let limit = limit.unwrap_or(100).min(path::ENTRIES as u32);
    let mut found = CatalogResults { results: Vec::new(), next: after };
    for _ in 0..PAGES {
        let after = found.next.take();
        let left = limit - found.results.len() as u32;
        let request = SearchNames { query: query.clone(), under: None, after, limit: Some(left) };
        let page = call.node.ask(request).await?;
        found.results.extend(page.entries.into_iter().map(CatalogItem::from));
        found.next = page.next;
        if found.next.is_none() || found.results.len() >= limit as usize {
            break;
        }
    }
    answer(&found)
}

/// Makes every condition one on the metadata, where `version` or `name` are fields like any other.
/// A word without an operator is the beginning of a name.
fn about_metadata(conditions: &str) -> String {
    let mut is_quoted = false;
    let words = conditions.split(|character: char| {
        is_quoted ^= character == '"';
        character.is_whitespace() && !is_quoted
    });
    let qualified =
        words.filter(|word| !word.is_empty()).map(|word| match word.contains(['=', '<', '>']) {
            true => format!("metadata.{}", word.trim_start_matches("metadata.")),
            false => format!("prefix={word}"),
        });
    qualified.collect::<Vec<_>>().join(" ")
}
