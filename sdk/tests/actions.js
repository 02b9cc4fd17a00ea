/** One action of each variant, in the JSON view, with the failure that the chain must report. */

import assert from "node:assert/strict";
import fs from "node:fs";
import { json } from "node:stream/consumers";
import * as sdk from "@pyralog/sdk";
import { VALIDATOR_KEYS } from "./nodes.js";
import { forward, serveJson } from "./proxy.js";

const HASH = "01".repeat(32);
const GROTH16 = "00".repeat(128);
const TOKEN = 1_000_000_000n;
/** Command that creates a shared database: changes by vote, no definitions. */
const CREATE_DATABASE = Uint8Array.of(1, 0, 0, 0, 0, 0, 0);

/** Returns `{ action, failure }` in the order in which a development account must send them. */
export async function listActions(node, account) {
  const { client } = node;
  const { address, publicKey } = sdk.SigningKey.development(account);
  const { header } = await client.lightBlock(1n);
  const name = `account-${account}`;
  const [former, source, destination] = VALIDATOR_KEYS.map((key) => key.address);
  const register = (index) => sdk.signRegistration(header.genesis, name, sdk.SigningKey.development(index), address);
  const registration = register(200 + account);
  const validator = sdk.addressOf(registration.key);
  const precommit = (round, value) => {
    const vote = { kind: "precommit", height: 1n, round: BigInt(round), value };
    return { ...vote, validator: former, signature: VALIDATOR_KEYS[0].sign(sdk.voteSignBytes(header.genesis, vote)) };
  };
  const forged = { ...header, state_root: HASH };
  const validators = [{ key: VALIDATOR_KEYS[0].publicKey, power: 1_000n }];
  const { height, round, value, signature } = precommit(50 + account, sdk.blockId(forged));
  const certificate = { quorum: { height, round, value, signers: Uint8Array.of(1), signatures: [signature] } };
  const attack = { certificate, validators, forged, canonical: header, bonded_height: 1n };
  const key = sdk.utf8("key");
  const kept = `${name}.kept`;

  const propose = (content) => ({ governance: { submit_proposal: { title: "A proposal", content } } });
  const rollup = (action) => ({ rollup: { rollup: name, action } });
  const auction = (action) => ({ auction: { auction: name, action } });
  const hour = 3_600_000n;
  const operations = [{ deposit: { to: 0n, amount: TOKEN } }];
  const stark = { signatures: [], proof: key };
  const cases = [
    [{ transfer: { to: former, amount: TOKEN } }],
    [{ put: { namespace: name, key, value: new Uint8Array(65_536) } }],
    [{ delete: { namespace: name, key } }],
    [{ open_journal: { journal: name, writers: "anyone" } }],
    [{ append: { journal: name, entry: key } }],
    [{ notarize: { digest: publicKey } }],
    [{ open_journal: { journal: kept, writers: { keeper: address } } }],
    [{ extend: { journal: kept, entries: { from: 0n, to: 5n, roots: [HASH, HASH] } } }],
    [{ storage: { journal: kept, action: { challenge: { salt: HASH } } } }],
    [{ storage: { journal: kept, action: { respond: { auditor: address, openings: [] } } } }, "invalid_opening"],
    [{ set_keeper: { journal: kept, keeper: former } }],
    [{ staking: { create_validator: { registration, commission: "2.5%", amount: 1_000n * TOKEN } } }],
    [{ staking: { edit_validator: { validator, name: "Renamed", commission: null } } }],
    [{ staking: { unjail: { validator } } }, "not_jailed"],
    [{ staking: { delegate: { validator: source, amount: 10n * TOKEN } } }],
    [{ staking: { undelegate: { validator: source, amount: TOKEN } } }],
    [{ staking: { redelegate: { source, destination, amount: null } } }],
    [{ staking: "withdraw_rewards" }],
    [propose("text")],
    [propose({ set_parameter: { name: "quorum", value: 4_000n } })],
    [propose({ treasury_spend: { to: address, amount: 1_000_000n * TOKEN } }), "treasury_too_low"],
    [propose({ upgrade: { release: "1.2.3", height: 1_000_000n, rules_version: 2n } })],
    [propose("cancel_upgrade"), "no_upgrade"],
    [propose({ change_consensus: { height: 1_000_000n, kind: "pow", parameters: [] } }), "unsupported_consensus"],
    [propose("cancel_consensus_change"), "no_consensus_change"],
    [propose({ add_member: { registration, power: 1n } }), "unsupported_action"],
    [propose({ remove_member: { validator } }), "unsupported_action"],
    [propose({ replace_member: { validator, registration } }), "unsupported_action"],
    [propose({ register_statement: { statement: 100, relation: "merkle_inclusion" } })],
    [{ governance: { vote: { proposal: 1n, option: "no" } } }],
    [
      {
        report_evidence: {
          evidence: { double_vote: { first: precommit(account, null), second: precommit(account, HASH) } },
        },
      },
    ],
    [{ report_light_client_attack: { evidence: attack } }],
    [await createShieldAction(node, account)],
    [
      { verify_proof: { statement: 2, proof: { groth16: { inputs: Array(4).fill(HASH), proof: GROTH16 } } } },
      "invalid_proof",
    ],
    [
      { append_batch: { log: name, statement: 5, proof: { stark: { inputs: key, proof: key } } } },
      "invalid_public_inputs",
    ],
    [rollup({ create: { statement: 8, inclusion_delay: hour, request_fee: 1n } })],
    [rollup({ register: { key: publicKey } })],
    [rollup({ deposit: { amount: TOKEN } })],
    [rollup("force_withdrawal")],
    [rollup({ submit_batch: { index: 0n, operations, root: HASH, proof: { stark } } }), "invalid_proof"],
    [auction({ open: { statement: 2, reserve: 1n, collateral: TOKEN, bidding_period: hour, reveal_period: hour } })],
    [auction({ bid: { commitment: HASH, proof: GROTH16 } }), "invalid_proof"],
    [auction({ reveal: { amount: 1n, proof: GROTH16 } }), "wrong_auction_phase"],
    [auction({ concede: { bound: 1n, proof: GROTH16 } }), "bound_above_price"],
    [auction("settle"), "wrong_auction_phase"],
    [{ abci: { transaction: key } }, "unsupported_action"],
    [{ sql: { database: `shared_${account}`, command: CREATE_DATABASE } }],
    [{ sql: { database: `shared_${account}`, command: CREATE_DATABASE } }, "database_exists"],
  ];
  const listed = cases.map(([action, failure = null]) => ({ action: sdk.Action.toJson(action), failure }));
  checkCoverage(JSON.stringify(listed));
  return listed;
}

/** Lets the command line create a proof, and takes the action from its simulation. */
async function createShieldAction(node, account) {
  let body;
  const { server, url } = await serveJson(async (request) => {
    const call = await json(request);
    if (call.method === "pyralog_simulateTransaction") [body] = Object.values(call.params);
    return forward(node.url, call);
  });
  const name = `dev-${account}`;
  await node.cli([
    "--node",
    url,
    "zk",
    "shielded",
    "shield",
    name,
    "1",
    "--from",
    name,
    "--dry-run",
    "--valid-for",
    "900",
  ]);
  server.close();
  return sdk.TransactionBody.decode(sdk.fromHex(body)).actions[0];
}

/** Fails if the schema has a variant that the list lacks. */
function checkCoverage(listed) {
  const document = fs.readFileSync(`${process.env.PYRALOG_SOURCE}/node/api/schemas/openrpc.json`);
  for (const [name, { oneOf = [] }] of Object.entries(JSON.parse(document).components.schemas)) {
    for (const variant of /Action$|^ProposalContent$/.test(name) ? oneOf : []) {
      const tag = variant.const ?? variant.required[0];
      assert(listed.includes(`"${tag}"`), `no test sends the variant ${tag} of ${name}`);
    }
  }
}
