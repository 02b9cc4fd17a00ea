/** Offline verification of all kinds of proof files. */

import { isEqual, utf8 } from "./bytes.js";
import { type ProvedClaim, verifyChainProof } from "./chain-proof.js";
import { ensure } from "./errors.js";
import { ChainProof } from "./generated/types.js";
import { type ProvedRange, RangeProof, verifyRangeProof } from "./range-proof.js";
import { type ProvedRow, RowProof, verifyRowProof } from "./row-proof.js";
import type { TrustAnchor } from "./trust-anchor.js";

export type ProvedFile = ProvedClaim | ({ kind: "row" } & ProvedRow) | ({ kind: "range" } & ProvedRange);

/**
 * Verifies a proof file against the trust anchor of height 0, and returns what it proves. The caller
 * must check that this is the expected claim. A range proof needs its verifying key, in hex.
 */
export function verifyProofFile(bytes: Uint8Array, anchor: TrustAnchor, verifyingKey?: string): ProvedFile {
  const hasMagic = (magic: string) => isEqual(bytes.subarray(0, magic.length), utf8(magic));
  if (hasMagic("PYRROW")) return { kind: "row", ...verifyRowProof(RowProof.decode(bytes), anchor) };
  if (!hasMagic("PYRRNG")) return verifyChainProof(ChainProof.decode(bytes), anchor);
  ensure(verifyingKey, "needs_verifying_key", "a range proof needs the verifying key of its ceremony");
  return { kind: "range", ...verifyRangeProof(RangeProof.decode(bytes), anchor, verifyingKey) };
}
