//! Makes the tokens of grants, and sends plain HTTP with them to a test node.

use crate::test_network::{MAX_WAIT, Node, now};
use api::{GrantToken, path};
use client::data::DataDir;
use identity::{NetworkId, SecretKey, Signed};
use protocol::fleet::{Grant, GrantChain, HolderProof, Revocation};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
};

/// A key, with the grants that lead to it.
pub(super) struct Holder {
    key: SecretKey,
    network: NetworkId,
    chain: Option<GrantChain>,
}

impl Holder {
    pub(super) fn owner_of(node: &Node) -> Self {
        let data = DataDir::at(&node.data);
        let network = data.genesis().unwrap().unwrap().network();
        Self { key: data.owner_key().unwrap().unwrap(), network, chain: None }
    }

    pub(super) fn with_key(&self, key: SecretKey) -> Self {
        Self { key, network: self.network, chain: self.chain.clone() }
    }

    /// A new key, and a grant to it.
    fn draft(&self, right: &str, lifetime_ms: u64) -> (SecretKey, Grant) {
        let key = SecretKey::from_seed(client::machine::entropy().unwrap());
        let parent = self.chain.as_ref().map(|chain| &chain.last().payload);
        let grant = Grant {
            holder: key.public(),
            may: [right.parse().unwrap()].into(),
            labels: parent.map(|it| it.labels.clone()).unwrap_or_default(),
            issued: now(),
            until: parent.map_or(now().after_ms(lifetime_ms), |it| it.until),
            parent: self.chain.as_ref().map(GrantChain::id),
            limits: Default::default(),
        };
        (key, grant)
    }

    pub(super) fn grant(&self, right: &str) -> Self {
        self.grant_for(right, 3_600_000)
    }

    pub(super) fn grant_for(&self, right: &str, lifetime_ms: u64) -> Self {
        let (key, grant) = self.draft(right, lifetime_ms);
        let chain = GrantChain::sign(self.chain.as_ref(), grant, self.network, &self.key);
        Self { key, network: self.network, chain: Some(chain.unwrap()) }
    }

    /// Signs a grant as released versions do, which add nothing to it.
    pub(super) fn grant_as_released(&self, right: &str) -> Self {
        let (key, grant) = self.draft(right, 3_600_000);
        let mut grants: Vec<_> = self.chain.iter().flat_map(GrantChain::grants).cloned().collect();
        grants.push(Signed::new(grant, self.network, &self.key));
        Self { key, network: self.network, chain: Some(grants.try_into().unwrap()) }
    }

    pub(super) fn chain(&self) -> GrantChain {
        self.chain.clone().unwrap()
    }

    pub(super) fn token(&self) -> String {
        let proof = HolderProof { chain: self.chain(), issued: now() };
        GrantToken(Signed::new(proof, self.network, &self.key)).to_string()
    }

    pub(super) fn revocation_of(&self, other: &Self) -> Signed<Revocation> {
        Signed::new(Revocation { chain: other.chain() }, self.network, &self.key)
    }
}

pub(super) fn token_of(node: &Node) -> String {
    DataDir::at(&node.data).token().unwrap().unwrap().to_string()
}

/// The tokens of a key with a new grant to read, and of whomever it passes that to.
pub(crate) fn reading_tokens(node: &Node, key: SecretKey) -> [String; 2] {
    let owner = Holder::owner_of(node);
    let grant = Grant { holder: key.public(), ..owner.draft("read", 3_600_000).1 };
    let chain = GrantChain::sign(None, grant, owner.network, &owner.key).unwrap();
    let holder = Holder { key, network: owner.network, chain: Some(chain) };
    [holder.token(), holder.grant("read").token()]
}

/// The requests per second that a node allows each of the [`reading_tokens`].
pub(crate) fn allowed_rates(node: &Node, key: SecretKey) -> [u32; 2] {
    reading_tokens(node, key).map(|token| {
        let head = send(node, &token, "GET /v1/events", "").head;
        let rate = head.iter().find_map(|line| line.strip_prefix("x-ratelimit-limit: "));
        rate.unwrap_or_else(|| panic!("{head:?}")).parse().unwrap()
    })
}

/// An answer whose head has arrived.
pub(crate) struct Answer {
    pub(crate) status: u16,
    head: Vec<String>,
    stream: BufReader<TcpStream>,
}

impl Answer {
    /// Reads until the node closes the connection.
    pub(crate) fn rest(mut self) -> String {
        let mut text = String::new();
        self.stream.read_to_string(&mut text).expect("the node closes the connection");
        text
    }
}

/// `route` is the method and the path.
pub(crate) fn send(node: &Node, token: &str, route: &str, body: &str) -> Answer {
    let addr = node.api_addr();
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(MAX_WAIT)).unwrap();
    let request = format!(
        "{route} HTTP/1.1\r\nhost: {addr}\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\
         upgrade: {}\r\ncontent-length: {}\r\n\r\n{body}",
        path::TUNNEL,
        body.len()
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut stream = BufReader::new(stream);
    let lines = stream.by_ref().lines().map(Result::unwrap);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    Answer { status: head[0].split(' ').nth(1).unwrap().parse().unwrap(), head, stream }
}
