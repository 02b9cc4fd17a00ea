//! A validator with a remote signer, and the search for its own votes.

use std::fs::{self, File};
use std::process::{Child, Command};

use pyralog_api::{CheckStatus, PyralogClient};
use pyralog_genesis::ConsensusKind;
use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, eventually, program_path};

use crate::doctor::findings;
use crate::monitoring::metric;
use crate::operation::{command, document, now, validator_key};

/// Signer process with a home of its own. Dropping it kills the process.
struct SignerProcess {
    child: Child,
    address: String,
}

impl SignerProcess {
    async fn start(sandbox: &Sandbox, address: &str) -> Self {
        let arguments = "--home home --genesis net.toml --validator-key one --password-file password --token-file token";
        let mut command = Command::new(program_path("pyralog-signer"));
        command
            .current_dir(sandbox.path(""))
            .args(arguments.split(' '))
            .args(["--listen", address]);
        let child = command
            .stderr(File::create(sandbox.path("log")).unwrap())
            .spawn()
            .unwrap();
        let mut signer = Self {
            child,
            address: String::new(),
        };
        let listens = async || {
            let log = fs::read_to_string(sandbox.path("log")).ok()?;
            Some(log.split_once("address=")?.1.split_once('\n')?.0.to_owned())
        };
        signer.address = eventually("the signer listens", listens).await;
        signer
    }
}

impl Drop for SignerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns a genesis document with one validator and short intervals.
fn fast_document(kind: ConsensusKind) -> String {
    let mut lines = document("signed", now(), kind);
    if kind == ConsensusKind::Pos {
        lines += "\n[membership]\nkind = \"stake\"\nself_stake_min = \"1\"\n";
    }
    let lines = lines.lines().map(|line| {
        match line
            .strip_prefix("# ")
            .and_then(|rest| rest.split_once(" = "))
        {
            Some((name @ ("block_interval" | "empty_block_interval" | "slot_duration"), _)) => {
                format!("{name} = \"250ms\"\n")
            }
            Some((name @ "epoch_slots", _)) => format!("{name} = 2\n"),
            _ => format!("{line}\n"),
        }
    });
    lines.collect()
}

async fn wait_for_blocks(node: &NodeProcess, count: u64) {
    let target = node.status().await.height.get() + count;
    eventually("blocks become final", async || {
        (node.status().await.height.get() >= target).then_some(())
    })
    .await;
}

async fn wait_for_signer_status(node: &NodeProcess, status: CheckStatus) {
    let has_status = async || {
        let checks = node.client().health().await.unwrap().checks;
        checks
            .iter()
            .any(|check| check.name == "signer" && check.status == status)
            .then_some(())
    };
    eventually("the health check follows the signer", has_status).await;
}

#[tokio::test]
async fn validator_signs_remotely_and_waits_for_its_signer() {
    use ConsensusKind::{Pbft, Pos, Raft, Solo, Tendermint};
    for kind in [Solo, Tendermint, Pbft, Raft, Pos] {
        let (signer_box, node_box, document) =
            (Sandbox::new(), Sandbox::new(), fast_document(kind));
        signer_box.write_key("one", &validator_key());
        signer_box.write("net.toml", &document);
        let token = signer_box.write("token", &"secret".repeat(6));
        let listen = format!("127.0.0.1:{}", pyralog_kit::reserve_port());
        let signer = SignerProcess::start(&signer_box, &listen).await;
        let address = signer.address.clone();
        let command = NodeCommand::new(&node_box)
            .arg("--with-unused-ports")
            .arg("--genesis")
            .arg(node_box.write("net.toml", &document))
            .arg(format!("--signer={address}"))
            .arg("--signer-token-file")
            .arg(token);
        let node = command.start().await.unwrap();
        wait_for_blocks(&node, 2).await;

        drop(signer);
        wait_for_signer_status(&node, CheckStatus::Failed).await;
        assert_eq!(
            metric(&node, "pyralog_consensus_signer_down").await,
            1,
            "{kind}"
        );
        assert!(
            findings(&node_box, &[]).contains(&"signer_down".to_owned()),
            "{kind}"
        );
        let signer = SignerProcess::start(&signer_box, &address).await;
        wait_for_signer_status(&node, CheckStatus::Ok).await;
        wait_for_blocks(&node, 2).await;

        drop(signer);
        wait_for_signer_status(&node, CheckStatus::Failed).await;
        let stopped = node.stop().await;
        assert_eq!(stopped.code, Some(0), "{kind}: {stopped:?}");
        let refused = command.run().await;
        assert!(
            refused.code == Some(1) && refused.stderr.contains(&address),
            "{kind}: {refused:?}"
        );
        let _signer = SignerProcess::start(&signer_box, &address).await;
        wait_for_blocks(&command.start().await.unwrap(), 2).await;
        assert!(!node_box.path("home/guard").exists() && !node_box.path("home/keys").exists());
    }
}

#[tokio::test]
async fn validator_without_its_signing_history_finds_its_votes_and_exits() {
    for kind in [ConsensusKind::Solo, ConsensusKind::Tendermint] {
        let sandbox = Sandbox::new();
        let command = command(&sandbox, &fast_document(kind));
        let node = command.start().await.unwrap();
        wait_for_blocks(&node, 3).await;
        node.stop().await;
        for lost in ["home/guard", "home/signed/consensus"] {
            fs::remove_dir_all(sandbox.path(lost)).unwrap();
        }
        let ended = command.run().await;
        assert_eq!(ended.code, Some(78), "{kind}: {ended:?}");
        assert!(
            ended.stderr.contains("the signing guard has no record of"),
            "{kind}: {ended:?}"
        );
    }
}
