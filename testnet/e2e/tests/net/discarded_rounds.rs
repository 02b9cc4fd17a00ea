//! `--discard-rounds` on processes. The tests of the driver decide an invalid block first.

use pyralog_api::PyralogClient;
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::Height;

use crate::membership::{Node, genesis_document};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn height_is_decided_after_its_discarded_rounds_and_stays_final() {
    let document = genesis_document(ConsensusKind::Tendermint);
    let flag = ["--discard-rounds=2:3".to_owned()];
    let mut nodes = Vec::new();
    for validator in 0..3 {
        nodes.push(Node::start_with(&document, Some(validator), &nodes, &[], &flag).await);
    }
    let mut follower = Node::start(&document, None, &nodes, &[]).await;
    follower.wait_for("query block 3", "finality").await;
    let block = follower.process.client().block(Some(Height::new(2))).await;
    let round = block.unwrap().certificate.round();
    assert!(round.get() > 3, "{round}");

    follower.process.kill();
    let refused = follower
        .command
        .arg(format!("--discard-rounds=2:{round}"))
        .run()
        .await;
    assert_eq!(refused.code, Some(78), "{refused:?}");
    assert!(refused.stderr.contains("fork"), "{refused:?}");
}
