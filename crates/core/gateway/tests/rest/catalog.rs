//! Sample answers about the catalog, whose forms the tests of the description check.

use api::{
    AttestedRequest, CatalogStatus, EntryInfo, NameInfo, NamePage, RecordPage, ReplicaAgreement,
    ReplicaInfo, Reply, SignedRecord,
    request::{
        AnyAnswer, AnyRequest as Any, Request,
        list::{
            AddName, AddSigner, Attest, CheckName, GetCatalog, GetName, ListRecords, MergeRecord,
            RemoveName, RemoveSigner, SearchNames, SetName, SyncCatalog,
        },
    },
};
use futures::future::ok;
use identity::{Digest, PublicKey};
use protocol::{
    Height, Time,
    catalog::{EntryType, RecordNumber},
};

const KEY: PublicKey = PublicKey([3; 32]);

fn entry(name: &str) -> EntryInfo {
    EntryInfo {
        reference: name.into(),
        owner: KEY,
        name: name.into(),
        version: Some("1.2.0".into()),
        deleted: false,
        entry_type: if name == "image" { EntryType::Image } else { EntryType::Snapshot },
        cid: None,
        tags: ["raw".into()].into(),
        metadata: [("size".into(), 7.into())].into_iter().collect(),
        number: RecordNumber(5_000),
        time: Time(5),
        writer: KEY,
        holder: None,
    }
}

fn status() -> CatalogStatus {
    let peer = ReplicaInfo {
        node: KEY,
        owner_name: "ana".into(),
        state: ReplicaAgreement::Diverges,
        compared: Some(Time(5)),
        root: Some(Digest([1; 32])),
        refused: 1,
        forged: 1,
        problem: Some("a forgery".into()),
    };
    CatalogStatus {
        node: KEY,
        root: Digest([2; 32]),
        records: 1,
        deletions: 0,
        vector_clock: [(KEY.to_string(), RecordNumber(5_000))].into(),
        outdated: false,
        equivocators: vec![KEY],
        peers: vec![peer],
    }
}

pub(crate) fn answer(request: Any) -> Option<Reply<'static, AnyAnswer>> {
    Some(match request {
        Any::SetName(SetName { name, .. }) => SetName::reply(ok(entry(&name))),
        Any::AddName(AddName { name, .. }) => AddName::reply(ok(entry(&name))),
        Any::CheckName(CheckName { name }) => CheckName::reply(ok(name)),
        Any::RemoveName(RemoveName { name }) => RemoveName::reply(ok(entry(&name))),
        Any::GetName(GetName { name, .. }) => {
            let path = Vec::new();
            let lost = vec![entry(&name)];
            let versions = vec!["1.2.0".into()];
            GetName::reply(ok(NameInfo { entry: entry(&name), path, superseded: lost, versions }))
        }
        Any::SearchNames(_) => {
            SearchNames::reply(ok(NamePage { entries: vec![entry("a")], next: None }))
        }
        Any::GetCatalog(_) => GetCatalog::reply(ok(status())),
        Any::SyncCatalog(_) => SyncCatalog::reply(ok(status())),
        Any::ListRecords(_) => {
            let records = vec![SignedRecord { entry: entry("a"), record: "AA==".into() }];
            ListRecords::reply(ok(RecordPage { records, next: Some(Digest([4; 32])) }))
        }
        Any::MergeRecord(_) => MergeRecord::reply(ok(true)),
        Any::AddSigner(_) => AddSigner::reply(ok(())),
        Any::RemoveSigner(_) => RemoveSigner::reply(ok(())),
        Any::Attest(_) => {
            let tx = super::fake::tx().digest();
            Attest::reply(ok(AttestedRequest {
                tx,
                height: Height(2),
                key: "ci".into(),
                job: None,
            }))
        }
        _ => return None,
    })
}
