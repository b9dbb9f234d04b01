//! Serves what a box opens: requests to the node's API, and connections to relatives, peers and hosts.
//! `docs/reference/services.md` describes them.

use super::{
    box_config::Setup,
    box_keys::KEYS_PATH,
    box_ports::{Ports, Target, node_address},
    egress::Direct,
    http::{self, Body, Refusal},
    life::PreparedInstance,
    proxy::AfterResponse,
};
use crate::{
    connections::{CONNECT_WAIT, RETRY_PAUSE},
    propagate_panic,
    wire::{accept_all, as_stream, carry},
};
use anyhow::{Context, anyhow};
use concurrency::lock;
use containers::Sockets;
use futures::{FutureExt, future::BoxFuture};
use hyper::{Method, Request, Response, StatusCode, body::Incoming, header};
use identity::Digest;
use protocol::{
    port::Stream,
    printable,
    service::{
        InstanceId, InstancePath, NetworkRule, Phase,
        message::{Assignment, HostRequest, Origin},
    },
};
use serde_json::{Map, Value, json};
use std::{net::SocketAddrV4, sync::Arc};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Mutex, mpsc},
    task::JoinSet,
    time::Instant,
};

pub(super) struct BoxApi {
    pub(super) prepared: Arc<PreparedInstance>,
    pub(super) sockets: Sockets,
    token: Digest,
    config: Value,
    ports: Mutex<Ports>,
    /// Each with the number of its port.
    new_listeners: mpsc::Sender<(TcpListener, usize)>,
}

impl BoxApi {
    /// Listens in the box, and returns the work of serving it.
    pub(super) async fn listen(
        prepared: Arc<PreparedInstance>,
        setup: Setup,
        sockets: &Sockets,
    ) -> anyhow::Result<impl Future<Output = ()> + use<>> {
        let Setup { token, config, targets, direct } = setup;
        let (new_listeners, mut waiting) = mpsc::channel(1);
        let first_ports = 0..targets.len();
        let ports = Mutex::new(Ports::new(targets));
        let api = Arc::new(Self {
            prepared,
            sockets: sockets.clone(),
            token,
            config,
            ports,
            new_listeners,
        });
        let mut tasks = JoinSet::new();
        for number in first_ports {
            tasks.spawn(api.clone().serve_port(api.bind(node_address(number)).await?, number));
        }
        for Direct { host, address } in direct {
            let prepared = api.prepared.clone();
            let dial = move |stream: TcpStream| {
                let prepared = prepared.clone();
                let host = host.clone();
                async move {
                    carry(as_stream(stream), prepared.dial(&host, address.port()).await?).await
                }
            };
            tasks.spawn(accept_all(api.bind(address).await?, dial));
        }
        Ok(async move {
            loop {
                tokio::select! {
                    Some((listener, number)) = waiting.recv() => {
                        tasks.spawn(api.clone().serve_port(listener, number));
                    }
                    Some(ended) = tasks.join_next() => drop(propagate_panic(ended)),
                }
            }
        })
    }

    async fn bind(&self, address: SocketAddrV4) -> anyhow::Result<TcpListener> {
        let listener = self.sockets.listen(address).await;
        listener.with_context(|| format!("the node cannot listen at {address} in the box"))
    }

    /// The address in the box whose connections go to a target.
    async fn address_of(&self, target: Target) -> Result<String, Refusal> {
        let mut ports = self.ports.lock().await;
        if let Some(number) = ports.reuse(&target) {
            return Ok(node_address(number).to_string());
        }
        let add = async {
            let number = ports.next_number().context("the box has used all ports of its node")?;
            let listener = self.bind(node_address(number)).await?;
            self.new_listeners.send((listener, number)).await.context("the box ends")?;
            ports.push(target);
            anyhow::Ok(node_address(number).to_string())
        };
        add.await.map_err(|error| (StatusCode::CONFLICT, format!("{error:#}")))
    }

    async fn serve_port(self: Arc<Self>, listener: TcpListener, number: usize) {
        accept_all(listener, |stream| self.clone().serve_connection(as_stream(stream), number))
            .await;
    }

    async fn serve_connection(
        self: Arc<Self>,
        stream: Stream,
        number: usize,
    ) -> anyhow::Result<()> {
        let target = self.ports.lock().await.target(number);
        let other = match target {
            Target::Api => return self.serve_requests(stream).await,
            Target::Relative(path, slot) => self.connect_to_relative(&path, slot).await?,
            Target::Peer(peer) => self.prepared.services.open(peer.node, peer.request()).await?,
        };
        carry(stream, other).await
    }

    async fn serve_requests(self: Arc<Self>, stream: Stream) -> anyhow::Result<()> {
        let after = AfterResponse::default();
        let handle = |request| -> BoxFuture<'static, _> {
            let answer = self.clone().answer(request, after.clone());
            answer
                .map(|it| it.unwrap_or_else(|(status, reason)| http::error(status, reason)))
                .boxed()
        };
        http::serve(stream, &handle).await?;
        let Some(rest) = lock(&after).take() else { return Ok(()) };
        rest.await
    }

    /// Waits while the relative starts or moves.
    async fn connect_to_relative(
        &self,
        path: &InstancePath,
        slot: String,
    ) -> anyhow::Result<Stream> {
        let PreparedInstance { hosted, services, .. } = &*self.prepared;
        let deadline = Instant::now() + CONNECT_WAIT;
        let host_in = |assignment: &Assignment| assignment.relatives.get(path).map(|it| it.host);
        let mut problem = anyhow!("it has no node");
        while Instant::now() < deadline {
            let host = host_in(&hosted.assignment()).context("the relative has ended")?;
            if let Some(at) = host {
                let instance = InstanceId { epoch: at.epoch, ..hosted.id };
                let request =
                    HostRequest::Connect { instance, slot: slot.clone(), from: Origin::Relative };
                tokio::select! {
                    opened = services.open(at.node, request) => match opened {
                        Ok(stream) => return Ok(stream),
                        Err(error) => problem = error,
                    },
                    () = hosted.until(|it, _| (host_in(it) != Some(host)).then_some(())) => {}
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        hosted.note(None, format!("its connection to {path} failed: {problem:#}"));
        Err(problem)
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
        after: AfterResponse,
    ) -> Result<Response<Body>, Refusal> {
        if request.uri().host().is_some() {
            return self.forward(request, after).await;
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
        if request.uri().path().starts_with(KEYS_PATH) {
            return Ok(self.prepared.answer_about_keys(request).await);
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

    fn token_of(&self, child: &str) -> String {
        Digest::of("polity child", &[self.token.as_bytes(), child.as_bytes()]).to_string()
    }

    /// `typed` is the name of a child, with a dot and a number if it has several instances.
    async fn start_child(&self, typed: &str) -> Result<Value, Refusal> {
        let PreparedInstance { hosted, service, child_slots, .. } = &*self.prepared;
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
        let child = format!("{name}.{number}");
        let start = hosted.status().starts;
        let path = hosted.assignment().path.child(&child);
        hosted.update(|status| status.children.extend([child.clone()]));
        let settled = hosted.until(|assignment, _| {
            let found =
                assignment.relatives.get(&path).filter(|it| it.parent_start == Some(start))?;
            (found.phase == Phase::Running || found.phase.is_stuck()).then(|| found.clone())
        });
        let found = settled.await;
        if found.phase != Phase::Running {
            return Err((
                StatusCode::SERVICE_UNAVAILABLE,
                format!("the child {child} does not run: {}", found.reason),
            ));
        }
        let mut slots = Map::new();
        for slot in child_slots.get(name).into_iter().flatten() {
            slots.insert(
                slot.clone(),
                self.address_of(Target::Relative(path.clone(), slot.clone())).await?.into(),
            );
        }
        let token = self.token_of(&child);
        let restored = found.restored.map(|time| time.to_string());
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
