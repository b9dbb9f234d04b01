//! The requests about devices.

use crate::Fleet;
use api::{
    ApiError, Code,
    request::list::{AddEdgeDevices, ListDevices, RemoveEdgeDevice},
};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use identity::{PublicKey, Signed};
use ledger::Ledger;
use node_core::RoutesTo;
use protocol::{
    Time, Tx,
    fleet::{DeviceInfo, EdgeVoucher, FLEET_RULES, FleetTx, Labels},
};

/// Vouchers that wait for the ledger at the same time.
const VOUCHERS_AT_ONCE: usize = 256;

pub(super) fn routes(routes: &mut RoutesTo<'_, Fleet>) {
    routes.on(|fleet, ListDevices {}, _| fleet.list_devices().map(Ok).boxed());
    routes.on(|fleet, AddEdgeDevices { devices, labels }, _| {
        fleet.add_edge_devices(devices, labels).boxed()
    });
    routes.on(|fleet, RemoveEdgeDevice { device }, _| fleet.remove_edge_device(device).boxed());
}

impl Fleet {
    async fn list_devices(&self) -> Vec<DeviceInfo> {
        self.context.survey(self.context.remote_nodes()).await;
        let is_online = self.presence();
        let with_presence = |info: DeviceInfo| DeviceInfo { online: is_online(&info), ..info };
        self.home().chain.ledger().devices().map(with_presence).collect()
    }

    async fn add_edge_devices(
        &self,
        mut devices: Vec<PublicKey>,
        labels: Labels,
    ) -> Result<(), ApiError> {
        devices.sort();
        devices.dedup();
        protocol::check_labels(&labels)
            .map_err(|error| ApiError::new(Code::Refused, error.to_string()))?;
        self.home().require_rules(FLEET_RULES).await?;
        let add = |device| self.vouch_for(device, Some(self.context.me()), labels.clone());
        stream::iter(devices).map(Ok).try_for_each_concurrent(VOUCHERS_AT_ONCE, add).await
    }

    async fn remove_edge_device(&self, device: PublicKey) -> Result<(), ApiError> {
        if self.home().chain.ledger().device(&device).is_none_or(|info| info.via.is_none()) {
            return Err(ApiError::new(Code::NotFound, format!("{device} is not an edge device"))
                .next("list them with: polity edge list"));
        }
        self.vouch_for(device, None, Labels::new()).await
    }

    async fn vouch_for(
        &self,
        device: PublicKey,
        node: Option<PublicKey>,
        labels: Labels,
    ) -> Result<(), ApiError> {
        let ((_, key), ledger) = (self.context.owner_key()?, self.home().chain.ledger());
        let last = ledger.edge_voucher(&device).map_or(Time(0), |last| last.payload.issued);
        let issued = ledger.next_time(self.home().clock.now()).max(last.after_ms(1));
        let voucher = EdgeVoucher { device, node, labels, issued };
        let voucher = Signed::new(voucher, ledger.network(), &key);
        let tx = Tx::from(FleetTx::Edge(voucher.clone()));
        let is_final = |ledger: &Ledger| ledger.edge_voucher(&device) == Some(&voucher);
        self.context.submit_until_final(&tx, is_final).await
    }
}
