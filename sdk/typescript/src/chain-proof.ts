/** Verification of `PYRPRF` files: claim → root in a header → certificate → validators. */

import { hasThirds, summarizeReceipt, verifyCertificate, verifyLightBlock } from "./block.js";
import { fromHex } from "./bytes.js";
import { ensure } from "./errors.js";
import * as t from "./generated/types.js";
import { peaksRoot, verifyInclusion, verifyState } from "./merkle.js";
import { isAscending } from "./rules.js";
import type { TrustAnchor } from "./trust-anchor.js";

/** Content of a claim. `position` is the index of the transaction in its block. */
export type ClaimContent =
  | { kind: "state"; key: t.StateKey; value: Uint8Array | null }
  | { kind: "receipt"; receipt: t.Receipt; position: bigint }
  | { kind: "transaction"; signedId: string; position: bigint }
  | { kind: "event"; event: t.Event; index: bigint; receipt: t.ReceiptSummary; position: bigint }
  | { kind: "journal_entry"; journal: string; index: bigint; entry: Uint8Array };

/** Claim that holds after block `height`, or for a transaction in it. `header` commits to it. */
export type ProvedClaim = ClaimContent & { height: bigint; header: t.Header };

/** Verifies only that the header commits to the claim. The caller must verify the header. */
export function verifyClaim({ claim, header }: t.ChainProof): ProvedClaim {
  const content = verifyPath(claim, header);
  // The state root and the receipts root of a header are those after its parent.
  return { ...content, header, height: header.height - (content.kind === "transaction" ? 0n : 1n) };
}

function verifyPath(claim: t.Claim, header: t.Header): ClaimContent {
  if ("state" in claim) {
    const key = t.StateKey.decode(claim.state.proof.key);
    const isInTree = typeof key === "string" || !("journal_entry" in key || "journal_node" in key);
    ensure(isInTree, "not_in_tree", "the state root does not cover keys of this kind");
    return { kind: "state", key, value: verifyState(claim.state.proof, header.state_root) };
  }
  if ("receipt" in claim) {
    const { receipt, place } = claim.receipt;
    verifyInclusion(place, header.receipts_root, t.ReceiptSummary.encode(summarizeReceipt(receipt)));
    return { kind: "receipt", receipt, position: place.index };
  }
  if ("transaction" in claim) {
    const { transaction, place } = claim.transaction;
    verifyInclusion(place, header.tx_root, fromHex(transaction));
    return { kind: "transaction", signedId: transaction, position: place.index };
  }
  if ("event" in claim) {
    const { event, event_place, receipt, place } = claim.event;
    verifyInclusion(place, header.receipts_root, t.ReceiptSummary.encode(receipt));
    ensure("applied" in receipt.outcome, "invalid_inclusion", "a failed transaction has no events");
    verifyInclusion(event_place, receipt.outcome.applied.events_root, t.Event.encode(event));
    return { kind: "event", event, index: event_place.index, receipt, position: place.index };
  }
  const { entry, place, journal } = claim.journal_entry;
  const [name, state] = readJournal(t.StateKey.decode(journal.key), verifyState(journal, header.state_root));
  verifyInclusion(place, peaksRoot(state.entries), entry);
  return { kind: "journal_entry", journal: name, index: place.index, entry };
}

/** Returns the name and the state of the journal in a state entry. */
export function readJournal(key: t.StateKey, value: Uint8Array | null): [string, t.JournalState] {
  const isJournal = typeof key !== "string" && "journal" in key;
  ensure(isJournal && value, "not_a_journal", "the state proof is not about an existing journal");
  return [key.journal.journal, t.JournalState.decode(value)];
}

/** Verifies a proof offline, against the trust anchor of height 0. */
export function verifyChainProof(proof: t.ChainProof, anchor: TrustAnchor): ProvedClaim {
  const { genesis, height } = anchor.trusted;
  ensure(height === 0n, "not_genesis", `proof files need the trust anchor of height 0, not ${height}`);
  const claim = verifyClaim(proof);
  let trusted = anchor.trusted.next_validators;
  const { transitions = [], validators = trusted } = proof.validator_set_proof ?? {};
  const heights = [...transitions, proof].map(({ header }) => header.height);
  ensure(isAscending(heights), "unordered_transitions", "the changes of validators are out of order");
  const checkTrust = (signers: t.Validator[]) =>
    ensure(hasThirds(signers, trusted, 2n), "not_enough_trust", "the signers are not a quorum of the trusted set");
  for (const transition of transitions) {
    checkTrust(verifyLightBlock(genesis, transition));
    trusted = transition.next_validators;
  }
  checkTrust(verifyCertificate(genesis, proof.header, proof.certificate, validators));
  return claim;
}
