//! Commands to devices, with real nodes.

mod first_minute;
mod grants;
mod healing;
mod test_fleet;
mod waves;
