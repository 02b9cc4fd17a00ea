/**
 * Lies of a node. Each names the operation of the verifying client that it attacks, the reason of the
 * error that must follow, and the RPC methods or notifications (`item`) that it changes.
 *
 * A hook gets the honest result and the parameters. It changes the result, or returns another one.
 */

import * as sdk from "@pyralog/sdk";
import { VALIDATOR_KEYS } from "./nodes.js";

const ATTACKER = sdk.SigningKey.development(666);
const ATTACKER_SET = [{ key: ATTACKER.publicKey, power: 1n }];
const FORTUNE = sdk.AccountState.encode({ balance: 10n ** 20n, nonce: 0n });
const DAY_MS = 86_400_000;

/** Returns a header that differs from a real one only in the time. */
export const backdate = (header) => ({ ...header, time: header.time - 1n });

/** Returns a certificate that all validators of a set have signed. */
function certify(header, validators, kind = "precommit") {
  const vote = { height: header.height, round: 0n, value: sdk.blockId(header) };
  const message = sdk.voteSignBytes(header.genesis, { ...vote, kind });
  const sign = ({ key }) => [...VALIDATOR_KEYS, ATTACKER].find(({ publicKey }) => publicKey === key).sign(message);
  return { quorum: { ...vote, signers: Uint8Array.of(2 ** validators.length - 1), signatures: validators.map(sign) } };
}

/** Replaces the validators of a light block by the attacker, who signs it. */
async function usurp(block, base, client) {
  const count = base === "0" ? 1 : (await client.lightBlock(BigInt(base) + 1n)).validators.added.length;
  const changed = Array.from({ length: count }, (_, index) => ({ index, power: 0n }));
  block.validators = { changed, added: ATTACKER_SET };
  block.next_validators = { changed: [], added: [] };
  block.certificate = certify(block.header, ATTACKER_SET);
}

/** Returns hooks that serve a forged state with a header to match. `repair` adapts its light block. */
function forgedState(repair) {
  let forged;
  return {
    lightProof({ claim: { state }, header }) {
      Object.assign(state.proof, { found: { value: { value: FORTUNE } }, siblings: [] });
      const leaf = sdk.hash("state leaf", sdk.hash("state key", state.proof.key), sdk.hash("state value", FORTUNE));
      header.state_root = sdk.toHex(leaf);
      forged = header;
    },
    async lightBlock(block) {
      if (repair && block.header.height === forged.height) await repair(Object.assign(block, { header: forged }));
    },
  };
}

export async function listLies({ client, otherNetwork, facts }) {
  const { journal, transaction, otherTransaction } = facts;
  const account = { state: { key: { account: { address: facts.address } } } };
  const oldProof = await client.lightProof(account);
  // Ensures that the chain is beyond the old proof.
  for await (const _ of client.blocks({ after: oldProof.header.height })) break;

  const prove = (subject) => ({ lightProof: () => client.lightProof(subject) });
  const entryOf = (name, index) => prove({ journal_entry: { journal: name, index } });
  const found = (leaf) => ({ lightProof: ({ claim: { state } }) => void (state.proof.found = leaf(state.proof)) });
  const quorum = (change) => ({ lightBlock: ({ certificate }) => void change(certificate.quorum) });
  const events = (change) => ({ receipts: ([receipt]) => void change(receipt.outcome.applied.events) });
  const sign = async (block, kind) => {
    const { validators } = await client.lightBlock(block.header.height);
    block.certificate = certify(block.header, validators.added, kind);
  };
  const ownLeaf = ({ key, found }) => ({
    other_key: {
      key: sdk.toHex(sdk.hash("state key", key)),
      value: sdk.toHex(sdk.hash("state value", found.value.value)),
    },
  });
  const backdated = { block: ({ block }) => void (block.header = backdate(block.header)) };
  const forgedId = sdk.fromHex(sdk.blockId(backdate((await client.lightBlock(1n)).header)));
  const isAtFacts = (item, offset) => item.block?.header.height === BigInt(facts.height + offset);

  const lies = [
    ["forged balance", "account", "invalid_state_proof", found(() => ({ value: { value: FORTUNE } }))],
    ["forged value", "state", "invalid_state_proof", found(() => ({ value: { value: sdk.utf8("forged") } }))],
    ["forged absence", "notarization", "invalid_state_proof", found(() => "nothing")],
    ["absence by the own leaf", "notarization", "invalid_state_proof", found(ownLeaf)],
    ["forged presence", "absence", "invalid_state_proof", found(() => ({ value: { value: FORTUNE } }))],
    ["other key", "account", "wrong_response", prove({ state: { key: { account: { address: ATTACKER.address } } } })],
    ["other kind of claim", "account", "wrong_response", prove({ receipt: { transaction } })],
    ["trailing bytes", "account", "malformed", { json: (result) => `${result}00` }],
    ["stale state", "account", "too_old", { lightProof: () => oldProof, now: Number(oldProof.header.time) + 60_002 }],
    ["rollback", "account after sync", "stale", { lightProof: () => oldProof }],
    ["expired trust", "account", "trust_expired", { now: Date.now() + 15 * DAY_MS }],
    ["other network", "account", "wrong_network", { upstream: otherNetwork }],

    ["header outside the chain", "account", "not_in_chain", forgedState()],
    ["certificate of another block", "account", "certificate_mismatch", forgedState(() => {})],
    [
      "signatures of another block",
      "account",
      "invalid_signature",
      forgedState(({ certificate, header }) => (certificate.quorum.value = sdk.blockId(header))),
    ],
    ["prevotes as precommits", "account", "invalid_signature", forgedState((block) => sign(block, "prevote"))],
    ["too few signatures", "account", "no_quorum", quorum((q) => (q.signatures.pop(), (q.signers[0] = 1)))],
    ["missing signature", "account", "invalid_signers", quorum((q) => q.signatures.pop())],
    ["repeated signature", "account", "invalid_signature", quorum((q) => q.signatures.fill(q.signatures[0]))],
    ["signer outside the set", "account", "invalid_signers", quorum((q) => (q.signers[0] |= 0x80))],
    [
      "forged validator set",
      "account",
      "validators_mismatch",
      { lightBlock: (block, [, base]) => usurp(block, base, client) },
    ],
    [
      "forged next set",
      "account",
      "validators_mismatch",
      { lightBlock: ({ next_validators }) => void next_validators.added.push(...ATTACKER_SET) },
    ],
    [
      "chain of other validators",
      "account",
      "not_child",
      {
        lightBlock(block, [, base]) {
          block.header.validators_root = block.header.next_validators_root = sdk.validatorsRoot(ATTACKER_SET);
          return usurp(block, base, client);
        },
      },
    ],
    [
      "header from the future",
      "account",
      "from_future",
      forgedState((block) => ((block.header.time += BigInt(DAY_MS)), sign(block))),
    ],
    ["light block of another height", "account", "wrong_response", { lightBlock: () => client.lightBlock(1n, 0n) }],
    ["fork by the validators", "account", "diverged", { ...forgedState(sign), witness: "honest" }],
    ["no witness", "account", "unconfirmed", { witness: "offline" }],

    [
      "forged entry",
      "journal entry",
      "invalid_inclusion",
      { lightProof: ({ claim }) => void claim.journal_entry.entry[0]++ },
    ],
    ["other entry", "journal entry", "wrong_response", entryOf(journal, 0n)],
    ["other journal", "journal entry", "wrong_response", entryOf("pyralog.blocks", 1n)],
    [
      "forged fee",
      "receipt",
      "invalid_inclusion",
      { lightProof: ({ claim }) => void claim.receipt.receipt.fee_paid++ },
    ],
    [
      "forged failure",
      "wait",
      "invalid_inclusion",
      { lightProof: ({ claim }) => void (claim.receipt.receipt.outcome = { failed: { action: 0, code: 2n } }) },
    ],
    ["other transaction", "wait", "wrong_response", prove({ receipt: { transaction: otherTransaction } })],

    ["omitted transaction", "block", "body_mismatch", { block: ({ block }) => void block.transactions.pop() }],
    ["forged transaction", "block", "body_mismatch", { block: ({ block }) => void block.transactions[0].body.tip++ }],
    ["other block", "block", "wrong_response", { block: () => client.block(1n) }],
    [
      "forged parent",
      "parent block",
      "not_in_chain",
      {
        ...backdated,
        async lightBlock({ header }, [height, base]) {
          if (height === base)
            header.parent = sdk.blockId(backdate((await client.lightBlock(header.height - 1n)).header));
        },
      },
    ],
    ["forged old header", "old block", "not_in_chain", backdated],
    [
      "forged history proof",
      "old block",
      "invalid_inclusion",
      { ...backdated, lightProof: ({ claim }) => void (claim.journal_entry.entry = forgedId) },
    ],
    // The first entry of this journal is the id of the backdated block.
    ["history from a user's journal", "old block", "wrong_response", { ...backdated, ...entryOf(journal, 0n) }],
    ["history of another height", "old block", "wrong_response", entryOf("pyralog.blocks", 1n)],

    ["omitted event", "events", "receipts_mismatch", events((list) => list.pop())],
    ["duplicated event", "events", "receipts_mismatch", events((list) => list.push(list[0]))],
    ["forged event", "events", "receipts_mismatch", events((list) => list[0].attributes[0].value[0]++)],
    ["reordered events", "events", "receipts_mismatch", events((list) => list.reverse())],
    ["omitted receipts", "events", "receipts_mismatch", { receipts: () => [] }],
    [
      "header without receipts",
      "events",
      "not_in_chain",
      { item: ({ block }) => void (block.header.receipts_root = sdk.receiptsRoot([])) },
    ],
    ["omitted block", "blocks", "out_of_order", { item: (item) => (isAtFacts(item, 1) ? [] : [item]) }],
    ["duplicated block", "blocks", "out_of_order", { item: (item) => [item, item] }],
    [
      "false pruning",
      "blocks",
      "lagged",
      {
        item: (item) =>
          isAtFacts(item, 1)
            ? [
                { lagged: { from: item.block.header.height, to: item.block.header.height } },
                { ended: { reason: "stopping" } },
              ]
            : [item],
      },
    ],
  ];
  return lies.map(([name, operation, reason, hooks]) => ({ name, operation, reason, ...hooks }));
}
