//! Which edge devices count as online. A device that has lost its connection gets time to return,
//! because clients stop waiting for a device that is offline.

use identity::PublicKey;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// After a last will. A broker that shuts down may send all wills just before it disconnects.
const WILL_GRACE: Duration = Duration::from_secs(2);
/// After the node has lost the broker: time for a restart, and for both sides to connect again.
const BROKER_GRACE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct OnlineDevices {
    connected: BTreeSet<PublicKey>,
    /// Since when each device is away, and how long it may be.
    away: BTreeMap<PublicKey, (Instant, Duration)>,
}

impl OnlineDevices {
    /// Takes the connected devices if they have changed, and returns the online ones if they may have.
    pub(super) fn update(
        &mut self,
        connected: Option<BTreeSet<PublicKey>>,
        now: Instant,
    ) -> Option<BTreeSet<PublicKey>> {
        let (has_changed, away_before) = (connected.is_some(), self.away.len());
        if let Some(connected) = connected {
            let gone = self.connected.difference(&connected);
            self.away.extend(gone.map(|device| (*device, (now, WILL_GRACE))));
            self.connected = connected;
        }
        self.away.retain(|device, (since, grace)| {
            now < *since + *grace && !self.connected.contains(device)
        });
        (has_changed || self.away.len() != away_before)
            .then(|| self.connected.iter().chain(self.away.keys()).copied().collect())
    }

    /// Blames the broker for the devices that are away now.
    pub(super) fn wait_for_broker(&mut self) {
        self.away.values_mut().for_each(|(_, grace)| *grace = BROKER_GRACE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_offline_soon_after_its_will_and_a_minute_after_the_broker() {
        let one = || Some(BTreeSet::from([identity::SecretKey::from_seed([1; 32]).public()]));
        let nobody = || Some(BTreeSet::new());
        let (mut online, start) = (OnlineDevices::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(online.update(one(), at(0)), one());
        assert_eq!(online.update(nobody(), at(1)), one());
        assert_eq!(online.update(None, at(2)), None);
        assert_eq!(online.update(None, at(3)), nobody());

        online.update(one(), at(4));
        // Further failures to connect do not extend the time.
        for seconds in [10, 30, 69] {
            assert_eq!(online.update(nobody(), at(seconds)), one());
            online.wait_for_broker();
        }
        assert_eq!(online.update(None, at(70)), nobody());
    }
}
