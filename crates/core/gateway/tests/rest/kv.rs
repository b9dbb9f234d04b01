//! Sample answers about keys, locks and sets.

use api::{
    Reply,
    kv::{
        Base64, CommitInfo, Consistency, Guarantee, HoldInfo, HoldKind, KeyInfo, KeyPage,
        KeyUpdates, LockInfo, LostWrite, PrefixInfo, SetInfo,
    },
    request::{AnyAnswer, AnyRequest as Any, Request, list},
};
use protocol::{Height, Time};
use std::future::ready;

fn reply<R: Request>(answer: R::Answer) -> Reply<'static, AnyAnswer> {
    R::reply(ready(Ok(answer)))
}

pub(crate) fn answer(request: &Any) -> Option<Reply<'static, AnyAnswer>> {
    let (consistency, guarantee) = (Consistency::Ledger, Guarantee::Linearizable);
    let (node, base64) = (identity::PublicKey([3; 32]), Some(Base64(vec![255].into())));
    let lost = vec![LostWrite { value: None, base64, node, time: Time(1) }];
    let absent = KeyInfo::absent("a/b", consistency, guarantee);
    let key = KeyInfo { value: Some("0.7".into()), version: 4, lost, ..absent };
    let (keys, cursor) = (vec![key.clone()], "ledger-4".to_string());
    let prefix = PrefixInfo { prefix: "a/".into(), consistency };
    let lock = LockInfo { key: "a/b".into(), fence: 2, expires: Time(9), consistency, guarantee };
    let set = SetInfo { key: "a/b".into(), members: vec!["x".into()], guarantee };
    Some(match request {
        Any::ListPrefixes(_) => reply::<list::ListPrefixes>(vec![prefix]),
        Any::CreatePrefix(_) => reply::<list::CreatePrefix>(prefix),
        Any::RemovePrefix(_) => reply::<list::RemovePrefix>(()),
        Any::GetKey(_) => reply::<list::GetKey>(key),
        Any::SetKey(_) => reply::<list::SetKey>(key),
        Any::RemoveKey(_) => reply::<list::RemoveKey>(key),
        Any::ListKeys(_) => {
            reply::<list::ListKeys>(KeyPage { keys, next: Some(key.key), cursor, guarantee })
        }
        Any::WatchKeys(_) => reply::<list::WatchKeys>(KeyUpdates { keys, cursor, guarantee }),
        Any::CommitKeys(_) => {
            let height = Some(Height(3));
            reply::<list::CommitKeys>(CommitInfo { keys, guarantee, height, pending: true })
        }
        Any::AcquireLock(_) => reply::<list::AcquireLock>(lock),
        Any::RenewLock(_) => reply::<list::RenewLock>(lock),
        Any::ReleaseLock(_) => reply::<list::ReleaseLock>(()),
        Any::ListHolds(_) => reply::<list::ListHolds>(vec![HoldInfo {
            kind: HoldKind::Lock,
            keys: vec![key.key],
            consistency,
            holder: "me".into(),
            fence: Some(2),
            since: Time(1),
            expires: Time(9),
            reason: "its lease lasts".into(),
            overdue: false,
        }]),
        Any::GetSet(_) => reply::<list::GetSet>(set),
        Any::ChangeSet(_) => reply::<list::ChangeSet>(set),
        _ => return None,
    })
}
