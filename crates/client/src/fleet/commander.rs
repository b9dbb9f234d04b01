//! Chooses the devices of a command, and signs and submits its order.

use crate::{
    data::DataDir, exit::Exit, failure::Failure, job::order::network_genesis, machine, owner_key,
    text,
};
use api::{
    CommandInfo, GrantStatus, NodeApi, Status, defaults, path,
    request::{
        call,
        list::{CheckGrants, GetCommand, ListDevices, OrderCommand},
    },
};
use identity::{PublicKey, SecretKey, Signed};
use objects::Cid;
use protocol::{
    Genesis, Job, Kind, Limits, NodeRequirements, Placement, Scheduling, Verification,
    fleet::{Command, DeviceInfo, GrantChain, Labels, Permission, has_labels},
};
use std::time::Duration;

/// The latest open commands that a new one is compared with.
const COMPARED_COMMANDS: usize = 16;

/// The key of a data directory, and whom it stands for.
pub struct Signer {
    pub key: SecretKey,
    /// The owner that has the key, or else the key itself.
    pub principal: PublicKey,
}

impl Signer {
    pub async fn of(node: &impl NodeApi, data: &DataDir) -> Result<Self, Failure> {
        let key = data.owner_key()?.ok_or_else(|| owner_key::missing(data))?;
        let keys = owner_key::keys_of(node, key.public()).await?;
        Ok(Self { principal: keys.map_or(key.public(), |keys| keys.owner), key })
    }
}

/// The grants in a data directory, each with what the ledger says about it.
pub async fn checked_grants(
    node: &impl NodeApi,
    data: &DataDir,
) -> Result<Vec<(GrantChain, GrantStatus)>, Failure> {
    let mut all = Vec::new();
    for chains in data.grants()?.chunks(path::FLEET_ITEMS) {
        let statuses = call(node, CheckGrants { chains: chains.to_vec() }).await?;
        all.extend(chains.iter().cloned().zip(statuses));
    }
    Ok(all)
}

/// A user who gives commands through a node: its owner, or the holder of a grant.
pub struct Commander<N> {
    pub node: N,
    pub genesis: Genesis,
    status: Status,
    signer: Signer,
    /// The grants with which the user may run commands, or could until they ended.
    grants: Vec<(GrantChain, GrantStatus)>,
    /// All devices of the network.
    pub devices: Vec<DeviceInfo>,
}

/// The devices that a command goes to.
pub struct Selection {
    pub devices: Vec<DeviceInfo>,
    /// Devices that match, but over which the user has no right.
    pub forbidden: usize,
}

/// A command before it is signed.
pub struct CommandDraft {
    pub program: Cid,
    pub table: Cid,
    pub limits: Limits,
    pub labels: Labels,
    pub timeout: Option<Duration>,
    /// Without grants.
    pub command: Command,
}

impl<N: NodeApi> Commander<N> {
    pub async fn open(node: N, data: &DataDir) -> Result<Self, Failure> {
        let status = node.status().await?;
        let genesis = network_genesis(data, &status)?;
        let signer = Signer::of(&node, data).await?;
        let mut grants = checked_grants(&node, data).await?;
        grants.retain(|(chain, status)| {
            status.holder == signer.principal && chain.last().payload.allows(&Permission::Run)
        });
        // A command stops when its grant ends, so the longest comes first.
        grants.sort_by_key(|(chain, _)| std::cmp::Reverse(chain.last().payload.until));
        let devices = call(&node, ListDevices {}).await?;
        Ok(Self { node, genesis, status, signer, grants, devices })
    }

    fn grants_for(&self, device: &DeviceInfo) -> impl Iterator<Item = &(GrantChain, GrantStatus)> {
        self.grants.iter().filter(|(chain, status)| {
            status.owner == device.owner && has_labels(&device.labels, &chain.last().payload.labels)
        })
    }

    fn may_command(&self, device: &DeviceInfo) -> bool {
        device.owner == self.signer.principal
            || self.grants_for(device).any(|(_, status)| status.refusal.is_none())
    }

    /// The user, if a command came from another submitter through another owner's node. The user
    /// can then roll it back only on its own devices.
    pub fn restricted_owner(&self, order: &Signed<Job>) -> Option<PublicKey> {
        let me = self.signer.principal;
        let home = self.devices.iter().find(|it| it.device == order.payload.home)?;
        (Job::submitter(order) != me && home.owner != me).then_some(me)
    }

    /// The wanted devices that the user may command. Those that are online come first, so that the
    /// first wave shows something, and the node that opens the waves is the last of them.
    ///
    /// # Errors
    /// If there is none.
    pub fn select(&self, is_wanted: impl Fn(&DeviceInfo) -> bool) -> Result<Selection, Failure> {
        let wanted = self.devices.iter().filter(|device| is_wanted(device)).cloned();
        let (mut devices, forbidden): (Vec<_>, Vec<_>) =
            wanted.partition(|it| self.may_command(it));
        if devices.is_empty() {
            return Err(self.nothing_selected(&forbidden));
        }
        devices.sort_by_key(|it| (it.online == Some(false), it.device == self.status.node));
        Ok(Selection { devices, forbidden: forbidden.len() })
    }

    fn nothing_selected(&self, forbidden: &[DeviceInfo]) -> Failure {
        if forbidden.is_empty() {
            return Failure::usage("no device matches")
                .next("see all devices with their labels: leave out --label, and add --dry-run");
        }
        let mut ended = forbidden.iter().flat_map(|device| self.grants_for(device));
        let reason = ended.find_map(|(_, status)| status.refusal.clone());
        let reason = reason.unwrap_or_else(|| "they belong to others".into());
        let devices = text::plural(forbidden.len(), "matching device");
        Failure::new(Exit::Refused, format!("you may command none of {devices}: {reason}")).next(
            format!("ask their owner to run: polity grant {} --may run", self.signer.principal),
        )
    }

    /// The grants that an order for these devices needs, with one from the owner of its home.
    fn needed_grants(&self, devices: &[PublicKey]) -> Vec<GrantChain> {
        let named: std::collections::BTreeSet<_> = devices.iter().collect();
        let holds = |(_, status): &&(GrantChain, GrantStatus)| status.refusal.is_none();
        let of_others = self.devices.iter().filter(|device| {
            named.contains(&device.device) && device.owner != self.signer.principal
        });
        let of_devices = of_others.filter_map(|device| self.grants_for(device).find(holds));
        let of_home =
            self.grants.iter().filter(holds).find(|(_, it)| it.owner == self.status.owner);
        let mut needed: Vec<&(GrantChain, GrantStatus)> = Vec::new();
        for grant in of_devices {
            if !needed.iter().any(|other| std::ptr::eq(*other, grant)) {
                needed.push(grant);
            }
        }
        if !needed.iter().any(|(_, status)| status.owner == self.status.owner) {
            needed.extend(of_home);
        }
        needed.into_iter().map(|(chain, _)| chain.clone()).collect()
    }

    /// Signs an order, and asks the node whether the ledger would take it.
    pub async fn sign(&self, draft: CommandDraft) -> Result<Signed<Job>, Failure> {
        let CommandDraft { program, table, limits, labels, timeout, command } = draft;
        let (Status { network, node: home, fingerprint: engine, .. }, issued) =
            (self.status.clone(), machine::now());
        let longest_ms = self.status.job_lifetime_ms;
        let lifetime_ms = defaults::lifetime_ms(timeout.map(text::as_ms), longest_ms);
        let lifetime_ms = lifetime_ms.ok_or_else(|| crate::job::order::too_long(longest_ms))?;
        let Signer { key, principal } = &self.signer;
        let needs = NodeRequirements { labels, ..NodeRequirements::default() };
        let job = Job {
            network,
            home,
            program,
            table,
            tasks: 1,
            engine,
            seed: defaults::seed(None),
            limits,
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            issued,
            expires: issued.after_ms(lifetime_ms),
            nonce: machine::nonce()?,
            terms: Scheduling { needs, ..Scheduling::default() },
            kind: Kind::Fleet,
            owner: (*principal != key.public()).then_some(*principal),
            command: Some(
                Command { grants: self.needed_grants(&command.devices), ..command }.into(),
            ),
        };
        let order = Signed::new(job, network, key);
        Job::check(&order, network).map_err(|error| Failure::usage(error.to_string()))?;
        call(&self.node, OrderCommand { order: order.clone().into(), dry_run: true }).await?;
        Ok(order)
    }

    /// The user's earlier order for the same command, if devices are at work on it or it is paused.
    pub async fn find_same(&self, order: &Job) -> Result<Option<CommandInfo>, Failure> {
        let essence = |job: &Job| {
            let mut command = *job.command.clone()?;
            // Their order depends on which devices were online.
            command.devices.sort();
            command.grants.clear();
            Some((job.program, job.table, job.limits, command))
        };
        let count = order.command.as_ref().map(|command| command.device_count());
        let mut earlier = super::list(&self.node, false).await?;
        earlier.retain(|it| it.is_open(machine::now()) && Some(it.devices) == count);
        for summary in earlier.iter().take(COMPARED_COMMANDS) {
            let Some(info) = super::find(&self.node, summary.job).await? else { continue };
            let is_active = info.status.rollout.halt.is_some() || !info.status.is_idle(info.time);
            if is_active && essence(&info.status.order.payload) == essence(order) {
                return Ok(Some(info));
            }
        }
        Ok(None)
    }

    /// Puts an order on the ledger. The node has its files.
    pub async fn submit(&self, order: Signed<Job>) -> Result<CommandInfo, Failure> {
        let job = order.payload.id();
        let ordered = call(&self.node, OrderCommand { order: order.into(), dry_run: false }).await;
        ordered.map_err(|error| match Failure::from(error) {
            failure if failure.exit == Exit::NoNode => failure.next(format!(
                "the command may still run; before you repeat it, see: polity job explain {job}"
            )),
            failure => failure,
        })?;
        Ok(call(&self.node, GetCommand { job, after: None, wait_ms: None }).await?)
    }
}
