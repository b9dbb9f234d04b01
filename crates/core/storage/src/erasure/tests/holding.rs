//! Tests of holders: they store shards within their limits, and false claims are found out.

use super::*;
use futures::StreamExt;
use identity::{Signed, canonical};
use protocol::{
    durability::{KeepReply, KeepRequest, NotKept, Placement},
    limits,
    port::{Offence, Stream, Streams, read_frame, write_frame},
};

#[tokio::test]
async fn holders_pin_their_shards_and_the_maker_releases_its_parity() {
    let world = World::new();
    let nodes = world.nodes(1..=4).await;
    let (root, blocks) = object(9);
    store(&nodes[3], &blocks).await;
    let made = nodes[3].manager.protect(root, level("2+1"), LIMITS).await.expect("all here");
    let waiting = |keep: &MemoryPins| keep.all().keys().any(|at| at.starts_with("durable/parity/"));
    assert!(waiting(&nodes[3].keep), "parity is kept until it is placed");
    let given = nodes[3].manager.distribute(made.manifest, &candidates(1..=3)).await;
    let given = given.expect("three are enough");
    assert!(!waiting(&nodes[3].keep));
    let (_, manifest) = nodes[3].manager.manifests().remove(0);
    assert_eq!(manifest.payload.created, world.clock.now());
    let look =
        LocateOptions { challenge: Digest([1; 32]), sample: 0, list: 100, owner_of: &own_owner };
    let seen = nodes[3].manager.shard_locations(made.manifest, look).await.expect("all answer");
    assert_eq!(seen.shards.len(), 15);
    for shard in &seen.shards {
        let holder = (1..=3).find(|seed| key(*seed) == shard.holder).expect("a holder");
        let holder = &nodes[usize::from(holder) - 1];
        assert!(holder.keep.holds(shard.cid), "{shard:?}");
        assert_eq!(
            shard.presence,
            Presence::Verified,
            "its bytes are here, or it was asked for them"
        );
    }
    let lent: u64 = nodes[..3].iter().map(|node| node.manager.lent_bytes()).sum();
    assert_eq!(lent, made.kept_bytes);
    // Protecting the same object again gives the same manifest.
    let again = nodes[3].manager.protect(root, level("2+1"), LIMITS).await;
    assert_eq!(again, Ok(made));
    let placed = nodes[3].manager.distribute(made.manifest, &candidates(1..=3)).await;
    assert_eq!(
        placed.expect("all are there").placement.payload.slots,
        given.placement.payload.slots
    );
}

#[tokio::test]
async fn protected_objects_are_known_after_a_restart() {
    let world = World::new();
    let nodes = world.nodes(1..=4).await;
    let (root, blocks) = object(9);
    let (_, given) = spread(&nodes[3], &blocks, "2+1", 1..=3).await;
    let Node { blobs, keep, manager, .. } = &nodes[0];
    let parts = world.parts(1, blobs, keep, Config::default());
    let again = ShardManager::open(parts).await.expect("it was written down");
    assert_eq!(again.known(&root), manager.known(&root));
    assert_eq!(again.known(&root)[0].placement, given.placement);
    assert_eq!((again.lent_bytes(), again.lent_bytes() > 0), (manager.lent_bytes(), true));
}

#[tokio::test]
async fn a_node_with_too_little_space_is_replaced_and_reported() {
    let world = World::new();
    let poor = Config { lend_bytes: 1 << 10, ..Config::default() };
    let mut nodes = vec![world.node(1, poor).await];
    nodes.extend(world.nodes(2..=5).await);
    let (_, blocks) = object(9);
    let (made, given) = spread(&nodes[4], &blocks, "2+1", 1..=4).await;
    assert!(!given.placement.payload.slots.contains(&key(1)));
    let [(refused, reason)] = &given.failed[..] else { panic!("{:?}", given.failed) };
    assert!(*refused == key(1) && reason.contains("lends 1024 more bytes"), "{reason}");
    assert_eq!(nodes[0].manager.lent_bytes(), 0);
    // All holders know the final placement.
    for node in &nodes[1..4] {
        assert_eq!(node.manager.known(&made.manifest)[0].placement, given.placement);
    }
    let none = nodes[4].manager.distribute(made.manifest, &[]).await.expect("it is placed");
    assert_eq!(none.placement.payload.slots, given.placement.payload.slots);
}

#[tokio::test]
async fn if_every_node_refuses_the_error_names_all_of_them() {
    let world = World::new();
    let poor = Config { lend_bytes: 0, ..Config::default() };
    let _nodes = [world.node(1, poor.clone()).await, world.node(2, poor).await];
    let maker = world.node(3, Config::default()).await;
    let (root, blocks) = object(2);
    store(&maker, &blocks).await;
    let made = maker.manager.protect(root, level("x2"), LIMITS).await.expect("all here");
    let failed = maker.manager.distribute(made.manifest, &candidates(1..=2)).await;
    let Err(Error::NotPlaced { slots: 2, failed, .. }) = failed else { panic!("{failed:?}") };
    assert_eq!(failed.len(), 2);
}

#[tokio::test]
async fn shards_are_stored_only_for_allowed_nodes() {
    let world = World::new();
    let lends = |to: u8| Arc::new(move |peer, maker| peer == key(to) && maker == key(to));
    let holder = world.node_for(1, Config::default(), lends(9)).await;
    let (root, blocks) = object(2);
    for seed in [3, 9] {
        let maker = world.node(seed, Config::default()).await;
        store(&maker, &blocks).await;
        let made = maker.manager.protect(root, level("x2"), LIMITS).await.expect("all here");
        let given = maker.manager.distribute(made.manifest, &candidates(1..=1)).await;
        if seed == 9 {
            given.expect("this is whom it lends to");
            assert!(holder.manager.lent_bytes() > 0);
            continue;
        }
        let Err(Error::NotPlaced { failed, .. }) = given else { panic!("{given:?}") };
        let [(refused, reason)] = &failed[..] else { panic!("{failed:?}") };
        assert!(*refused == key(1) && reason.contains("keeps nothing for this node"), "{reason}");
        assert_eq!((holder.manager.lent_bytes(), holder.manager.manifests().len()), (0, 0));
    }
}

#[tokio::test]
async fn an_incomplete_or_too_large_object_is_not_protected() {
    let world = World::new();
    let maker = world.node(1, Config::default()).await;
    let (root, blocks) = object(4);
    store(&maker, &blocks[1..]).await;
    let missing = maker.manager.protect(root, level("2+1"), LIMITS).await;
    assert_eq!(missing, Err(Error::Missing(blocks[0].cid)));
    store(&maker, &blocks).await;
    let few = DagLimits { blocks: 4, ..LIMITS };
    let large = maker.manager.protect(root, level("2+1"), few).await;
    assert!(matches!(large, Err(Error::TooLarge { limit_blocks: 4, .. })));
}

async fn reply(stream: &mut Stream) -> Option<KeepReply> {
    let frame = read_frame(stream, limits::KEEP_BYTES).await.ok().flatten()?;
    Some(canonical::decode(&frame, limits::KEEP_BYTES).expect("a reply"))
}

#[tokio::test]
async fn invalid_placements_and_requests_are_refused_and_penalised() {
    let world = World::new();
    let nodes = world.nodes(1..=5).await;
    let (_, blocks) = object(4);
    let (made, given) = spread(&nodes[3], &blocks, "2+1", 1..=3).await;
    let stranger = world.mesh.node(key(5));
    let ask = async |request: &[u8]| {
        let mut stream = stranger.open(key(1), PROTOCOL).await.expect("open");
        write_frame(&mut stream, request).await.expect("sent");
        reply(&mut stream).await
    };
    let keep = |placement: Signed<Placement>| {
        canonical::encode(&KeepRequest::Keep { placement, from: Vec::new(), pace: None })
    };
    let sign = |sequence, slots: [u8; 3], by| {
        let slots = slots.iter().map(|seed| key(*seed)).collect();
        Signed::new(Placement { manifest: made.manifest, sequence, slots }, NETWORK, &secret(by))
    };
    // In this order: signed by a node without that right; changed after it was signed; without a
    // slot for this node.
    let strange = sign(9, [1, 2, 5], 5);
    let mut forged = given.placement.clone();
    forged.payload.sequence += 1;
    let elsewhere = sign(9, [5, 2, 3], 4);
    for wrong in [&strange, &forged, &elsewhere] {
        let answer = ask(&keep(wrong.clone())).await;
        assert!(matches!(answer, Some(KeepReply::Refused(_))), "{answer:?}");
    }
    assert_eq!(ask(b"nothing of the kind").await, None);
    let offences = world.mesh.offences();
    assert!(offences.contains(&(key(1), key(5), Offence::Malformed)));
    assert!(offences.contains(&(key(1), key(5), Offence::BadContent)));
    let note = KeepRequest::Note { placement: sign(9, [1, 1, 1], 4) };
    let answer = ask(&canonical::encode(&note)).await;
    assert!(matches!(answer, Some(KeepReply::Refused(_))), "slots it was never given: {answer:?}");
    assert_eq!(nodes[0].manager.known(&made.manifest)[0].placement, given.placement);
}

async fn send_request(world: &World, from: u8, request: &KeepRequest) -> Stream {
    let mut stream = world.mesh.node(key(from)).open(key(1), PROTOCOL).await.expect("open");
    write_frame(&mut stream, &canonical::encode(request)).await.expect("sent");
    stream
}

#[tokio::test]
async fn a_holder_reports_progress_while_a_batch_is_under_way() {
    let world = World::new();
    let holder = world.node(1, Config { progress_ms: 4, ..Config::default() }).await;
    let others = world.nodes(2..=4).await;
    let (_, blocks) = object(8);
    let (_, given) = spread(&others[2], &blocks, "2+1", 1..=3).await;
    let shard = blocks.iter().find(|block| holder.keep.holds(block.cid)).expect("it has one");
    lose(&holder, shard.cid).await;
    let mut fetches = world.mesh.node(key(5)).accept(exchange::PROTOCOL).expect("it is free");
    let request = KeepRequest::Keep { placement: given.placement, from: Vec::new(), pace: None };
    let mut stream = send_request(&world, 5, &request).await;
    let _unanswered = fetches.next().await;
    for expected in 1..=3 {
        world.steady.advance(1);
        let answer = reply(&mut stream).await;
        assert!(matches!(answer, Some(KeepReply::Under { bytes, .. }) if bytes == expected));
    }
}

#[tokio::test]
async fn an_outdated_placement_is_no_offence() {
    let world = World::new();
    let nodes = world.nodes(1..=4).await;
    let (_, given) = spread(&nodes[3], &object(4).1, "2+1", 1..=3).await;
    let slots = [4, 2, 3].map(key).into();
    let moved = Placement { sequence: 9, slots, ..given.placement.payload.clone() };
    for (placement, expected) in [
        (Signed::new(moved, NETWORK, &secret(4)), KeepReply::Noted),
        (given.placement, KeepReply::Refused(NotKept::Outdated)),
    ] {
        let mut stream = send_request(&world, 2, &KeepRequest::Note { placement }).await;
        assert_eq!(reply(&mut stream).await, Some(expected));
    }
    assert_eq!(world.mesh.offences(), []);
}

/// A node that claims to store every shard and to have every blob.
fn lying_holder(world: &World, seed: u8) -> tokio::task::JoinHandle<()> {
    let mut streams = world.mesh.node(key(seed)).accept(PROTOCOL).expect("the protocol is free");
    tokio::spawn(async move {
        while let Some(mut incoming) = streams.next().await {
            while let Ok(Some(frame)) = read_frame(&mut incoming.stream, 1 << 20).await {
                let reply = match canonical::decode(&frame, 1 << 20).expect("a question") {
                    KeepRequest::Show { cids, .. } => {
                        KeepReply::Shown { answers: vec![Some(Digest([5; 32])); cids.len()] }
                    }
                    KeepRequest::Keep { .. } => KeepReply::Kept { bytes: 1 },
                    KeepRequest::Note { .. } => KeepReply::Noted,
                    KeepRequest::Find { .. } => KeepReply::Found { objects: Vec::new() },
                };
                write_frame(&mut incoming.stream, &canonical::encode(&reply)).await.expect("sent");
            }
        }
    })
}

#[tokio::test]
async fn a_false_claim_to_have_a_shard_is_detected() {
    let world = World::new();
    let nodes = world.nodes(2..=7).await;
    let liar = lying_holder(&world, 1);
    let _no_blobs = exchange::serve(
        Arc::new(MemoryBlobs::new()),
        world.mesh.node(key(1)),
        Arc::new(world.steady.clone()),
        Arc::new(|_: PublicKey, _: &Cid| true),
        exchange::Config::default(),
    );
    let (maker, reader) = (&nodes[4], &nodes[5]);
    let (root, blocks) = object(20);
    let (made, given) = spread(maker, &blocks, "3+2", 1..=5).await;
    assert!(given.placement.payload.slots.contains(&key(1)), "it was believed");
    let look = |sample| LocateOptions {
        challenge: Digest([3; 32]),
        sample,
        list: 0,
        owner_of: &own_owner,
    };
    // The maker has the bytes of the object, so it finds out at once.
    let seen = maker.manager.shard_locations(made.manifest, look(0)).await.expect("all answer");
    let of = |seen: &ShardLocations| {
        let holder = seen.holders.iter().find(|holder| holder.node == key(1)).expect("a holder");
        (holder.present, holder.absent)
    };
    assert_eq!((of(&seen).0, seen.tolerance.map(|own| own.nodes)), (0, Some(1)));
    assert!(world.mesh.offences().contains(&(key(6), key(1), Offence::BadContent)));
    // A node without the bytes has to fetch a sample.
    let found = find(reader, root, 2).await;
    let believed =
        reader.manager.shard_locations(found.manifest, look(0)).await.expect("all answer");
    assert_eq!(of(&believed).1, 0);
    let seen = reader.manager.shard_locations(found.manifest, look(2)).await.expect("all answer");
    assert_eq!(of(&seen).1, 2);
    // Reading skips the holder, too.
    world.kill(6);
    reader.manager.recover(found.manifest, Wanted::All, &[]).await.expect("enough");
    assert!(has_all(reader, &blocks).await);
    liar.abort();
}

#[tokio::test]
async fn shard_locations_name_unreachable_holders_and_the_remaining_tolerance() {
    let world = World::new();
    let nodes = world.nodes(1..=7).await;
    let (_, blocks) = object(12);
    let (made, _) = spread(&nodes[6], &blocks, "4+2", 1..=6).await;
    let look =
        || LocateOptions { challenge: Digest([3; 32]), sample: 0, list: 0, owner_of: &own_owner };
    let seen = nodes[6].manager.shard_locations(made.manifest, look()).await.expect("all answer");
    assert_eq!(seen.tolerance.map(|own| own.nodes), Some(2));
    world.kill(2);
    let seen = nodes[6].manager.shard_locations(made.manifest, look()).await.expect("most answer");
    assert_eq!((seen.tolerance.map(|own| own.nodes), seen.unreadable), (Some(1), 0));
    let away = seen.holders.iter().filter(|holder| holder.unreachable.is_some());
    assert_eq!(away.map(|holder| holder.node).collect::<Vec<_>>(), [key(2)]);
    world.kill(3);
    world.kill(4);
    let seen = nodes[6].manager.shard_locations(made.manifest, look()).await.expect("some answer");
    assert_eq!((seen.tolerance, seen.unreadable > 0), (None, true));
}

#[tokio::test]
async fn forgetting_an_object_releases_its_shards() {
    let world = World::new();
    let nodes = world.nodes(1..=4).await;
    let (_, blocks) = object(4);
    let (made, _) = spread(&nodes[3], &blocks, "2+1", 1..=3).await;
    for node in &nodes {
        node.manager.forget(made.manifest).await.expect("the store works");
        assert!(node.keep.all().is_empty() && node.manager.known(&made.manifest).is_empty());
        assert_eq!(node.manager.lent_bytes(), 0);
    }
}
