//! Sample answers to the requests about trust.

use api::{
    OwnerTrust, Reply, TrustInfo,
    request::{
        AnyAnswer, AnyRequest as Any, Request,
        list::{ChangeTrust, GetOwnerTrust, GetServiceTrust, GetTrust},
    },
};
use identity::PublicKey;
use protocol::{
    Time,
    trust::{
        Behaviour, Grade, Incident, Level, LevelChange, LevelReason, LevelStatus, Opinion,
        OwnerAssessment, Reputation, Subject, Suspicion, SuspicionPart, Trust,
    },
};
use std::future::ready;

pub(crate) fn answer(request: &Any) -> Option<Reply<'static, AnyAnswer>> {
    let (owner, node, time) = (PublicKey([1; 32]), PublicKey([2; 32]), Time(3));
    let status = LevelStatus {
        level: Level::Observed,
        reason: LevelReason::Suspicion { node },
        until: Some(time),
    };
    let reputation =
        Reputation { trust: Trust::FULL, own: Some(Grade::FULL), through: vec![owner] };
    let info = TrustInfo {
        owners: vec![OwnerTrust {
            owner,
            name: "bob".into(),
            is_own: false,
            status: status.clone(),
            suspicion: 200,
            strikes: 0,
            reputation: reputation.clone(),
        }],
        nodes: [(node, Level::Observed)].into(),
        opinions: vec![Opinion {
            by: owner,
            subject: Subject::Node(node),
            grade: Grade::FULL,
            time,
        }],
        ..TrustInfo::default()
    };
    Some(match request {
        Any::GetTrust(_) => GetTrust::reply(ready(Ok(info))),
        Any::ChangeTrust(_) => ChangeTrust::reply(ready(Ok(info))),
        Any::GetServiceTrust(_) => GetServiceTrust::reply(ready(Ok(reputation))),
        Any::GetOwnerTrust(_) => {
            let evidence =
                vec![Incident { time, node, behaviour: Behaviour::Delay { ms: 900, peak_ms: 9 } }];
            GetOwnerTrust::reply(ready(Ok(OwnerAssessment {
                owner,
                status: status.clone(),
                strikes: 0,
                suspicion: vec![Suspicion { part: SuspicionPart::Timing, points: 100, evidence }],
                reputation,
                rank: 1,
                nodes: Vec::new(),
                history: vec![LevelChange { owner, time, status }],
            })))
        }
        _ => return None,
    })
}
