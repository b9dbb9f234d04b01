//! What a box sees of its node: a file of configuration, an API that is also its proxy, and a port of
//! loopback for each slot that it may reach. `docs/services.md` describes them.

use super::{
    egress::{DialError, Direct},
    http::{self, Body},
    life::Prepared,
    offers::Peer,
};
use crate::services::{
    joined, lock,
    routes::{PATIENCE, RETRY_PAUSE},
    wire::{accept_all, as_stream, carry},
};
use anyhow::{Context, bail};
use containers::{BoxSpec, Sockets};
use futures::{FutureExt, future::BoxFuture};
use hyper::{Method, Request, Response, StatusCode, body::Incoming, header};
use hyper_util::rt::TokioIo;
use identity::Digest;
use protocol::{
    port::Stream,
    printable,
    service::{
        FIRST_NODE_PORT, InstanceId, InstancePath, NetworkRule, Phase,
        message::{Assignment, HostRequest, Origin},
    },
};
use serde_json::{Map, Value, json};
use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddrV4},
    sync::{Arc, Mutex},
};
use tokio::{net::TcpListener, sync::mpsc, task::JoinSet, time::Instant};

const CONFIG_PATH: &str = "/run/polity/config.json";
/// Ports for relatives and peers. They follow that of the API.
const MOST_PORTS: usize = 2_048;

/// Where the connections to a port of the box go.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Api,
    Relative(InstancePath, String),
    Peer(Peer),
    Host(String, u16),
}

/// What the configuration has promised to the box.
pub(super) struct Setup {
    token: Digest,
    config: Value,
    listeners: Vec<(SocketAddrV4, Target)>,
}

pub(super) struct BoxApi {
    prepared: Arc<Prepared>,
    sockets: Sockets,
    token: Digest,
    config: Value,
    ports: tokio::sync::Mutex<BTreeMap<Target, SocketAddrV4>>,
    new_listeners: mpsc::Sender<(TcpListener, Target)>,
}

/// What follows on a connection to the proxy after its last response.
type Sequel = Arc<Mutex<Option<BoxFuture<'static, anyhow::Result<()>>>>>;
type Refusal = (StatusCode, String);

fn node_address(number: usize) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::LOCALHOST, FIRST_NODE_PORT + number as u16)
}

impl BoxApi {
    /// Adds the configuration to a box, with the variables and addresses that go with it.
    pub(super) fn describe_in(prepared: &Prepared, spec: &mut BoxSpec) -> anyhow::Result<Setup> {
        let (assignment, token) =
            (prepared.hosted.assignment(), Digest(client::machine::entropy()?));
        let (api, mut listeners, mut parent) = (
            format!("http://{}", node_address(0)),
            vec![(node_address(0), Target::Api)],
            Map::new(),
        );
        for (slot, path) in prepared
            .slots_of_relatives
            .get(&None)
            .into_iter()
            .flatten()
            .zip(std::iter::repeat(assignment.path.parent()))
        {
            parent.insert(slot.clone(), node_address(listeners.len()).to_string().into());
            listeners.extend(
                path.map(|path| {
                    (node_address(listeners.len()), Target::Relative(path, slot.clone()))
                }),
            );
        }
        let config = json!({
            "api": api, "token": token, "service": assignment.name, "instance": assignment.path, "limits": prepared.limits,
            "networks": prepared.allowance.networks, "children": prepared.service.children.keys().collect::<Vec<_>>(),
            "parent": assignment.path.parent().map(|_| json!({ "slots": parent })),
            "restored": assignment.state.map(|state| state.taken.to_string()),
        });
        if let Some(imported) = &prepared.service.imported {
            spec.files.push((
                imported.config_path.clone(),
                client::service::celaut::configuration(&spec.env, prepared.limits),
            ));
        }
        spec.files.push((CONFIG_PATH.into(), format!("{config:#}\n").into()));
        spec.env.extend([
            ("POLITY_API".into(), api.clone()),
            ("POLITY_TOKEN".into(), token.to_string()),
        ]);
        if prepared.allowance.networks.iter().any(|rule| !matches!(rule, NetworkRule::Offered(_))) {
            let proxies = [
                ("http_proxy", &*api),
                ("https_proxy", &api),
                ("HTTPS_PROXY", &api),
                ("no_proxy", "localhost,127.0.0.1"),
            ];
            for (name, value) in proxies {
                spec.env.entry(name.into()).or_insert_with(|| value.into());
            }
        }
        let mut hosts = "127.0.0.1 localhost box\n::1 localhost\n".to_string();
        for Direct { host, address } in prepared.direct_destinations() {
            hosts += &format!("{} {host}\n", address.ip());
            spec.addresses.push(*address.ip());
            listeners.push((address, Target::Host(host, address.port())));
        }
        spec.files.push(("/etc/hosts".into(), hosts.into()));
        Ok(Setup { token, config, listeners })
    }

    /// Listens in the box, and returns the work of serving it.
    pub(super) async fn listen(
        prepared: Arc<Prepared>,
        setup: Setup,
        sockets: &Sockets,
    ) -> anyhow::Result<impl Future<Output = ()> + use<>> {
        let (Setup { token, config, listeners }, (new_listeners, mut waiting)) =
            (setup, mpsc::channel(MOST_PORTS));
        let ports = listeners
            .iter()
            .map(|(address, target)| (target.clone(), *address))
            .collect::<BTreeMap<_, _>>()
            .into();
        let api = Arc::new(Self {
            prepared,
            sockets: sockets.clone(),
            token,
            config,
            ports,
            new_listeners,
        });
        let mut tasks = JoinSet::new();
        for (address, target) in listeners {
            let listener = sockets
                .listen(address)
                .await
                .with_context(|| format!("the node cannot listen at {address} in the box"))?;
            tasks.spawn(api.clone().serve(listener, target));
        }
        Ok(async move {
            loop {
                tokio::select! {
                    Some((listener, target)) = waiting.recv() => drop(tasks.spawn(api.clone().serve(listener, target))),
                    Some(ended) = tasks.join_next() => drop(joined(ended)),
                }
            }
        })
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, target: Target) {
        accept_all(listener, |stream| {
            self.clone().serve_connection(as_stream(stream), target.clone())
        })
        .await;
    }

    async fn serve_connection(
        self: Arc<Self>,
        stream: Stream,
        target: Target,
    ) -> anyhow::Result<()> {
        let other = match target {
            Target::Relative(path, slot) => self.connect_to_relative(&path, slot).await?,
            Target::Peer(peer) => self.prepared.services.open(peer.node, peer.request()).await?,
            Target::Host(host, port) => self.prepared.dial(&host, port).await?,
            Target::Api => {
                let (sequel, refuse) =
                    (Sequel::default(), |(status, message)| http::error(status, message));
                let handle = |request| {
                    self.clone()
                        .answer(request, sequel.clone())
                        .map(move |it| it.unwrap_or_else(refuse))
                        .boxed()
                };
                http::serve(stream, &handle).await?;
                let sequel = lock(&sequel).take();
                return sequel.unwrap_or_else(|| std::future::ready(Ok(())).boxed()).await;
            }
        };
        carry(stream, other).await
    }

    /// Waits while the relative starts or moves.
    async fn connect_to_relative(
        &self,
        path: &InstancePath,
        slot: String,
    ) -> anyhow::Result<Stream> {
        let (Prepared { hosted, services, .. }, deadline) =
            (&*self.prepared, Instant::now() + PATIENCE);
        let host_in = |assignment: &Assignment| assignment.relatives.get(path).map(|it| it.host);
        loop {
            let host = host_in(&hosted.assignment()).context("the relative has ended")?;
            if let Some((node, epoch)) = host {
                let request = HostRequest::Connect {
                    instance: InstanceId { epoch, ..hosted.id },
                    slot: slot.clone(),
                    from: Origin::Relative,
                };
                tokio::select! {
                    opened = services.open(node, request) => if opened.is_ok() { return opened },
                    () = hosted.until(|it, _| (host_in(it) != Some(host)).then_some(())) => {}
                }
            }
            if Instant::now() > deadline {
                bail!("the relative does not answer");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
        sequel: Sequel,
    ) -> Result<Response<Body>, Refusal> {
        if request.uri().host().is_some() {
            return self.forward(request, sequel).await;
        }
        let token = request
            .headers()
            .get(header::AUTHORIZATION)
            .and_then(|it| it.to_str().ok()?.strip_prefix("Bearer "));
        if token.is_none_or(|token| {
            Digest::plain(token.as_bytes()) != Digest::plain(self.token.to_string().as_bytes())
        }) {
            return Err((
                StatusCode::UNAUTHORIZED,
                "send 'Authorization: Bearer' with the value of POLITY_TOKEN".into(),
            ));
        }
        let answer =
            match (request.method(), &request.uri().path().split('/').collect::<Vec<_>>()[..]) {
                (&Method::GET, ["", "v1", "self"]) => self.config.clone(),
                (&Method::PUT, ["", "v1", "children", child]) => self.start_child(child).await?,
                (&Method::DELETE, ["", "v1", "children", token]) => self.stop_child(token)?,
                (&Method::GET, ["", "v1", "networks", network, "peers"]) => {
                    self.peers(network).await?
                }
                _ => {
                    return Err((
                        StatusCode::NOT_FOUND,
                        "the node has no such request for services".into(),
                    ));
                }
            };
        Ok(http::json(StatusCode::OK, &answer))
    }

    /// Acts as a proxy of HTTP (RFC 9110, section 9.3.6; RFC 9112, section 3.2.2).
    async fn forward(
        &self,
        mut request: Request<Incoming>,
        sequel: Sequel,
    ) -> Result<Response<Body>, Refusal> {
        let (uri, failed) = (request.uri().clone(), |error: anyhow::Error| {
            (StatusCode::BAD_GATEWAY, format!("{error:#}"))
        });
        if uri.scheme_str().is_some_and(|scheme| scheme != "http") {
            return Err((
                StatusCode::BAD_REQUEST,
                "ask for other schemes than http with CONNECT".into(),
            ));
        }
        let (host, port) = (uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(80));
        // Not every program heeds `no_proxy`, and asks here for what listens in its own box.
        let dialed = if ["localhost", "127.0.0.1"].contains(&host)
            && let Ok(stream) = self.sockets.connect(port).await
        {
            Ok(as_stream(stream))
        } else {
            self.prepared.dial(host, port).await
        };
        let server = dialed.map_err(|error| match error {
            DialError::Forbidden(reason) => (StatusCode::FORBIDDEN, reason),
            DialError::Failed(error) => failed(error),
        })?;
        if request.method() == Method::CONNECT {
            let upgrade = hyper::upgrade::on(request);
            *lock(&sequel) = Some(
                async move { carry(as_stream(TokioIo::new(upgrade.await?)), server).await }.boxed(),
            );
            return Ok(Response::new(Body::Left(Default::default())));
        }
        *request.uri_mut() = uri.path_and_query().cloned().map(Into::into).unwrap_or_default();
        ["proxy-connection", "proxy-authorization"]
            .into_iter()
            .for_each(|name| drop(request.headers_mut().remove(name)));
        let (response, connection) =
            http::send(server, request.map(Body::Right)).await.map_err(failed)?;
        // The body still comes over this connection.
        *lock(&sequel) = Some(
            async move {
                drop(connection);
                Ok(())
            }
            .boxed(),
        );
        Ok(response.map(Body::Right))
    }

    /// The address in the box whose connections go to a target.
    async fn address_of(&self, target: Target) -> Result<String, Refusal> {
        let mut ports = self.ports.lock().await;
        if !ports.contains_key(&target) {
            let address = node_address(ports.len());
            let listen = async {
                anyhow::ensure!(
                    ports.len() < MOST_PORTS,
                    "the box has used all {MOST_PORTS} ports of its node"
                );
                let listener = self
                    .sockets
                    .listen(address)
                    .await
                    .with_context(|| format!("the box has taken {address}"))?;
                self.new_listeners.try_send((listener, target.clone())).ok().context("the box ends")
            };
            listen.await.map_err(|error| (StatusCode::CONFLICT, format!("{error:#}")))?;
            ports.insert(target.clone(), address);
        }
        Ok(ports[&target].to_string())
    }

    fn token_of(&self, child: &str) -> String {
        Digest::of("polity child", &[self.token.as_bytes(), child.as_bytes()]).to_string()
    }

    /// `typed` is the name of a child, with a dot and a number if it has several instances.
    async fn start_child(&self, typed: &str) -> Result<Value, Refusal> {
        let Prepared { hosted, service, slots_of_relatives, .. } = &*self.prepared;
        let (name, number) = typed.split_once('.').unwrap_or((typed, "0"));
        let count = service.children.get(name).map_or(0, |child| child.count);
        let Some(number) = number.parse::<u16>().ok().filter(|number| *number < count) else {
            let reason = format!(
                "it asked for the child {}, which it has not declared",
                printable(typed, 80)
            );
            hosted.note(None, reason.clone());
            return Err((StatusCode::FORBIDDEN, reason));
        };
        let (child, start) = (format!("{name}.{number}"), hosted.status().starts);
        let path = hosted.assignment().path.child(&child);
        hosted.update(|status| status.children.extend([child.clone()]));
        let settled = hosted.until(|assignment, _| {
            let found =
                assignment.relatives.get(&path).filter(|it| it.parent_start == Some(start))?;
            matches!(found.phase, Phase::Running | Phase::Failing | Phase::Waiting)
                .then(|| found.clone())
        });
        let found = settled.await;
        if found.phase != Phase::Running {
            return Err((
                StatusCode::SERVICE_UNAVAILABLE,
                format!("the child {child} does not run: {}", found.reason),
            ));
        }
        let mut slots = Map::new();
        for slot in slots_of_relatives.get(&Some(name.into())).into_iter().flatten() {
            slots.insert(
                slot.clone(),
                self.address_of(Target::Relative(path.clone(), slot.clone())).await?.into(),
            );
        }
        let (token, restored) =
            (self.token_of(&child), found.restored.map(|time| time.to_string()));
        Ok(json!({ "child": child, "token": token, "slots": slots, "restored": restored }))
    }

    fn stop_child(&self, token: &str) -> Result<Value, Refusal> {
        let hosted = &self.prepared.hosted;
        let child =
            hosted.status().children.into_iter().find(|child| self.token_of(child) == token);
        let child = child.ok_or((StatusCode::NOT_FOUND, "no child has this token".into()))?;
        hosted.update(|status| status.children.retain(|it| *it != child));
        Ok(json!({ "child": child }))
    }

    async fn peers(&self, network: &str) -> Result<Value, Refusal> {
        if !self.prepared.allowance.allows(&NetworkRule::Offered(network.into())) {
            let reason = format!(
                "it asked for the network {}, which --allow-network does not name",
                printable(network, 80)
            );
            self.prepared.hosted.note(None, reason.clone());
            return Err((StatusCode::FORBIDDEN, reason));
        }
        let found = self
            .prepared
            .find_peers(network)
            .await
            .map_err(|error| (StatusCode::BAD_GATEWAY, format!("{error:#}")))?;
        let mut peers = Vec::new();
        for peer in found {
            peers.push(json!({ "owner": peer.instance.owner, "address": self.address_of(Target::Peer(peer)).await? }));
        }
        Ok(json!({ "peers": peers }))
    }
}
