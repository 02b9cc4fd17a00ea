//! Peers that break the protocol lose reputation and are banned for a while.

use futures::AsyncWriteExt;
use pyralog_p2p::{Event, Network, SendError};
use pyralog_primitives::{DurationMs, Signature};
use pyralog_swarm::Swarm;
use tempfile::tempdir;
use tokio::task::yield_now;

use crate::raw::{RawPeer, RawPeerEvent, hello, write_frame};
use crate::{
    LIMITS, TestClock, address, bytes, connected_pair, genesis, is_connected, key, next_event,
    peer, received, settings, start, wait_until,
};

const HOUR_MS: u64 = 60 * 60 * 1_000;

/// Returns a raw peer that has completed the handshake.
async fn connect_raw_peer(
    swarm: &mut Swarm,
    number: u8,
    streams: usize,
) -> (RawPeer, libp2p::Stream) {
    let mut raw = RawPeer::dial(number, &address(swarm), streams);
    let mut stream = raw.next_stream().await;
    write_frame(&mut stream, &hello()).await;
    assert_eq!(next_event(swarm).await, Event::Connected(peer(number)));
    (raw, stream)
}

async fn assert_banned(swarm: &Swarm, number: u8, reason: &str) {
    let handle = swarm.handle();
    wait_until("banned", || !handle.bans().is_empty()).await;
    let bans = handle.bans();
    assert_eq!(bans[0].peer, peer(number));
    assert!(bans[0].reason.contains(reason), "{}", bans[0].reason);
}

#[tokio::test]
async fn messages_of_a_raw_peer_are_received() {
    let directory = tempdir().unwrap();
    let mut one = start(settings(1, directory.path())).await;
    let (_raw, mut stream) = connect_raw_peer(&mut one, 9, 1).await;
    write_frame(&mut stream, b"by hand").await;
    assert_eq!(next_event(&mut one).await, received(peer(9), "by hand"));
}

#[tokio::test]
async fn too_long_frame_leads_to_a_ban() {
    let directory = tempdir().unwrap();
    let mut one = start(settings(1, directory.path())).await;
    let (mut raw, mut stream) = connect_raw_peer(&mut one, 9, 1).await;
    let length = u32::try_from(LIMITS.message_bytes_max + 1).unwrap();
    stream.write_all(&length.to_le_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    raw.wait_until_closed().await;
    assert_eq!(next_event(&mut one).await, Event::Disconnected(peer(9)));
    assert_banned(&one, 9, "a frame of 131073 bytes").await;
}

#[tokio::test]
async fn invalid_handshake_leads_to_a_ban() {
    for garbage in [&b""[..], b"GET / HTTP/1.1", &[0xff; 100]] {
        let directory = tempdir().unwrap();
        let one = start(settings(1, directory.path())).await;
        let mut raw = RawPeer::dial(9, &address(&one), 1);
        let mut stream = raw.next_stream().await;
        write_frame(&mut stream, garbage).await;
        raw.wait_until_closed().await;
        assert_banned(&one, 9, "invalid handshake").await;
    }
}

#[tokio::test]
async fn second_stream_of_a_channel_leads_to_a_ban() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let mut raw = RawPeer::dial(9, &address(&one), 2);
    raw.wait_until_closed().await;
    assert_banned(&one, 9, "second stream").await;
}

#[tokio::test]
async fn invalid_validator_proof_leads_to_a_ban() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let mut raw = RawPeer::dial(9, &address(&one), 1);
    let mut stream = raw.next_stream().await;
    let validator = key(50).public_key();
    let signature = Signature::new([7; 64]);
    let head = [&[0][..], genesis().get().as_bytes(), &[1]].concat();
    let proof = [
        &head[..],
        validator.as_bytes(),
        signature.as_bytes(),
        &[0; 11],
    ]
    .concat();
    write_frame(&mut stream, &proof).await;
    raw.wait_until_closed().await;
    assert_banned(&one, 9, "proof").await;
}

#[tokio::test]
async fn incomplete_frame_delays_no_other_peer() {
    let directory = tempdir().unwrap();
    let (mut one, two) = connected_pair(&directory).await;
    let (_raw, mut stream) = connect_raw_peer(&mut one, 9, 1).await;
    let length = u32::try_from(LIMITS.message_bytes_max).unwrap();
    stream.write_all(&length.to_le_bytes()).await.unwrap();
    stream.write_all(&[1; 1_000]).await.unwrap();
    stream.flush().await.unwrap();
    for _ in 0..100 {
        two.send(peer(1), bytes("a word")).unwrap();
        assert_eq!(next_event(&mut one).await, received(peer(2), "a word"));
    }
    assert!(is_connected(&one, peer(9)));
}

#[tokio::test]
async fn peer_that_never_reads_fills_only_its_own_queue() {
    let directory = tempdir().unwrap();
    let (mut one, mut two) = connected_pair(&directory).await;
    let (_raw, _stream) = connect_raw_peer(&mut one, 9, 1).await;
    let word: std::sync::Arc<[u8]> = vec![0; 100_000].into();
    let (mut queued, mut is_full_for) = (0, 0);
    while is_full_for < 300 {
        match one.send(peer(9), std::sync::Arc::clone(&word)) {
            Ok(()) => (queued, is_full_for) = (queued + word.len(), 0),
            Err(SendError::Full { .. }) => {
                is_full_for += 1;
                one.send(peer(2), bytes("a word")).unwrap();
                assert_eq!(next_event(&mut two).await, received(peer(1), "a word"));
            }
            Err(error) => panic!("{error}"),
        }
        yield_now().await;
    }
    assert!(queued < LIMITS.bytes_max + 16 * 1024 * 1024, "{queued}");
}

#[tokio::test]
async fn stalled_peer_is_disconnected_and_loses_reputation() {
    let directory = tempdir().unwrap();
    let mut short = settings(1, directory.path());
    short.limits.ping_timeout = DurationMs::new(500);
    let mut one = start(short).await;
    let (mut raw, _stream) = connect_raw_peer(&mut one, 9, 1).await;
    let word: std::sync::Arc<[u8]> = vec![0; 100_000].into();
    while one.send(peer(9), std::sync::Arc::clone(&word)).is_ok() {}
    raw.wait_until_closed().await;
    assert_eq!(next_event(&mut one).await, Event::Disconnected(peer(9)));
    // Two such violations do not lead to a ban.
    assert!(one.handle().bans().is_empty());
    let (_raw, _stream) = connect_raw_peer(&mut one, 9, 1).await;
    assert!((-20..=-15).contains(&one.handle().peers()[0].reputation.get()));
}

#[tokio::test]
async fn ban_survives_a_restart_and_expires() {
    let directory = tempdir().unwrap();
    let forward = TestClock::default();
    let begin = || {
        let mut settings = settings(1, directory.path());
        settings.clock = forward.running_clock();
        start(settings)
    };
    let mut one = begin().await;
    let (mut raw, _stream) = connect_raw_peer(&mut one, 9, 1).await;
    one.report(peer(9), "lies");
    one.report(peer(9), "lies");
    assert!(one.handle().bans().is_empty());
    assert_eq!(one.handle().peers()[0].reputation.get(), -40);
    one.report(peer(9), "a block that is none");
    raw.wait_until_closed().await;
    assert_banned(&one, 9, "a block that is none").await;
    one.handle().close().await;

    let one = begin().await;
    assert_banned(&one, 9, "a block that is none").await;
    let mut raw = RawPeer::dial(9, &address(&one), 1);
    raw.wait_until_closed().await;
    forward.advance(12 * HOUR_MS + 1);
    assert!(one.handle().bans().is_empty());
    let mut one = one;
    let (_raw, _stream) = connect_raw_peer(&mut one, 9, 1).await;
}

#[tokio::test]
async fn operator_bans_and_unbans_a_peer() {
    let directory = tempdir().unwrap();
    let (mut one, mut two) = connected_pair(&directory).await;
    let day = DurationMs::new(24 * HOUR_MS);
    one.handle().ban(peer(2), day, "by hand");
    assert_eq!(next_event(&mut one).await, Event::Disconnected(peer(2)));
    assert_eq!(next_event(&mut two).await, Event::Disconnected(peer(1)));
    assert_eq!(one.handle().bans()[0].reason, "by hand");
    assert!(one.handle().unban(peer(2)));
    // The other node dials again after a while.
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(2)));
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
}

#[tokio::test]
async fn peer_without_handshake_is_disconnected() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let mut raw = RawPeer::dial(9, &address(&one), 0);
    while !matches!(raw.next_event().await, RawPeerEvent::Connected) {}
    raw.wait_until_closed().await;
    assert!(one.handle().bans().is_empty());
}
