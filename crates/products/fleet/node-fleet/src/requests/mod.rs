//! The requests about commands and devices.

mod changes;
mod commands;
mod devices;

use crate::Fleet;
use node_core::RoutesTo;

pub(crate) fn routes(routes: &mut RoutesTo<'_, Fleet>) {
    commands::routes(routes);
    devices::routes(routes);
}
