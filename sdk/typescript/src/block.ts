/** Ids, roots and finality certificates of blocks. */

import { concat, fromHex, toHex, utf8 } from "./bytes.js";
import { option, struct } from "./codec.js";
import { ensure } from "./errors.js";
import * as t from "./generated/types.js";
import { hash } from "./hash.js";
import { verifySignature } from "./keys.js";
import { merkleRoot } from "./merkle.js";
import { totalPower } from "./rules.js";
import { signedTransactionId } from "./transaction.js";

export const ZERO_HASH = "00".repeat(32);

const VoteFields = struct({ kind: t.VoteKind, height: t.Height, round: t.Round, value: option(t.BlockId) });

export function blockId(header: t.Header): t.BlockId {
  return toHex(hash("header", t.Header.encode(header)));
}

export function certificateHash(certificate: t.Certificate): string {
  return toHex(hash("certificate", t.Certificate.encode(certificate)));
}

export function validatorsRoot(validators: t.ValidatorSet): string {
  return merkleRoot(validators.map(t.Validator.encode));
}

/** Returns the summary of a receipt, to which a header commits. */
export function summarizeReceipt({ outcome, ...fields }: t.Receipt): t.ReceiptSummary {
  if ("failed" in outcome) return { ...fields, outcome };
  const events_root = merkleRoot(outcome.applied.events.map(t.Event.encode));
  return { ...fields, outcome: { applied: { events_root } } };
}

export function receiptsRoot(receipts: t.Receipt[]): string {
  return merkleRoot(receipts.map(summarizeReceipt).map(t.ReceiptSummary.encode));
}

export function voteSignBytes(genesis: string, vote: Omit<t.Vote, "validator" | "signature">): Uint8Array {
  return concat(utf8("pyralog vote v1\0"), fromHex(genesis), VoteFields.encode(vote));
}

/** Verifies that the header of a block commits to its body. */
export function verifyBody({ header, transactions, evidence, parent_certificate, attestations }: t.Block): void {
  const matches =
    header.tx_root === merkleRoot(transactions.map(signedTransactionId).map(fromHex)) &&
    header.evidence_root === merkleRoot(evidence.map(t.Evidence.encode)) &&
    header.attestations ===
      (attestations ? toHex(hash("quorum link", t.QuorumLink.encode(attestations))) : ZERO_HASH) &&
    header.parent_certificate === (parent_certificate ? certificateHash(parent_certificate) : ZERO_HASH);
  ensure(matches, "body_mismatch", `the body of block ${header.height} does not match its header`);
}

/** Verifies that a quorum of the set that a header names has signed it. Returns the signers. */
export function verifyCertificate(
  genesis: string,
  header: t.Header,
  certificate: t.Certificate,
  validators: t.ValidatorSet,
): t.Validator[] {
  const { height } = header;
  ensure(header.genesis === genesis, "wrong_network", `the header is of network ${header.genesis}, not ${genesis}`);
  ensure(
    "solo" in certificate || "quorum" in certificate,
    "unsupported_certificate",
    "this library does not verify proof of work or proof of stake; use `pyralog light`",
  );
  const { kind, round, signers, signatures, ...signed } =
    "solo" in certificate
      ? {
          ...certificate.solo,
          kind: "solo" as const,
          round: 0n,
          signers: [1],
          signatures: [certificate.solo.signature],
        }
      : { ...certificate.quorum, kind: "precommit" as const };
  const value = blockId(header);
  const isForHeader = signed.value === value && signed.height === height && height > 0n && header.seal === "empty";
  ensure(isForHeader, "certificate_mismatch", `the certificate of height ${height} is for another block`);
  const isNamed = validatorsRoot(validators) === header.validators_root;
  ensure(isNamed, "validators_mismatch", `the validators are not those of height ${height}`);

  const members = validators.filter((_, index) => (signers[index >> 3] >> (index % 8)) & 1);
  const bitCount = [...signers].map((byte) => byte.toString(2).replaceAll("0", "")).join("").length;
  const fits =
    (kind !== "solo" || validators.length === 1) &&
    signers.length === Math.ceil(validators.length / 8) &&
    bitCount === members.length &&
    bitCount === signatures.length;
  ensure(fits, "invalid_signers", `the signers of height ${height} do not fit the validator set`);
  ensure(hasThirds(members, validators, 2n), "no_quorum", `the signers of height ${height} are not a quorum`);

  const message = voteSignBytes(genesis, { kind, height, round, value });
  const isSigned = members.every(({ key }, index) => verifySignature(key, message, signatures[index]));
  ensure(isSigned, "invalid_signature", `the certificate of height ${height} has an invalid signature`);
  return members;
}

/** Verifies that the parts of a light block belong together. Returns the signers. */
export function verifyLightBlock(genesis: string, block: t.LightBlock): t.Validator[] {
  const { header } = block;
  const signers = verifyCertificate(genesis, header, block.certificate, block.validators);
  const isNamed = validatorsRoot(block.next_validators) === header.next_validators_root;
  ensure(isNamed, "validators_mismatch", `the next validators are not those of height ${header.height}`);
  return signers;
}

/** Reports whether signers have more than a number of thirds of the voting power in a set. */
export function hasThirds(signers: t.Validator[], set: t.ValidatorSet, thirds: bigint): boolean {
  const keys = new Set(signers.map(({ key }) => key));
  return 3n * totalPower(set.filter(({ key }) => keys.has(key))) > thirds * totalPower(set);
}
