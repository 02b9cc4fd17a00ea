/**
 * Starts the networks and the malicious proxy, and runs commands side by side: with-networks.js COMMAND...
 *
 * The suites of all languages get their cases from the server at `PYRALOG_FIXTURE`:
 *
 *   /            URLs, trust anchors, facts on the chains, proof files and lies
 *   /actions/N   all actions, for the development account N
 *   /restart     kills a node with SIGKILL, and starts it again
 *   /resume      lets the node with pruned blocks run, until /pause
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as sdk from "@pyralog/sdk";
import { listActions } from "./actions.js";
import { backdate, listLies } from "./lies.js";
import { apply, killNodes, poll, startFixedNetwork, startPrunedNode, startStakingNetwork } from "./nodes.js";
import { chainProofs, rowProofs } from "./proof-files.js";
import { serveJson, startProxy } from "./proxy.js";

/** Limit of the whole run, so that a stream that never delivers fails it. */
const RUN_MS_MAX = 900_000;

/** Writes known facts to a chain. `results` has the correct result of each operation, as text. */
async function writeFacts(client) {
  const key = sdk.SigningKey.development(0);
  const [journal, digest, { address }] = ["facts", "d1".repeat(32), sdk.SigningKey.development(300)];
  const first = await poll("the first block", async () => (await client.block(1n)).block.header);
  const other = await apply(client, key, { open_journal: { journal, writers: "owner" } });
  const { height, receipt } = await apply(
    client,
    key,
    { transfer: { to: address, amount: 42n } },
    { notarize: { digest } },
    { put: { namespace: journal, key: sdk.utf8("key"), value: sdk.utf8("value") } },
    { append: { journal, entry: sdk.fromHex(sdk.blockId(backdate(first))) } },
    { append: { journal, entry: sdk.utf8("second") } },
  );
  const results = {
    account: "42",
    "account after sync": "42",
    state: "value",
    notarization: key.address,
    absence: "absent",
    "journal entry": "second",
    receipt: `${height} ${receipt.fee_paid}`,
    wait: `${height} ${receipt.fee_paid}`,
    block: receipt.transaction,
    "parent block": receipt.transaction,
    "old block": sdk.blockId(first),
    blocks: `${height} ${height + 1n} ${height + 2n}`,
    events: `${height}.0.1 notarize ${height}.0.2 put ${height}.0.3 append`,
  };
  const transactions = { transaction: receipt.transaction, otherTransaction: other.receipt.transaction };
  return { journal, digest, unknownDigest: "d2".repeat(32), address, height: Number(height), ...transactions, results };
}

async function prepare(name, network) {
  const facts = await writeFacts(network.node.client);
  const proofs = await chainProofs(name, network.node.client, facts);
  if (name === "fixed") proofs.push(...(await rowProofs(network.node)));
  return { ...network, facts, proofs };
}

const directory = fs.mkdtempSync(join(tmpdir(), "pyralog-sdk-"));
const commands = [];
process.on("exit", () => {
  for (const command of commands) command.kill();
  killNodes();
  fs.rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130));
setTimeout(() => {
  throw new Error(`the tests have not ended after ${RUN_MS_MAX} ms`);
}, RUN_MS_MAX);

const [pruned, fixed, staking] = await Promise.all([
  startPrunedNode(directory),
  startFixedNetwork(directory).then((network) => prepare("fixed", network)),
  startStakingNetwork(directory).then((network) => prepare("staking", network)),
]);
const { client } = staking.node;
const lies = await listLies({ client, otherNetwork: fixed.node.url, facts: staking.facts });
const proxy = await startProxy(staking.node.url, lies);
const witnesses = { honest: staking.witness.url, offline: "http://127.0.0.1:9" };
const checkpoint = `${staking.facts.height}:${(await client.block(BigInt(staking.facts.height))).id}`;
const fixture = {
  fixed: { url: fixed.node.url, anchor: fixed.anchor, facts: fixed.facts },
  staking: { url: `${proxy}/honest`, anchor: staking.anchor, facts: staking.facts },
  url: staking.node.url,
  pruned: pruned.url,
  restartable: staking.restartable.url,
  witness: staking.witness.url,
  checkpoint: await staking.node.anchor(staking.genesis, "--checkpoint", checkpoint, "--node", staking.node.url),
  proofs: [...fixed.proofs, ...staking.proofs],
  lies: lies.map(({ name, operation, reason, now = null, witness }, index) => {
    return { name, operation, reason, now, witnesses: witness ? [witnesses[witness]] : [], url: `${proxy}/${index}` };
  }),
};
let [restarted, resumeCount] = [Promise.resolve(), 0];
const { url } = await serveJson(({ url }) => {
  if (url === "/restart") return (restarted = restarted.then(staking.restart));
  if (url === "/resume" || url === "/pause") {
    resumeCount += url === "/resume" ? 1 : -1;
    return pruned.child.kill(resumeCount > 0 ? "SIGCONT" : "SIGSTOP");
  }
  return url.startsWith("/actions/") ? listActions(staking.node, Number(url.split("/")[2])) : fixture;
});
console.log(`ready after ${process.uptime().toFixed(1)} s: ${lies.length} lies, ${fixture.proofs.length} proof files`);

/** Runs a command, and prints its output in one piece: when it ends, or when this process does. */
async function run(line) {
  const [program, ...args] = line.split(" ");
  const command = spawn(program, args, { env: { ...process.env, no_proxy: "*", PYRALOG_FIXTURE: url } });
  commands.push(command);
  const output = [];
  const print = () => console.log(`== ${line}\n${Buffer.concat(output)}`);
  for (const stream of [command.stdout, command.stderr]) stream.on("data", (chunk) => output.push(chunk));
  process.on("exit", print);
  const [code] = await once(command, "close");
  process.off("exit", print);
  print();
  return code;
}

const codes = await Promise.all(process.argv.slice(2).map(run));
// The callback runs after the output is flushed.
process.stdout.write("", () => process.exit(codes.every((code) => code === 0) ? 0 : 1));
