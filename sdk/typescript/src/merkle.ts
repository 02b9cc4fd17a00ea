/** Merkle trees of lists (RFC 6962 with a committed count), and the sparse state tree. */

import { fromHex, isEqual, toHex } from "./bytes.js";
import { u64 } from "./codec.js";
import { ensure } from "./errors.js";
import type { InclusionProof, Peaks, StateProof } from "./generated/types.js";
import { hash, hashPadded } from "./hash.js";

const EMPTY = new Uint8Array(32);

const hashLeaf = (record: Uint8Array) => hashPadded("merkle leaf", record);
const hashNode = (left: Uint8Array, right: Uint8Array) => hash("merkle node", left, right);
const hashRoot = (count: bigint, tree: Uint8Array) => toHex(hash("merkle root", u64.encode(count), tree));

export function merkleRoot(records: Uint8Array[]): string {
  let level = records.map(hashLeaf);
  while (level.length > 1) {
    const parents = [];
    for (let i = 0; i < level.length; i += 2) {
      parents.push(i + 1 < level.length ? hashNode(level[i], level[i + 1]) : level[i]);
    }
    level = parents;
  }
  return hashRoot(BigInt(records.length), level[0] ?? EMPTY);
}

export function peaksRoot({ count, roots }: Peaks): string {
  const nodes = roots.map(fromHex);
  const last = nodes.pop() ?? EMPTY;
  return hashRoot(
    count,
    nodes.reduceRight((right, left) => hashNode(left, right), last),
  );
}

export function verifyInclusion(proof: InclusionProof, root: string, record: Uint8Array): void {
  let [node, used] = [hashLeaf(record), 0];
  for (let index = proof.index, last = proof.count - 1n; last > 0n; index >>= 1n, last >>= 1n) {
    if (index === last && index % 2n === 0n) continue; // The node has no sibling on this level.
    const sibling = fromHex(proof.path[used++] ?? "");
    node = index % 2n ? hashNode(sibling, node) : hashNode(node, sibling);
  }
  const fits = proof.index < proof.count && used === proof.path.length;
  const message = `the inclusion proof does not match the root ${root}`;
  ensure(fits && hashRoot(proof.count, node) === root, "invalid_inclusion", message);
}

/** Verifies a state proof. Returns the value of its key, or `null` if the key is absent. */
export function verifyState({ key, found, siblings }: StateProof, root: string): Uint8Array | null {
  const bit = (path: Uint8Array, depth: number) => (path[depth >> 3] >> (7 - (depth % 8))) & 1;
  const path = hash("state key", key);
  let [node, value]: [Uint8Array, Uint8Array | null] = [EMPTY, null];
  if (found !== "nothing" && "value" in found) {
    value = found.value.value;
    node = hash("state leaf", path, hash("state value", value));
  } else if (found !== "nothing") {
    const other = fromHex(found.other_key.key);
    const isOnPath = siblings.every((_, depth) => bit(other, depth) === bit(path, depth));
    const message = "the absence proof does not end in another key on the same path";
    ensure(isOnPath && !isEqual(other, path), "invalid_state_proof", message);
    node = hash("state leaf", other, fromHex(found.other_key.value));
  }
  for (let depth = siblings.length - 1; depth >= 0; depth--) {
    const sibling = fromHex(siblings[depth]);
    node = bit(path, depth) ? hash("state node", sibling, node) : hash("state node", node, sibling);
  }
  ensure(toHex(node) === root, "invalid_state_proof", `the state proof does not match the root ${root}`);
  return value;
}
