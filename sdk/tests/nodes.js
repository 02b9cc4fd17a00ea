/** Node processes on loopback, and the networks of the tests. */

import { execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client, fromHex, parseTokens, SigningKey, signRegistration, utf8 } from "@pyralog/sdk";

const DEADLINE_MS = 120_000;
const DEVELOPMENT_MNEMONIC = "test test test test test test test test test test test junk";
const CHAIN_ID = "dev-sdk";
const STAKING = `
  consensus = { kind = "tendermint", empty_block_interval = "250ms" }
  parameters = { transaction_bytes_max = "256KiB" }
  membership = { kind = "stake", epoch_blocks = 4, validator_count_max = 2, proposal_deposit = "1" }
`;

/** Consensus keys. The first validator is replaced by the others. */
export const VALIDATOR_KEYS = [100, 101, 102].map((account) => SigningKey.development(account));

/** Repeats a request until its result is truthy. */
export async function poll(what, request) {
  let error;
  for (const deadline = Date.now() + DEADLINE_MS; Date.now() < deadline; await sleep(50)) {
    const result = await request().catch((cause) => void (error = cause));
    if (result) return result;
  }
  throw new Error(`timeout while waiting for ${what}`, { cause: error });
}

/** Sends a transaction, and waits until a header commits to its success. */
export async function apply(client, key, ...actions) {
  const status = await client.wait(await client.send(key, actions, { validFor: 900n }), { waitFor: "provable" });
  if (status.failure) throw new Error(`the transaction failed: ${status.failure}`);
  return status;
}

/** Node with its own home, and its own loopback address, which stays the same across restarts. */
class NodeProcess {
  static running = new Set();

  static create(directory, name) {
    const host = `127.${randomInt(1, 255)}.${randomInt(256)}.${randomInt(1, 255)}`;
    const node = new NodeProcess();
    node.home = join(directory, name);
    node.peerAddress = `${host}:26656`;
    node.url = `http://${host}:26657`;
    node.client = new Client(node.url);
    node.settings = [
      `rpc.listen=${host}:26657`,
      `p2p.listen=${node.peerAddress}`,
      `metrics.listen=${host}:26660`,
      `console.listen=${host}:1317`,
      `database.listen=${host}:25432`,
      "store.free_bytes_min=64MiB",
    ];
    fs.mkdirSync(node.home);
    return node;
  }

  /** Runs the command line in the home of this node, and returns its output. */
  async cli(args, input = "") {
    const run = promisify(execFile)(join(process.env.PYRALOG_BIN, "pyralog"), ["--home", this.home, ...args], {
      cwd: this.home,
      timeout: DEADLINE_MS,
    });
    run.child.stdin.on("error", () => {}).end(input);
    return (await run).stdout;
  }

  async start(...args) {
    const path = join(this.home, "node.log");
    const log = fs.openSync(path, "a");
    const settings = this.settings.flatMap((setting) => ["--set", setting]);
    const program = join(process.env.PYRALOG_BIN, "pyralog-node");
    this.child = spawn(program, ["--home", this.home, ...settings, ...args], { stdio: ["ignore", log, log] });
    NodeProcess.running.add(this.child);
    fs.closeSync(log);
    await poll(`the node in ${this.home}`, async () => this.child.exitCode !== null || this.client.status());
    if (this.child.exitCode !== null) throw new Error(`the node has exited:\n${fs.readFileSync(path)}`);
  }

  async kill() {
    this.child.kill("SIGKILL");
    await once(this.child, "exit");
    NodeProcess.running.delete(this.child);
  }

  async anchor(genesis, ...args) {
    return JSON.parse(await this.cli(["light", "trust-anchor", "--genesis", genesis, ...args]));
  }
}

export function killNodes() {
  for (const child of NodeProcess.running) child.kill("SIGKILL");
}

/** Starts a development node: one fixed validator, and a database. */
export async function startFixedNetwork(directory) {
  const node = NodeProcess.create(directory, "fixed");
  await node.start("--dev");
  const genesis = join(node.home, "net.toml");
  fs.writeFileSync(genesis, (await node.client.genesis()).document);
  return { node, anchor: await node.anchor(genesis) };
}

/** Starts a development node and one peer, and returns the origin of its console. */
export async function startConsoleNetwork(directory) {
  const [node, peer] = ["console", "peer"].map((name) => NodeProcess.create(directory, name));
  await node.start("--dev", "--set", "p2p.enabled=true");
  const address = await poll("the address for peers", async () => (await node.client.peers()).address);
  await peer.start("--genesis", join(node.home, "dev-local/genesis.toml"), "--set", `p2p.persistent_peers=${address}`);
  return { node, origin: node.url.replace(":26657", ":1317") };
}

function genesisDocument(sections) {
  const [key] = VALIDATOR_KEYS;
  const chainId = Buffer.concat([Buffer.from([CHAIN_ID.length, 0, 0, 0]), utf8(CHAIN_ID)]);
  const possession = Buffer.concat([utf8("pyralog validator possession v1\0"), chainId, fromHex(key.publicKey)]);
  const account = (_, index) => `{ address = "${SigningKey.development(index).address}", balance = "1000000" }`;
  return `
    format = 1
    chain_id = "${CHAIN_ID}"
    time = "${new Date(Date.now() - 1_000).toISOString()}"
    accounts = [${Array.from({ length: 10 }, account)}]
    ${sections}

    [[validators]]
    name = "first"
    public_key = "${key.publicKey}"
    stake = "1000"
    possession = "${key.sign(possession)}"
  `;
}

async function startValidator(directory, name, index, document, ...settings) {
  const node = NodeProcess.create(directory, name);
  const [genesis, password] = [join(node.home, "net.toml"), join(node.home, "password")];
  fs.writeFileSync(genesis, document);
  fs.writeFileSync(password, "not a secret\n", { mode: 0o600 });
  node.settings.push(
    "p2p.allow_private_addresses=true",
    "rpc.rate_limit=0",
    "rpc.connections_per_address_max=0",
    ...settings,
  );
  const account = ["--account", `${100 + index}`, "--password-file", password];
  await node.cli(["keys", "import", "validator", ...account], DEVELOPMENT_MNEMONIC);
  await node.start("--genesis", genesis, "--validator-key", "validator", "--password-file", password);
  return node;
}

/** Starts a node that has pruned its first blocks. Its blocks are fast, so it stays paused until a test needs it. */
export async function startPrunedNode(directory) {
  const document = genesisDocument('consensus = { kind = "solo", block_interval = "10ms" }');
  const node = await startValidator(directory, "pruned", 0, document, "store.keep_blocks=100");
  await poll("pruning", async () => (await node.client.status()).oldest > 1n);
  node.child.kill("SIGSTOP");
  return node;
}

/**
 * Starts a network with staking, and replaces its only validator by two others. So nobody who signs
 * now is known from genesis. The first node stays as a full node that tests may restart.
 */
export async function startStakingNetwork(directory) {
  const document = genesisDocument(STAKING);
  const nodes = await Promise.all(
    [0, 1, 2].map((index) => startValidator(directory, `staking-${index}`, index, document)),
  );
  const [first, node, witness] = nodes;
  const genesis = join(first.home, "net.toml");
  const peers = await Promise.all(nodes.map(async ({ client }) => (await client.peers()).address));
  first.settings.push(`p2p.persistent_peers=${peers.slice(1)}`);
  for (const [index, { url, home }] of nodes.entries()) {
    const adminToken = fs.readFileSync(join(home, "admin-token"), "utf8").trim();
    for (const peer of peers.slice(0, index)) await new Client(url, { adminToken }).addPeer(peer);
  }

  const { genesis: hash } = await first.client.status();
  const isConnected = async ({ client }) => (await client.status()).height > 0n;
  await Promise.all(nodes.map((one) => poll("the first block", () => isConnected(one))));
  for (const index of [1, 2]) {
    const operator = SigningKey.development(7 + index);
    const registration = signRegistration(hash, `validator ${index}`, VALIDATOR_KEYS[index], operator.address);
    const create_validator = { registration, commission: "5%", amount: parseTokens("500000") };
    await apply(first.client, operator, { staking: { create_validator } });
  }
  await poll("the new validators", async () => {
    const { validators } = await node.client.lightBlock();
    return validators.added.every(({ key }) => key !== VALIDATOR_KEYS[0].publicKey);
  });

  const restart = async () => {
    await first.kill();
    await first.start("--genesis", genesis);
  };
  return { node, witness, restartable: first, restart, genesis, anchor: await node.anchor(genesis) };
}
