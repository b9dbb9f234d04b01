//! No allowed setting makes the network panic.

use crate::support::{QUIC, TCP, config, node, pair, within};
use futures::future::join_all;
use network::{Config, DhtNetwork, contract};
use serde_json::Value;

/// In ascending order. The last one is the largest number of TOML.
const EXTREMES: [u64; 5] = [0, 1, 1 << 16, u32::MAX as u64, i64::MAX as u64];

/// The JSON pointers of all numeric settings.
fn numeric_settings() -> Vec<String> {
    fn below(path: String, value: &Value) -> Vec<String> {
        match value {
            Value::Number(_) => vec![path],
            Value::Object(fields) => {
                fields.iter().flat_map(|(name, it)| below(format!("{path}/{name}"), it)).collect()
            }
            _ => Vec::new(),
        }
    }
    below(String::new(), &serde_json::to_value(Config::default()).unwrap())
}

/// The settings with one other value; `None` if the network refuses the value.
fn with(settings: &Config, path: &str, value: u64) -> Option<Config> {
    let mut json = serde_json::to_value(settings).unwrap();
    *json.pointer_mut(path).unwrap() = value.into();
    let mut settings: Config = serde_json::from_value(json).ok()?;
    settings.providers.table = DhtNetwork::Own;
    settings.guests.allowed = true;
    settings.check().is_ok().then_some(settings)
}

#[tokio::test]
async fn a_node_starts_and_ends_with_every_allowed_extreme() {
    for path in &numeric_settings() {
        join_all(EXTREMES.map(|value| async move {
            let Some(settings) = with(&config(QUIC), path, value) else { return };
            let ended = node(1, settings).await.service.shutdown().await;
            assert_eq!(ended, Ok(()), "{path} = {value}");
        }))
        .await;
    }
}

#[tokio::test]
async fn nodes_work_with_very_large_settings() {
    for listen in [QUIC, TCP] {
        let mut settings = config(listen);
        for path in numeric_settings() {
            let largest = EXTREMES
                .iter()
                .rev()
                .find_map(|value| with(&settings, &path, *value).filter(|_| *value > 1));
            settings = largest.unwrap_or(settings);
        }
        let (a, b) = pair(settings).await;
        within("the contract", contract::streams(&a.network, &b.network)).await;
        assert_eq!(a.service.shutdown().await, Ok(()));
        assert_eq!(b.service.shutdown().await, Ok(()));
    }
}
