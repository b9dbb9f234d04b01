//! Reads the data directory, settings, keys and genesis of a node before anything starts.

use crate::{config::Config, executors};
use anyhow::{Context, bail};
use client::{
    data::DataDir,
    node::{NodeOptions, NodePlan},
};
use identity::SecretKey;
use node_core::{
    clock::{SteadyClock, SystemClock},
    join::JoinError,
};
use protocol::{Genesis, Time, port::Clock};
use std::sync::Arc;

/// The identity and the settings of a node that starts.
pub(crate) struct StartupContext {
    pub(crate) options: NodeOptions,
    pub(crate) config: Config,
    pub(crate) key: SecretKey,
    /// Keys of the further executors in this process.
    pub(crate) executors: Vec<SecretKey>,
    pub(crate) owner: Option<SecretKey>,
    pub(crate) genesis: Genesis,
    pub(crate) clock: Arc<dyn Clock>,
    /// For durations: this clock never jumps.
    pub(crate) steady: Arc<dyn Clock>,
}

impl StartupContext {
    /// Reads the data directory, and creates the keys that are missing.
    ///
    /// # Errors
    /// One clear sentence that also says what to do.
    pub(crate) fn load(options: NodeOptions) -> anyhow::Result<Self> {
        let data = &options.data;
        data.create()?;
        let genesis = genesis(&options)?;
        data.keep_genesis(&genesis)?;
        let mut entropy = [[0; 32]; 2];
        entropy.iter_mut().try_for_each(|e| getrandom::fill(e)).context("no randomness")?;
        let key = data.node_key_or_new(entropy[0])?;
        let wants_owner = options
            .join
            .as_ref()
            .is_some_and(|l| l.invitation.payload.kind == protocol::InvitationKind::Owner);
        let owner =
            if wants_owner { Some(data.owner_key_or_new(entropy[1])?) } else { data.owner_key()? };
        let saved = Config::load(data.root())?;
        if is_listen_overridden(&saved, &options.listen) {
            tracing::warn!(
                listens = options.listen.join(" "),
                "[network] listen in config.toml is ignored, because --listen or settings.json \
                 names other addresses"
            );
        }
        let mut config = with_options(saved, &options)?;
        config.check(&genesis, data.root())?;
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        check_founding_time(&genesis, clock.now())?;
        if let Some(worker) = &config.slurm_worker {
            let resources = worker.resources(clock.now())?;
            config.execution.threads = resources.cpus;
            config.labels.extend(resources.labels);
        }
        if genesis.tolerated_faults() == 0 {
            tracing::warn!(
                validators = genesis.validators.len(),
                "with fewer than four validators, this network tolerates no faulty one"
            );
        }
        let executors = executors::keys(data, config.executors)?;
        let steady = Arc::new(SteadyClock::default());
        Ok(Self { options, config, key, executors, owner, genesis, clock, steady })
    }
}

/// Refuses to start while this machine's clock is before the founding, because block times begin
/// there. A polity of one founder starts nevertheless: only there may block times go back.
fn check_founding_time(genesis: &Genesis, now: Time) -> anyhow::Result<()> {
    let ahead_ms = genesis.founded.since_ms(now);
    if ahead_ms <= genesis.params.clock_drift_ms {
        return Ok(());
    }
    if genesis.founders.len() == 1 {
        tracing::warn!(%now, founded = %genesis.founded,
            "this clock is behind the founding of the network");
        return Ok(());
    }
    bail!(
        "this machine's clock says {now}, but the network was founded at {}: if this clock is \
         behind, set it; if it is right, start this node after that time, or found a new network \
         with 'polity found'",
        genesis.founded
    )
}

/// The genesis that was given, or else the one in the data directory.
fn genesis(options: &NodeOptions) -> anyhow::Result<Genesis> {
    let given = match (&options.genesis, &options.join) {
        (Some(path), None) => Some(client::data::read_genesis(path)?),
        (None, Some(line)) => Some(line.genesis.clone()),
        (None, None) => options.data.genesis()?,
        (Some(_), Some(_)) => bail!("give --genesis or --join, not both"),
    };
    given.with_context(|| {
        format!(
            "{} is not part of a network yet; start with --genesis FILE (a founder) or --join - \
             (someone who was invited, with the line on stdin)",
            options.data.root().display()
        )
    })
}

/// The settings of the data directory, overridden by the options of this start.
fn with_options(mut config: Config, options: &NodeOptions) -> anyhow::Result<Config> {
    if !options.listen.is_empty() {
        config.network.listen.clone_from(&options.listen);
    }
    config.network.announce.extend(options.announce.iter().cloned());
    for peer in &options.bootstrap {
        config.network.bootstrap.push(peer.parse()?);
    }
    if let Some(api) = options.api {
        config.gateway.addr = api;
    }
    if let Some(url) = &options.mqtt {
        config.fleet.mqtt.get_or_insert_default().url.clone_from(url);
    }
    Ok(config)
}

/// Whether `config.toml` names addresses to listen on, and other addresses override them.
fn is_listen_overridden(config: &Config, given: &[String]) -> bool {
    let listen = &config.network.listen;
    *listen != network::Config::default().listen && !given.is_empty() && listen != given
}

/// Checks the settings that a node would start with.
///
/// # Errors
/// The first setting that is wrong.
pub fn check(options: &NodeOptions) -> anyhow::Result<()> {
    with_options(Config::load(options.data.root())?, options)?
        .check(&genesis(options)?, options.data.root())
}

/// Applies the settings that concern the whole process. Call it before any thread starts.
///
/// # Errors
/// A setting is wrong, or the machine does not allow it.
pub fn prepare_process(data: &DataDir) -> anyhow::Result<()> {
    if Config::load(data.root())?.boxes.subordinate_ids {
        containers::enter_subordinate_ids().context("cannot use subordinate_ids of config.toml")?;
    }
    Ok(())
}

/// What a node in this directory would do. The directory may be missing.
///
/// # Errors
/// The first setting that is wrong.
pub fn plan(data: &DataDir) -> anyhow::Result<NodePlan> {
    let Config { mut network, storage, services, .. } = Config::load(data.root())?;
    let kept = data.settings()?.listen;
    if !kept.is_empty() {
        network.listen = kept;
    }
    network.check()?;
    Ok(NodePlan {
        listen: network.listen,
        reserve_bytes: storage.reserve_bytes,
        accepts_all_boxes: services.accept_boxes.includes(false),
    })
}

/// Whether the node would end with the same error if it were started again with the same options
/// and directory.
pub fn is_permanent(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        let join = cause.downcast_ref::<JoinError>();
        let votes = cause.downcast_ref::<consensus::Error>();
        join.is_some_and(JoinError::is_final)
            || matches!(
                votes,
                Some(consensus::Error::JournalMissing { .. } | consensus::Error::OtherBranch(_))
            )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{Founder, Params};

    /// The data directory of a founder, with this text as `config.toml`.
    fn founder(dir: &std::path::Path, settings: &str) -> NodeOptions {
        let data = DataDir::at(dir);
        let owner = data.owner_key_or_new([1; 32]).unwrap();
        let node = data.node_key_or_new([2; 32]).unwrap().public();
        let founder = Founder { node, name: "Elm".into(), addresses: Vec::new() };
        let founder = identity::Signed::new(founder, identity::NetworkId::FOUNDING, &owner);
        let founded = protocol::Time(1_700_000_000_000);
        let genesis = Genesis::found("home".into(), founded, vec![founder], 1, Params::default());
        data.keep_genesis(&genesis.unwrap()).unwrap();
        std::fs::write(dir.join(crate::config::FILE), settings).unwrap();
        NodeOptions::new(data)
    }

    #[test]
    fn api_address_of_the_start_overrides_the_config() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = founder(dir.path(), "[gateway]\naddr = \"127.0.0.1:4880\"\n");
        let of = |options: &NodeOptions| {
            with_options(Config::load(dir.path()).unwrap(), options)
                .unwrap()
                .gateway
                .addr
                .to_string()
        };
        assert_eq!(of(&options), "127.0.0.1:4880");
        options.api = Some("127.0.0.1:4881".parse().unwrap());
        assert_eq!(of(&options), "127.0.0.1:4881");
    }

    #[test]
    fn the_plan_refuses_a_network_setting_out_of_range() {
        let dir = tempfile::tempdir().unwrap();
        let options = founder(dir.path(), "[network]\nmax_upload_bytes_per_second = 5\n");
        let error = plan(&options.data).unwrap_err().to_string();
        assert!(error.contains("max_upload_bytes_per_second: must be"), "{error}");
    }

    #[test]
    fn overridden_listen_addresses_are_noticed() {
        let (one, other) = ("/ip4/0.0.0.0/udp/1/quic-v1", "/ip4/0.0.0.0/udp/2/quic-v1");
        let mut config = Config::default();
        let given = |text: &str| vec![text.to_string()];
        // The owner did not write the default.
        assert!(!is_listen_overridden(&config, &given(one)));
        config.network.listen = given(one);
        assert!(!is_listen_overridden(&config, &[]));
        assert!(!is_listen_overridden(&config, &given(one)));
        assert!(is_listen_overridden(&config, &given(other)));
    }

    #[test]
    fn founding_in_the_future_stops_several_founders_with_advice_but_not_one() {
        let founders = |count: u8| {
            let founder = |n: u8| {
                let key = |n: u8| SecretKey::from_seed([n; 32]);
                let node = key(100 + n).public();
                let founder = Founder { node, name: n.to_string(), addresses: Vec::new() };
                identity::Signed::new(founder, identity::NetworkId::FOUNDING, &key(n))
            };
            let (founders, params) = ((1..=count).map(founder).collect(), Params::default());
            Genesis::found("ahead".into(), Time(86_400_000), founders, 1, params).unwrap()
        };
        check_founding_time(&founders(1), Time(1)).unwrap();
        let refused = check_founding_time(&founders(2), Time(1)).unwrap_err().to_string();
        for given in ["1970-01-02", "set it", "found a new network"] {
            assert!(refused.contains(given), "{refused}");
        }
        let drift_ms = Params::default().clock_drift_ms;
        check_founding_time(&founders(2), Time(86_400_000 - drift_ms)).unwrap();
    }

    #[test]
    fn invalid_settings_are_found_before_anything_starts() {
        let dir = tempfile::tempdir().unwrap();
        let options = founder(dir.path(), "");
        check(&options).unwrap();
        for (settings, named) in [
            ("no_setting = 1", "no_setting"),
            ("executors = 33", "executors"),
            ("misbehave = \"silent\"", "demonstration"),
            ("[network]\naccept_queue = 0", "accept_queue"),
            ("[storage]\nreaders = 0", "readers"),
            ("[cluster]\nvoters = 4", "voters"),
            ("[gateway]\naddr = \"0.0.0.0:1\"", "loopback"),
        ] {
            std::fs::write(dir.path().join(crate::config::FILE), settings).unwrap();
            let error = format!("{:#}", check(&options).unwrap_err());
            assert!(error.contains(named), "{settings}: {error}");
        }
    }
}
