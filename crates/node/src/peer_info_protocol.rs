//! Nodes ask each other for information about themselves: version, engine, height and clock, which
//! help people to find faults, and the measured performance, by which homes choose workers.

use api::PeerStatusInfo;
use concurrency::{StreamLimits, StreamPermits};
use futures::{StreamExt, stream};
use identity::{Digest, PublicKey, canonical};
use node_core::{
    chain::Chain,
    measure::OwnProfiles,
    peer_info_cache::{CachedPeerInfo, InfoRequest, PeerInfoCache},
    rules_upgrade::{RulesAnswer, RulesUpgrade},
};
use protocol::{
    PeerInfo, PeerReport, PeerStatus, Profile, RULES, Time, limits,
    port::{
        Clock, Events, Incoming, Offence, PeerEvent, Presence, Protocol, StreamError, Streams,
        read_frame, write_frame,
    },
    service::Features,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{sync::Arc, time::Duration};
use tokio::{sync::mpsc, task::JoinSet};

/// Protocol of requests for a [`PeerReport`] and [`Features`]: the request is an empty frame.
const FEATURES: Protocol = Protocol("/polity/about/4");
/// The protocol before it, with only the report.
const REPORT: Protocol = Protocol("/polity/about/3");
/// The protocol of earlier versions, with a [`PeerInfo`] as the answer.
const INFO: Protocol = Protocol("/polity/about/2");
/// The first protocol, with a [`PeerStatus`] as the answer.
const STATUS: Protocol = Protocol("/polity/about/1");
/// The features get as much room as the report, and its offers three times that.
const ANSWER_BYTES: usize = 5 * limits::ABOUT_BYTES;
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 32, strangers: 16, per_peer: 8 };
/// Peers that are asked at the same time.
const MAX_ASKED: usize = 256;
/// How long one exchange with a peer may take.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before the next neighbour in turn is asked.
const TURN_MS: u64 = 60_000;
/// First pause before peers without a measured profile are asked again: some nodes have only just
/// started.
const FIRST_RETRY_MS: u64 = 500;
/// That pause doubles, and the retries end when it exceeds this.
const LAST_RETRY_MS: u64 = 32_000;

/// Answers the requests of peers and collects their answers. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PeerInfoProtocol {
    pub(crate) me: PublicKey,
    pub(crate) chain: Chain,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) streams: Arc<dyn Streams>,
    /// Fingerprint of the version and configuration of this node's engine.
    pub(crate) engine: Digest,
    /// The profiles that this node measured.
    pub(crate) own: OwnProfiles,
    pub(crate) peer_info: PeerInfoCache,
    pub(crate) upgrade: RulesUpgrade,
    /// A function, because the parts of a node begin to accept their protocols one by one.
    pub(crate) features: Arc<dyn Fn() -> Features + Send + Sync>,
}

impl PeerInfoProtocol {
    /// Answers peers and asks them for their information until the network closes.
    pub(crate) fn run(self) -> impl Future<Output = Result<(), StreamError>> {
        // Requests wait from now on, even if the task starts later.
        let requests = self.peer_info.take_requests();
        self.serve(requests)
    }

    async fn serve(
        self,
        requests: mpsc::UnboundedReceiver<InfoRequest>,
    ) -> Result<(), StreamError> {
        let tag = |protocol| move |next: Incoming| (protocol, next);
        let accept = |protocol| Ok(self.streams.accept(protocol)?.map(tag(protocol)).boxed());
        let incoming: Result<Vec<_>, StreamError> =
            [FEATURES, REPORT, INFO, STATUS].into_iter().map(accept).collect();
        let incoming = stream::select_all(incoming?).boxed();
        tokio::select! {
            () = self.answer_all(incoming) => {}
            () = self.ask_requested(requests) => {}
            () = self.watch_neighbours() => {}
        }
        Ok(())
    }

    fn about(&self) -> PeerStatus {
        PeerStatus {
            version: env!("CARGO_PKG_VERSION").into(),
            engine: self.engine,
            height: self.chain.ledger().tip().height,
            clock: self.clock.now(),
        }
    }

    /// The answer to a request in this protocol.
    fn answer_to(&self, protocol: Protocol) -> Vec<u8> {
        let about = self.about();
        if protocol == STATUS {
            return canonical::encode(&about);
        }
        let info = PeerInfo { about, profile: self.own.profile(&self.me) };
        if protocol == INFO {
            return canonical::encode(&info);
        }
        let in_force = self.chain.ledger().rules();
        let report = PeerReport { info, rules: RULES, in_force, vote: self.upgrade.vote() };
        if protocol == REPORT {
            return canonical::encode(&report);
        }
        canonical::encode(&(report, (self.features)()))
    }

    async fn answer_all(&self, incoming: Events<(Protocol, Incoming)>) {
        let permits = StreamPermits::new(self.chain.is_admitted(), STREAM_LIMITS);
        let handle = |(protocol, next), permit| {
            let answer = self.clone().answer(protocol, next);
            async move {
                answer.await;
                drop(permit);
            }
        };
        permits.serve(incoming, |(_, next)| next.peer, handle).await;
    }

    async fn answer(self, protocol: Protocol, Incoming { peer, mut stream }: Incoming) {
        let exchange = async {
            let question = read_frame(&mut stream, 0).await;
            match question {
                Ok(Some(_)) => write_frame(&mut stream, &self.answer_to(protocol)).await,
                Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
                    self.streams.penalise(peer, Offence::Oversized);
                    Ok(())
                }
                _ => Ok(()),
            }
        };
        // A peer that went away does not need the answer.
        let _finished = tokio::time::timeout(EXCHANGE_TIMEOUT, exchange).await;
    }

    async fn ask_requested(&self, mut requests: mpsc::UnboundedReceiver<InfoRequest>) {
        let mut asking = JoinSet::new();
        loop {
            tokio::select! {
                Some(request) = requests.recv(), if asking.len() < MAX_ASKED => {
                    asking.spawn(self.clone().dial_and_ask(request));
                }
                Some(_) = asking.join_next() => {}
                else => return,
            }
        }
    }

    async fn dial_and_ask(self, request: InfoRequest) {
        if request.node == self.me {
            return;
        }
        if self.streams.connect(request.node).await {
            self.ask(request.node).await;
        } else {
            self.record_loss(request.node, Presence::Offline);
        }
    }

    /// Notes that there is no connection to a peer. Only members are remembered.
    fn record_loss(&self, peer: PublicKey, presence: Presence) {
        match presence {
            _ if !self.chain.admits(&peer) => self.peer_info.remove(&peer),
            Presence::Offline => self.peer_info.mark_offline(peer),
            Presence::Online => self.peer_info.remove(&peer),
            Presence::Unknown => {}
        }
    }

    /// Asks each neighbour when it connects or is admitted, those without a measured profile again
    /// at first, and then one at a time in turn.
    async fn watch_neighbours(&self) {
        let mut events = self.streams.events();
        let after = |ms| self.clock.pause(ms);
        let (mut turn, mut last_in_turn) = (after(TURN_MS), self.me);
        let (mut retry, mut pause_ms) = (after(FIRST_RETRY_MS), FIRST_RETRY_MS);
        let mut head = self.chain.head();
        let mut ledger = self.chain.ledger();
        loop {
            let peers = tokio::select! {
                next = events.next() => match next {
                    None => return,
                    Some(PeerEvent::Up(peer)) => {
                        self.peer_info.mark_connected(&peer);
                        if pause_ms > FIRST_RETRY_MS {
                            (retry, pause_ms) = (after(FIRST_RETRY_MS), FIRST_RETRY_MS);
                        }
                        // The machines of a cluster must know each other's versions.
                        let is_needed = self.chain.has_same_owner(&peer, &self.me)
                            || self.streams.neighbours().contains(&peer);
                        Vec::from_iter(is_needed.then_some(peer))
                    }
                    Some(PeerEvent::Down(peer)) => {
                        self.record_loss(peer, self.streams.presence(&peer));
                        continue;
                    }
                },
                Ok(()) = head.changed() => {
                    let before = std::mem::replace(&mut ledger, self.chain.ledger());
                    let is_new = |node: &PublicKey| {
                        before.roster().node(node).is_none() && ledger.roster().node(node).is_some()
                    };
                    let mut peers = self.streams.peers();
                    peers.retain(|peer| is_new(peer) || is_new(&self.me));
                    if !peers.is_empty() {
                        (retry, pause_ms) = (after(FIRST_RETRY_MS), FIRST_RETRY_MS);
                    }
                    peers
                }
                () = &mut turn => {
                    turn = after(TURN_MS);
                    let neighbours = self.streams.neighbours().into_iter();
                    let next = neighbours.min_by_key(|peer| (*peer <= last_in_turn, *peer));
                    last_in_turn = next.unwrap_or(last_in_turn);
                    Vec::from_iter(next)
                }
                () = &mut retry, if pause_ms <= LAST_RETRY_MS => {
                    pause_ms *= 2;
                    retry = after(pause_ms);
                    self.peers_to_ask_again()
                }
            };
            for peer in peers {
                self.peer_info.request(peer);
            }
        }
    }

    /// Neighbours without measurements, and other peers that answered before they had any profile.
    fn peers_to_ask_again(&self) -> Vec<PublicKey> {
        let (neighbours, mut peers) = (self.streams.neighbours(), self.streams.peers());
        peers.retain(|peer| match neighbours.contains(peer) {
            true => !self.peer_info.is_measured(peer),
            false => self.peer_info.of(peer).is_some_and(|info| info.profile.is_none()),
        });
        peers
    }

    async fn ask(&self, peer: PublicKey) {
        let exchange = async {
            let mut protocol = FEATURES;
            let mut opened = self.streams.open(peer, FEATURES).await;
            for earlier in [REPORT, INFO, STATUS] {
                if matches!(opened, Err(StreamError::Unsupported(..))) {
                    (protocol, opened) = (earlier, self.streams.open(peer, earlier).await);
                }
            }
            let mut stream = opened.map_err(std::io::Error::other)?;
            let sent_at = self.clock.now();
            write_frame(&mut stream, &[]).await?;
            let answer = read_frame(&mut stream, ANSWER_BYTES).await?;
            Ok::<_, std::io::Error>((protocol, answer, sent_at, self.clock.now()))
        };
        let (protocol, answer, sent_at, received_at) =
            match tokio::time::timeout(EXCHANGE_TIMEOUT, exchange).await {
                Ok(Ok((protocol, Some(answer), sent_at, received_at))) => {
                    (protocol, answer, sent_at, received_at)
                }
                Ok(Err(error)) if error.kind() == std::io::ErrorKind::InvalidData => {
                    return self.streams.penalise(peer, Offence::Oversized);
                }
                // The peer did not answer; it is asked again later.
                _ => {
                    return tracing::debug!(
                        peer = %peer.short(),
                        "the peer gave no information about itself"
                    );
                }
            };
        match self.read(peer, protocol, &answer) {
            // The peer may have disconnected meanwhile.
            Some((about, profile, rules, features))
                if self.streams.presence(&peer) != Presence::Offline =>
            {
                self.upgrade.record_answer(peer, rules);
                let rtt_ms = received_at.since_ms(sent_at);
                let about = about_info(about, sent_at, received_at);
                let received = tokio::time::Instant::now();
                let info = CachedPeerInfo { about, features, profile, rtt_ms, received };
                self.peer_info.insert(peer, info);
            }
            Some(_) => {}
            None => self.streams.penalise(peer, Offence::Malformed),
        }
    }

    /// Decodes an answer. `None` unless its text is safe to show to people and its profile is valid
    /// and signed by the peer.
    fn read(
        &self,
        peer: PublicKey,
        protocol: Protocol,
        answer: &[u8],
    ) -> Option<(PeerStatus, Option<Profile>, RulesAnswer, Option<Features>)> {
        fn decode<T: Serialize + DeserializeOwned>(answer: &[u8]) -> Option<T> {
            canonical::decode(answer, ANSWER_BYTES).ok()
        }
        let mut features = None;
        let (info, rules) = if protocol == STATUS {
            (PeerInfo { about: decode(answer)?, profile: None }, RulesAnswer::FIRST)
        } else if protocol == INFO {
            (decode(answer)?, RulesAnswer::FIRST)
        } else {
            let report;
            (report, features) =
                if protocol == REPORT { (decode(answer)?, None) } else { decode(answer)? };
            let PeerReport { info, rules, in_force, vote } = report;
            (info, RulesAnswer { rules, in_force, vote })
        };
        let PeerInfo { about, profile } = info;
        let network = self.chain.network();
        let holds = profile
            .as_ref()
            .is_none_or(|profile| profile.by == peer && Profile::check(profile, network).is_ok())
            && rules
                .vote
                .as_ref()
                .is_none_or(|vote| vote.by == peer && vote.check(network).is_ok());
        (about.is_plain() && holds && features.iter().all(Features::is_plain))
            .then(|| (about, profile.map(|signed| signed.payload), rules, features))
    }
}

/// Converts an answer that came between these two moments. The peer's clock is compared with the
/// middle of them.
fn about_info(about: PeerStatus, sent_at: Time, received_at: Time) -> PeerStatusInfo {
    let within_ms = received_at.since_ms(sent_at).div_ceil(2);
    let middle = sent_at.after_ms(within_ms);
    let ahead_ms = i128::from(about.clock.0) - i128::from(middle.0);
    PeerStatusInfo {
        version: about.version,
        engine: about.engine,
        height: about.height,
        ahead_ms: i64::try_from(ahead_ms).unwrap_or(if ahead_ms < 0 { i64::MIN } else { i64::MAX }),
        within_ms,
        at: received_at,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::AsyncWriteExt;
    use identity::{NetworkId, SecretKey, Signed};
    use protocol::{Founder, Genesis, Params, Speed};
    use sim::{clock::FrozenClock, streams::Mesh};

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    async fn node(mesh: &Mesh, n: u8, clock: u64) -> PeerInfoProtocol {
        let founder = Founder { node: key(101).public(), name: "1".into(), addresses: Vec::new() };
        let founder = Signed::new(founder, NetworkId::FOUNDING, &key(1));
        let genesis =
            Genesis::found("about".into(), Time(1), vec![founder], 1, Params::default()).unwrap();
        let chain = crate::test_chain::in_memory(genesis).await;
        let speed = Some(Speed { mflops: 5, memory_mib_s: 6, disk_mib_s: 7, fuel_ms: 8 });
        let profile = Profile { cores: u16::from(n), speed, ..Profile::default() };
        let clock = Arc::new(FrozenClock::at(Time(clock)));
        let dir = tempfile::tempdir().unwrap();
        let upgrade = RulesUpgrade::open(dir.path(), key(n), chain.clone(), clock.clone()).unwrap();
        PeerInfoProtocol {
            me: key(n).public(),
            own: OwnProfiles::of(vec![Signed::new(profile, chain.network(), &key(n))]),
            chain,
            clock,
            streams: mesh.node(key(n).public()),
            engine: Digest([n; 32]),
            peer_info: PeerInfoCache::default(),
            upgrade,
            features: Arc::new(|| Features::current([FEATURES.0.into()].into(), false)),
        }
    }

    /// Asks until there is an answer: the peer accepts streams only once its task runs.
    async fn ask_until_answered(asker: &PeerInfoProtocol, peer: PublicKey) -> CachedPeerInfo {
        loop {
            asker.ask(peer).await;
            if let Some(info) = asker.peer_info.of(&peer) {
                return info;
            }
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_peer_reports_its_version_its_engine_and_the_offset_of_its_clock() {
        let mesh = Mesh::new();
        let slow = node(&mesh, 101, 1_000_000).await;
        let fast = node(&mesh, 102, 8_200_000).await;
        let serving = tokio::spawn(fast.clone().run());
        let info = ask_until_answered(&slow, key(102).public()).await.about;
        assert_eq!((info.ahead_ms, info.within_ms), (7_200_000, 0));
        for jumped in [Time(0), Time(8_200_000)] {
            assert_eq!(slow.peer_info.compared_before_jump(jumped), [key(102).public()]);
        }
        assert_eq!(info.engine, Digest([102; 32]));
        assert_eq!(info.version, env!("CARGO_PKG_VERSION"));
        serving.abort();

        let serving = tokio::spawn(slow.run());
        assert_eq!(ask_until_answered(&fast, key(101).public()).await.about.ahead_ms, -7_200_000);
        serving.abort();
        assert_eq!(mesh.offences(), []);
    }

    #[tokio::test]
    async fn a_peer_reports_its_own_profile_and_cannot_use_another_one() {
        let mesh = Mesh::new();
        let asker = node(&mesh, 101, 1).await;
        let updates = asker.peer_info.updates();
        let peer = node(&mesh, 102, 1).await;
        let serving = tokio::spawn(peer.clone().run());
        let info = ask_until_answered(&asker, key(102).public()).await;
        assert_eq!((info.profile.as_ref().unwrap().cores, info.rtt_ms), (102, 0));
        assert!(updates.has_changed().unwrap());
        let expected = [(key(102).public(), info.profile.unwrap(), 0)];
        assert_eq!(asker.peer_info.profiles(), expected);
        serving.abort();
        let liar = node(&mesh, 103, 1).await;
        let honest = liar.answer_to(INFO);
        assert!(asker.read(key(103).public(), INFO, &honest).is_some());
        let stolen = peer.own.profile(&peer.me).unwrap();
        let mut changed = liar.own.profile(&liar.me).unwrap();
        changed.payload.cores += 1;
        for profile in [stolen, changed] {
            let sent = PeerInfo { about: liar.about(), profile: Some(profile) };
            let sent = canonical::encode(&sent);
            assert_eq!(asker.read(key(103).public(), INFO, &sent), None);
        }
        assert_eq!(mesh.offences(), []);
    }

    #[tokio::test]
    async fn nodes_of_earlier_versions_can_ask_and_answer() {
        let mesh = Mesh::new();
        let asker = node(&mesh, 101, 1).await;
        let old = mesh.node(key(102).public());
        let mut incoming = old.accept(STATUS).unwrap();
        let sent = canonical::encode(&asker.about());
        let answering = tokio::spawn(async move {
            let mut stream = incoming.next().await.unwrap().stream;
            read_frame(&mut stream, 0).await.unwrap();
            write_frame(&mut stream, &sent).await.unwrap();
        });
        asker.ask(key(102).public()).await;
        answering.await.unwrap();
        assert_eq!(asker.peer_info.of(&key(102).public()).unwrap().profile, None);
        let answer = asker.answer_to(STATUS);
        assert!(canonical::decode::<PeerStatus>(&answer, limits::ABOUT_BYTES).is_ok());
        assert_eq!(mesh.offences(), []);
    }

    #[tokio::test]
    async fn malformed_and_oversized_answers_are_offences() {
        let mesh = Mesh::new();
        let asker = node(&mesh, 101, 1).await;
        let liar = mesh.node(key(102).public());
        let mut incoming = liar.accept(INFO).unwrap();
        let answering = tokio::spawn(async move {
            let about = PeerStatus {
                version: "\x1b[31mred".into(),
                engine: Digest([1; 32]),
                height: protocol::Height(1),
                clock: Time(1),
            };
            let mut stream = incoming.next().await.unwrap().stream;
            write_frame(&mut stream, &canonical::encode(&about)).await.unwrap();
            let mut stream = incoming.next().await.unwrap().stream;
            stream.write_all(&u32::MAX.to_be_bytes()).await.unwrap();
            stream.flush().await.unwrap();
        });
        asker.ask(key(102).public()).await;
        asker.ask(key(102).public()).await;
        answering.await.unwrap();
        let kinds: Vec<_> = mesh.offences().into_iter().map(|(_, _, offence)| offence).collect();
        assert_eq!(kinds, [Offence::Malformed, Offence::Oversized]);
        assert_eq!(asker.peer_info.of(&key(102).public()), None);
    }
}
