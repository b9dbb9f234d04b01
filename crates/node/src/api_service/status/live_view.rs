//! Answers the requests that only a live view sends: news of changes, the last hour, and tokens
//! for readers.

use crate::{
    api_service::{ApiService, jobs::order_job::random_nonce},
    changes::{of_watch, paced},
};
use api::{
    ApiError, ChangeEvents, Code, GrantToken, ReadOnlyToken, Topic,
    request::list::{GetLastHour, GetSimulation, GrantReading, SetFaults},
};
use concurrency::lock;
use futures::StreamExt;
use identity::{SecretKey, Signed};
use node_core::{RoutesTo, errors::internal};
use protocol::{
    DAY_MS,
    fleet::{Grant, GrantChain, HolderProof, Labels, Permission},
};

const READING_MS: u64 = 7 * DAY_MS;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on_sync(|api, GrantReading {}, _| api.grant_reading());
    routes.on_sync(|api, GetLastHour { since }, _| Ok(lock(&api.last_hour).since(since)));
    routes.on_sync(|_, GetSimulation {}, _| Ok(None));
    routes.on_sync(|_, _: SetFaults, _| {
        Err(ApiError::new(Code::NotFound, "this network is not simulated"))
    });
}

impl ApiService {
    pub(crate) fn follow_changes(&self) -> ChangeEvents {
        paced(vec![
            of_watch(self.home().chain.head(), Topic::Ledger),
            of_watch(self.context.restrictions.watch(), Topic::Peers),
            of_watch(self.home().cluster.watch_applied(), Topic::Work),
            self.home().streams.events().map(|_| Topic::Peers).boxed(),
        ])
    }

    /// Grants reading to a new key, which signs one token and is forgotten.
    fn grant_reading(&self) -> Result<ReadOnlyToken, ApiError> {
        let (_, owner_key) = self.context.owner_key()?;
        let holder = SecretKey::from_seed(random_nonce()?.0);
        let network = self.home().chain.network();
        let issued = self.home().clock.now();
        let until = issued.after_ms(READING_MS);
        let grant = Grant {
            holder: holder.public(),
            may: [Permission::Read].into(),
            labels: Labels::default(),
            issued,
            until,
            parent: None,
            limits: Default::default(),
        };
        let chain = GrantChain::sign(None, grant, network, &owner_key).map_err(internal)?;
        self.context.data.keep_grant(&chain).map_err(internal)?;
        let grant = chain.id();
        let proof = Signed::new(HolderProof { chain, issued }, network, &holder);
        Ok(ReadOnlyToken { token: GrantToken(proof).to_string(), grant, until })
    }
}
