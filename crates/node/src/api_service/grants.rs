//! The requests about devices and grants.

use super::ApiService;
use api::{ApiError, Code, GrantStatus, GrantToken, request::Caller};
use futures::{StreamExt, TryStreamExt, stream};
use identity::{PublicKey, Signed};
use ledger::{Ledger, Refusal};
use protocol::{
    Time, Tx,
    fleet::{
        DeviceInfo, EdgeVoucher, FLEET_RULES, FleetTx, GrantChain, HolderProof, Labels, Revocation,
    },
};

/// Vouchers that wait for the ledger at the same time.
const VOUCHERS_AT_ONCE: usize = 256;

impl ApiService {
    pub(super) fn list_devices(&self) -> Vec<DeviceInfo> {
        let is_online = self.fleet.presence();
        let with_presence = |info: DeviceInfo| DeviceInfo { online: is_online(&info), ..info };
        self.home.chain.ledger().devices().map(with_presence).collect()
    }

    pub(super) async fn add_edge_devices(
        &self,
        mut devices: Vec<PublicKey>,
        labels: Labels,
    ) -> Result<(), ApiError> {
        devices.sort();
        devices.dedup();
        protocol::check_labels(&labels)
            .map_err(|error| ApiError::new(Code::Refused, error.to_string()))?;
        self.home.require_rules(FLEET_RULES).await?;
        let add = |device| self.vouch_for(device, Some(self.me()), labels.clone());
        stream::iter(devices).map(Ok).try_for_each_concurrent(VOUCHERS_AT_ONCE, add).await
    }

    pub(super) async fn remove_edge_device(&self, device: PublicKey) -> Result<(), ApiError> {
        if self.home.chain.ledger().device(&device).is_none_or(|info| info.via.is_none()) {
            return Err(ApiError::new(Code::NotFound, format!("{device} is no edge device"))
                .next("see which there are with: polity edge list"));
        }
        self.vouch_for(device, None, Labels::new()).await
    }

    async fn vouch_for(
        &self,
        device: PublicKey,
        node: Option<PublicKey>,
        labels: Labels,
    ) -> Result<(), ApiError> {
        let ((_, key), ledger) = (self.owner_key()?, self.home.chain.ledger());
        let last = ledger.edge_voucher(&device).map_or(Time(0), |last| last.payload.issued);
        let issued = ledger.next_time(self.home.clock.now()).max(last.after_ms(1));
        let voucher = EdgeVoucher { device, node, labels, issued };
        let voucher = Signed::new(voucher, ledger.network(), &key);
        let tx = Tx::from(FleetTx::Edge(voucher.clone()));
        let is_final = |ledger: &Ledger| ledger.edge_voucher(&device) == Some(&voucher);
        self.submit_until_final(&tx, is_final).await
    }

    pub(super) fn check_grants(&self, chains: &[GrantChain]) -> Vec<GrantStatus> {
        let ledger = self.home.chain.ledger();
        let status = |chain: &GrantChain| GrantStatus {
            owner: ledger.principal(&chain.root_key()),
            holder: ledger.principal(&chain.last().payload.holder),
            refusal: self.check_chain(&ledger, chain).err().map(|refusal| refusal.to_string()),
            revoked: matches!(
                ledger.check_grants(chain, ledger.tip().time),
                Err(ledger::Refusal::GrantRevoked(_))
            ),
        };
        chains.iter().map(status).collect()
    }

    /// The owner from whom a chain comes, if it holds now.
    fn check_chain(&self, ledger: &Ledger, chain: &GrantChain) -> Result<PublicKey, Refusal> {
        chain.check(ledger.network())?;
        ledger.check_grants(chain, ledger.next_time(self.home.clock.now()))
    }

    pub(super) async fn revoke_grant(
        &self,
        revocation: Signed<Revocation>,
    ) -> Result<(), ApiError> {
        let chain = revocation.payload.chain.clone();
        let tx = Tx::from(FleetTx::Revoke(revocation));
        let checked = self.home.chain.check(&tx);
        checked.map_err(|error| ApiError::new(Code::BadSignature, error.to_string()))?;
        self.home.require_rules(chain.rules()).await?;
        let has_ended = |ledger: &Ledger| {
            let refusal = ledger.check_grants(&chain, ledger.tip().time).err();
            matches!(refusal, Some(Refusal::GrantRevoked(_) | Refusal::GrantExpired { .. }))
        };
        self.submit_until_final(&tx, has_ended).await
    }

    /// The rights that a token gives on this node: those of its grant, if that comes from the node's
    /// owner and holds now.
    pub(super) fn caller_of(&self, GrantToken(proof): &GrantToken) -> Result<Caller, ApiError> {
        let refuse = |reason: &dyn std::fmt::Display| {
            ApiError::new(Code::Unauthorized, format!("the token does not hold: {reason}")).next(
                "accept another grant with --api, or ask the owner of this node for a new one",
            )
        };
        let (ledger, HolderProof { chain, issued }) = (self.home.chain.ledger(), &proof.payload);
        proof.check(ledger.network()).map_err(|_| refuse(&"it is not signed for this network"))?;
        let owner = self.check_chain(&ledger, chain).map_err(|refusal| refuse(&refusal))?;
        let holder = ledger.check_signer(&proof.by, *issued).map_err(|refusal| refuse(&refusal))?;
        let grant = &chain.last().payload;
        if holder != ledger.principal(&grant.holder) {
            return Err(refuse(&Refusal::NotTheHolder(proof.by)));
        }
        if ledger.roster().node(&self.me()).map(|node| node.owner) != Some(owner) {
            return Err(refuse(&"its grant comes from another owner than this node's"));
        }
        Ok(Caller::of_grant(holder, grant.clone()))
    }
}
