//! Checks whether a credit between this owner and another is nearly used up.

use super::Check;
use api::{
    NodeApi,
    accounts::AccountInfo,
    request::{call, list::ListAccounts},
};
use client::text;
use protocol::accounts::{Amount, Sum};

/// Nothing if no credit is low, the node is too old for accounts, or the caller may not manage it.
pub(super) async fn checks(node: &impl NodeApi) -> Vec<Check> {
    let accounts = call(node, ListAccounts { local: true }).await.unwrap_or_default();
    accounts.iter().flat_map(check_account).collect()
}

fn check_account(info: &AccountInfo) -> Vec<Check> {
    let account = &info.account;
    let name = format!("{} (…{})", text::escape(&info.name), account.owner.short());
    let mut checks = Vec::new();
    let theirs = account.balance.max(Sum::ZERO) + account.unacknowledged;
    if let Some(limit) = account.credit_given.filter(|limit| is_nearly_used(*limit, theirs)) {
        let message = format!("{name} has used {theirs} of the credit of {limit} that you give.");
        let next = "record a payment, or raise the credit; see: polity account list";
        checks.push(Check::warn("accounts", message).next(next));
    }
    let ours = (-account.balance).max(Sum::ZERO) + info.unbilled;
    if let Some(limit) = account.credit_received.filter(|limit| is_nearly_used(*limit, ours)) {
        let message = format!("You have used {ours} of your credit of {limit} with {name}.");
        let next = "pay that owner, or ask for more credit; see: polity account list";
        checks.push(Check::warn("accounts", message).next(next));
    }
    checks
}

/// From nine tenths on. A credit of 0 is a deliberate stop, and needs no warning.
fn is_nearly_used(limit: Amount, used: Sum) -> bool {
    let limit = Sum::from(limit).0;
    limit > 0 && used.0 >= limit - limit / 10
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::PublicKey;
    use protocol::accounts::Account;

    fn warnings(balance: &str, given: Option<u64>, received: Option<u64>) -> usize {
        let account = Account {
            balance: balance.parse().unwrap(),
            credit_given: given.map(Amount::from_units),
            credit_received: received.map(Amount::from_units),
            ..Account::new(PublicKey([1; 32]))
        };
        let name = "Lab B".into();
        check_account(&AccountInfo { name, account, unbilled_tasks: 0, unbilled: Sum::ZERO }).len()
    }

    #[test]
    fn a_credit_warns_from_nine_tenths_in_either_direction() {
        assert_eq!(warnings("90", None, None), 0);
        assert_eq!(warnings("90", Some(0), None), 0);
        assert_eq!(warnings("89", Some(100), None), 0);
        assert_eq!(warnings("90", Some(100), None), 1);
        assert_eq!(warnings("90", None, Some(100)), 0);
        assert_eq!(warnings("-90", Some(100), None), 0);
        assert_eq!(warnings("-90", None, Some(100)), 1);
    }
}
