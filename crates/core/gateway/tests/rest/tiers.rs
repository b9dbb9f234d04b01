//! Sample answers about tiers.

use api::{
    Reply,
    request::{
        AnyAnswer, AnyRequest as Any, Request,
        list::{ChangeTiers, GetTiers, LocateContent},
    },
    tiers::{ContentLocation, Tier, TierPolicy, TierReport, TierShare, TiersInfo},
};
use std::future::ready;

pub(crate) fn answer(request: &Any) -> Option<Reply<'static, AnyAnswer>> {
    let policies = vec![TierPolicy { cold_after_ms: Some(1), ..Default::default() }];
    let tiers = vec![TierShare {
        tier: Tier::Cold,
        bytes: 2,
        recall_bytes: 1,
        pieces: Vec::new(),
        problem: None,
    }];
    Some(match request {
        Any::GetTiers(_) => {
            GetTiers::reply(ready(Ok(TiersInfo { policies, ..Default::default() })))
        }
        Any::ChangeTiers(_) => ChangeTiers::reply(ready(Ok(TierReport::default()))),
        Any::LocateContent(_) => {
            LocateContent::reply(ready(Ok(ContentLocation { tiers, ..Default::default() })))
        }
        _ => return None,
    })
}
