//! `pyralog-node abci`, driven by the client of tendermint-abci. `make abci` drives it with `CometBFT` itself.

use pyralog_abci::consensus_address;
use pyralog_api::{Hex, PyralogClient, RpcError, WaitFor};
use pyralog_primitives::action::{Action, Value, Writers};
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{Amount, DurationMs, Height, Nonce, PublicKey};
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, eventually};
use tendermint_abci::{Client, ClientBuilder};
use tendermint_proto::google::protobuf::Timestamp;
use tendermint_proto::v0_38::abci::response_apply_snapshot_chunk::Result as ChunkResult;
use tendermint_proto::v0_38::abci::response_offer_snapshot::Result as OfferResult;
use tendermint_proto::v0_38::abci::{
    CommitInfo, RequestApplySnapshotChunk, RequestCheckTx, RequestFinalizeBlock, RequestInfo,
    RequestInitChain, RequestLoadSnapshotChunk, RequestOfferSnapshot, Snapshot, Validator,
    VoteInfo,
};
use tendermint_proto::v0_38::types::BlockIdFlag;

/// Blocks of a development network, each with the state root after it.
struct Recorded {
    init: RequestInitChain,
    validator: PublicKey,
    blocks: Vec<(Block, Vec<u8>)>,
}

async fn record() -> Recorded {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox)
        .set("node.roles=network")
        .start()
        .await
        .unwrap();
    let (client, status, sender) = (node.client(), node.status().await, Account::development(0));
    let journal = || "audit".parse().unwrap();
    let append = || Action::Append {
        journal: journal(),
        entry: Value::new(b"original".to_vec()).unwrap(),
    };
    let transfer = || Action::Transfer {
        to: Account::development(1).address(),
        amount: Amount::new(5),
    };
    let open = Action::OpenJournal {
        journal: journal(),
        writers: Writers::Owner,
    };
    for (nonce, actions) in (0..).zip([
        vec![open.clone(), append()],
        vec![transfer()],
        vec![open],
        vec![transfer(), append()],
    ]) {
        let transaction = sender.sign(sender.build_body(&status, Nonce::new(nonce), actions));
        let id = client
            .submit_transaction(Hex(transaction))
            .await
            .unwrap()
            .transaction;
        client
            .wait_transaction(id, DurationMs::new(60_000), Some(WaitFor::Provable))
            .await
            .unwrap();
    }
    let mut blocks = Vec::new();
    for height in 1..=node.status().await.height.get() {
        blocks.push(client.block(Some(Height::new(height))).await.unwrap().block);
    }
    let with_root = |pair: &[Block]| {
        (
            pair[0].clone(),
            pair[1].header.state_root.get().as_bytes().to_vec(),
        )
    };
    Recorded {
        init: RequestInitChain {
            chain_id: status.chain_id,
            app_state_bytes: format!(r#"{{"genesis":"{}"}}"#, status.genesis).into(),
            initial_height: 1,
            ..Default::default()
        },
        validator: client.validators().await.unwrap().validators[0].public_key,
        blocks: blocks.windows(2).map(with_root).collect(),
    }
}

impl Recorded {
    /// Sends `FinalizeBlock`, compares the state root with that of our own engine, and returns the app hash.
    fn finalize(&self, client: &mut Client, index: usize) -> Vec<u8> {
        let (block, state_root) = &self.blocks[index];
        let time = i64::try_from(block.header.time.get()).unwrap();
        let request = RequestFinalizeBlock {
            txs: block
                .transactions
                .iter()
                .map(|transaction| transaction.encode().into())
                .collect(),
            height: i64::try_from(block.header.height.get()).unwrap(),
            time: Some(Timestamp {
                seconds: time / 1_000,
                nanos: i32::try_from(time % 1_000 * 1_000_000).unwrap(),
            }),
            proposer_address: consensus_address(&self.validator).into(),
            decided_last_commit: Some(CommitInfo {
                round: 0,
                votes: vec![VoteInfo {
                    validator: Some(Validator {
                        address: consensus_address(&self.validator).into(),
                        power: 1_000,
                    }),
                    block_id_flag: BlockIdFlag::Commit.into(),
                }],
            }),
            ..Default::default()
        };
        let response = client.finalize_block(request).unwrap();
        assert_eq!(
            (&response.app_hash[..32], response.tx_results.len()),
            (&state_root[..], block.transactions.len())
        );
        response.app_hash.to_vec()
    }
}

async fn start(sandbox: &Sandbox, snapshot_interval: usize) -> (NodeProcess, Client) {
    let command = NodeCommand::development(sandbox)
        .set("node.roles=network")
        .arg("abci")
        .arg("--listen=127.0.0.1:0");
    let node = command
        .arg("--cometbft=http://127.0.0.1:1")
        .arg(format!("--snapshot-interval={snapshot_interval}"))
        .spawn();
    let address = eventually("the node listens", async || {
        let log = node.stderr();
        let line = log
            .rsplit_once("waiting for CometBFT")?
            .1
            .split_once('\n')?
            .0;
        Some(line.rsplit_once('=')?.1.to_owned())
    });
    let client = ClientBuilder::default().connect(address.await).unwrap();
    (node, client)
}

/// Offers a snapshot of one chunk, and returns the result of applying it.
fn restore(client: &mut Client, original: &Snapshot, chunk: &[u8], app_hash: &[u8]) -> ChunkResult {
    let metadata = blake3::hash(chunk).as_bytes().to_vec();
    let hash = blake3::hash(&metadata).as_bytes().to_vec().into();
    let snapshot = Some(Snapshot {
        hash,
        metadata: metadata.into(),
        ..original.clone()
    });
    let offered = client.offer_snapshot(RequestOfferSnapshot {
        snapshot,
        app_hash: app_hash.to_vec().into(),
    });
    assert_eq!(offered.unwrap().result(), OfferResult::Accept);
    let request = RequestApplySnapshotChunk {
        chunk: chunk.to_vec().into(),
        ..Default::default()
    };
    client.apply_snapshot_chunk(request).unwrap().result()
}

/// Replaces the last journal entry of a snapshot, and repairs the checksum of the state.
fn forge_entry(chunk: &[u8]) -> Vec<u8> {
    let find = |text: &[u8]| {
        chunk
            .windows(text.len())
            .rposition(|window| window == text)
            .unwrap()
    };
    let (mut forged, end) = (chunk.to_vec(), chunk.len() - 32);
    forged[find(b"original")] = b'O';
    let checksum = blake3::derive_key(
        "pyralog 2026-11-21 state snapshot v1",
        &forged[find(b"PYRSNP")..end],
    );
    forged[end..].copy_from_slice(&checksum);
    forged
}

#[tokio::test]
async fn state_roots_equal_those_of_our_engine_through_kill_and_state_sync() {
    let recorded = record().await;
    let last = recorded.blocks.len() - 1;

    // From genesis, with a kill between `FinalizeBlock` and `Commit`.
    let sandbox = Sandbox::new();
    let (mut node, mut client) = start(&sandbox, last).await;
    assert_eq!(
        client
            .init_chain(recorded.init.clone())
            .unwrap()
            .validators
            .len(),
        1
    );
    let mut app_hash = Vec::new();
    for index in 0..last {
        if index == 1 {
            recorded.finalize(&mut client, index);
            node.kill();
            (node, client) = start(&sandbox, last).await;
            let info = client.info(RequestInfo::default()).unwrap();
            assert_eq!(
                (info.last_block_height, &*info.last_block_app_hash),
                (1, &*app_hash)
            );
        }
        app_hash = recorded.finalize(&mut client, index);
        assert_eq!(
            recorded.finalize(&mut client, index),
            app_hash,
            "a block may come again"
        );
        client.commit().unwrap();
    }

    // The mempool, and the RPC interface.
    node.wait_until_ready().await.unwrap();
    let (status, sender) = (node.status().await, Account::development(2));
    let mut payment = sender
        .sign_payment(&status, Nonce::new(0), sender.address(), Amount::new(1))
        .encode();
    let mut check = |tx: &[u8]| {
        client
            .check_tx(RequestCheckTx {
                tx: tx.to_vec().into(),
                r#type: 0,
            })
            .unwrap()
            .code
    };
    assert_eq!(
        [check(&payment), check(&payment), check(b"junk")],
        [0, 0, 1]
    );
    payment[70] ^= 1;
    assert_eq!(check(&payment), 1);
    let refused = node.client().light_block(None, None).await.unwrap_err();
    assert_eq!(
        RpcError::from_client_error(&refused).unwrap().reason,
        "no_certificates"
    );

    // State sync.
    let snapshot = eventually("a snapshot", async || {
        client.list_snapshots().unwrap().snapshots.pop()
    })
    .await;
    let request = RequestLoadSnapshotChunk {
        height: snapshot.height,
        format: snapshot.format,
        chunk: 0,
    };
    let chunk = client.load_snapshot_chunk(request).unwrap().chunk;
    let sandbox = Sandbox::new();
    let (joined, mut client) = start(&sandbox, 0).await;
    assert_eq!(
        restore(&mut client, &snapshot, &chunk, &[0; 96]),
        ChunkResult::RejectSnapshot
    );
    assert_eq!(
        restore(&mut client, &snapshot, &chunk[..chunk.len() / 2], &app_hash),
        ChunkResult::RejectSnapshot
    );
    assert_eq!(
        restore(&mut client, &snapshot, &forge_entry(&chunk), &app_hash),
        ChunkResult::RejectSnapshot
    );
    assert!(
        joined
            .stderr()
            .contains("the entries of a journal do not match"),
        "{}",
        joined.stderr()
    );
    assert_eq!(
        restore(&mut client, &snapshot, &chunk, &app_hash),
        ChunkResult::Accept
    );
    assert_eq!(
        client
            .info(RequestInfo::default())
            .unwrap()
            .last_block_app_hash,
        app_hash
    );
    recorded.finalize(&mut client, last);
}
