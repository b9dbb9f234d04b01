//! Answers members with this machine's TPM.

use super::{
    Config,
    turns::PartyTurns,
    wire::{self, Answer, BOOT, REQUEST_BYTES, Request},
};
use anyhow::Context;
use concurrency::{StreamLimits, blocking};
use identity::{PublicKey, canonical};
use node_core::NodeContext;
use protocol::port::{Incoming, StreamError, read_frame, write_frame};
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::timeout};
use tpm::Tpm;

const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 512, strangers: 0, per_peer: 16 };
const FRAME_TIMEOUT: Duration = Duration::from_secs(5);
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);
const TOOL_TIMEOUT: Duration = Duration::from_secs(15);
const NO_TPM: &str = "it uses no TPM; if the machine has one, its operator sets \
                      tcti = \"device:/dev/tpmrm0\" under [tpm] in config.toml and restarts the node";

pub(super) struct Prover {
    context: NodeContext,
    tpm: Option<Arc<Mutex<Tpm>>>,
    turns: PartyTurns,
}

impl Prover {
    pub(super) fn new(context: NodeContext, config: &Config) -> Self {
        let holder = wire::holder(context.home.chain.network(), context.me());
        let tpm =
            Tpm::new(config.tcti.clone(), context.data.root().join("tpm"), holder, TOOL_TIMEOUT);
        let tpm = (!config.tcti.is_empty()).then(|| Arc::new(tpm.into()));
        Self { context, tpm, turns: PartyTurns::default() }
    }

    pub(super) fn serve(
        self: Arc<Self>,
    ) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
        let (chain, streams) =
            (self.context.home.chain.clone(), self.context.objects.streams.clone());
        chain.serve_peers(streams, BOOT, STREAM_LIMITS, move |incoming| {
            let prover = self.clone();
            async move { prover.serve_one(incoming).await }
        })
    }

    async fn serve_one(&self, Incoming { peer, mut stream }: Incoming) -> anyhow::Result<()> {
        let frame = timeout(FRAME_TIMEOUT, read_frame(&mut stream, REQUEST_BYTES)).await??;
        let request = canonical::decode(&frame.context("no request")?, REQUEST_BYTES)?;
        let answer = canonical::encode(&self.answer(peer, request).await);
        Ok(timeout(FRAME_TIMEOUT, write_frame(&mut stream, &answer)).await??)
    }

    /// `asker` is a member, or this node.
    pub(super) async fn answer(&self, asker: PublicKey, request: Request) -> Answer {
        let Some(tpm) = self.tpm.clone() else { return Answer::Failed(NO_TPM.into()) };
        let (chain, me) = (&self.context.home.chain, self.context.me());
        let party = chain.ledger().roster().party_of_node(&asker).unwrap_or(asker);
        let waiting = async { Some((self.turns.wait(party).await?, tpm.lock_owned().await)) };
        let Ok(Some((turn, mut tpm))) = timeout(QUEUE_TIMEOUT, waiting).await else {
            return Answer::Busy;
        };
        let network = chain.network();
        // The thread finishes and cleans up even if the asker goes away.
        let answer = blocking(move || {
            let _turn = turn;
            match request {
                Request::Identify => tpm.identity().map(Answer::Identity),
                Request::Activate(credential) => tpm.activate(&credential).map(Answer::Secret),
                Request::Prove { nonce } => {
                    tpm.quote(&wire::challenge(network, asker, me, nonce)).map(Answer::Proof)
                }
            }
        });
        match answer.await {
            Ok(Ok(answer)) => answer,
            Ok(Err(tpm::Error::Timeout(_))) | Err(_) => Answer::Busy,
            Ok(Err(error)) => Answer::Failed(error.to_string()),
        }
    }
}
