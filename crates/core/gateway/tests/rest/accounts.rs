//! Sample answers about accounts.

use api::{
    Reply,
    accounts::AccountInfo,
    request::{
        AnyAnswer, AnyRequest as Any, Request,
        list::{ChangeAccount, ListAccounts},
    },
};
use identity::PublicKey;
use protocol::accounts::{Account, Sum};
use std::future::ready;

pub(crate) fn answer(request: &Any) -> Option<Reply<'static, AnyAnswer>> {
    let account = Account { balance: Sum(-1), ..Account::new(PublicKey([3; 32])) };
    let info = AccountInfo { name: "Lab B".into(), account, unbilled_tasks: 1, unbilled: Sum(7) };
    Some(match request {
        Any::ListAccounts(_) => ListAccounts::reply(ready(Ok(vec![info]))),
        Any::ChangeAccount(_) => ChangeAccount::reply(ready(Ok(info))),
        _ => return None,
    })
}
