//! The requests about services.

use crate::Services;
use api::request::list::{
    BuyLicence, ChangeService, GetBoxes, GetService, GetServiceLog, ListServices, RemoveService,
    RunService,
};
use futures::FutureExt;
use node_core::RoutesTo;

pub(crate) fn routes(routes: &mut RoutesTo<'_, Services>) {
    routes.on(|services, RunService { service, order }, _| {
        services.run_service(service, *order).boxed()
    });
    routes
        .on(|services, BuyLicence { service, licence }, _| services.buy(service, *licence).boxed());
    routes.on(|services, ListServices {}, _| services.list().boxed());
    routes.on(|services, GetService { service }, call| {
        async move { services.describe_to(&call.caller, &service).await }.boxed()
    });
    routes.on(|services, ChangeService { service, change }, _| {
        services.change_service(service, change).boxed()
    });
    routes.on(|services, RemoveService { service }, call| {
        services.remove(call.node, service).boxed()
    });
    routes.on(|services, request: GetServiceLog, _| services.log(request).boxed());
    routes.on(|services, GetBoxes {}, _| services.box_support().boxed());
}
