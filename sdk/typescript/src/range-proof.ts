/** Verification of `PYRRNG` files: the proof of a row, with bounds of one hidden column. */

import { fromHex, fromLittleEndian } from "./bytes.js";
import { formatCell } from "./cells.js";
import * as c from "./codec.js";
import { ensure } from "./errors.js";
import { DEVELOPMENT_RANGE_KEY } from "./generated/constants.js";
import { verifyGroth16 } from "./groth16.js";
import { fieldHash, type ProvedRow, ROW_PROOF_BYTES_MAX, RowProof, verifyRowProof } from "./row-proof.js";
import type { TrustAnchor } from "./trust-anchor.js";

const i64 = c.mapped(
  c.u64,
  (raw) => BigInt.asIntN(64, raw),
  (value) => BigInt.asUintN(64, value),
);
const Parts = c.struct({ row: RowProof, field: c.u16, bounds: c.array(i64, 2), proof: c.fixedHex(128) });
export const RangeProof = c.bounded(c.file("PYRRNG\x01\x00", Parts), ROW_PROOF_BYTES_MAX);
export type RangeProof = c.ValueOf<typeof RangeProof>;

export interface ProvedRange extends ProvedRow {
  /** Inclusive bounds of the hidden column, in PostgreSQL's text form. */
  range: { column: string; min: string; max: string };
  /** True if anybody can forge the range. */
  isDevelopmentKey: boolean;
}

/** Verifies a range proof offline. `verifyingKey` is the key of the circuit `column-range`, in hex. */
export function verifyRangeProof(proof: RangeProof, anchor: TrustAnchor, verifyingKey: string): ProvedRange {
  const row = verifyRowProof(proof.row, anchor);
  const columns = row.versions[0].schema.fields[proof.field];
  const isSingle = row.versions.length === 1 && columns?.length === 1;
  ensure(isSingle, "invalid_range_proof", "the range is not about one column of one version");
  const [{ name, type }] = columns;
  const isWide = /^(bigint|timestamp(\(\d\))? with(out)? time zone)$/.test(type);
  const bits = isWide ? 64 : 32;
  const fits = (isWide || /^(integer|date)$/.test(type)) && proof.bounds.every((b) => BigInt.asIntN(bits, b) === b);
  ensure(fits, "invalid_range_proof", `the bounds do not fit the type ${type}`);

  const hash = fromHex(fieldHash(proof.row.records[0].fields[proof.field]));
  // The circuit compares 8 bytes with the sign bit inverted; a value of 4 bytes ends with the padding.
  const offset = isWide ? 1n << 63n : (1n << 31n) + (0x80n << 32n);
  const halves = [hash.subarray(0, 16), hash.subarray(16)].map(fromLittleEndian);
  const inputs = [...halves, BigInt(isWide), ...proof.bounds.map((bound) => bound + offset)];
  const isValid = verifyGroth16(fromHex(verifyingKey), fromHex(proof.proof), inputs);
  ensure(isValid, "invalid_range_proof", "the range proof is forged, or was made with another key");
  const [min, max] = proof.bounds.map((bound) => formatCell(type, i64.encode(bound).subarray(0, bits / 8))!);
  return { ...row, range: { column: name, min, max }, isDevelopmentKey: verifyingKey === DEVELOPMENT_RANGE_KEY };
}
