/** BLAKE3 with domain separation. */

import { blake3 } from "@noble/hashes/blake3.js";
import { concat, utf8 } from "./bytes.js";
import { DOMAINS } from "./generated/constants.js";

/** Returns the hash of the joined parts in a domain. */
export function hash(domain: keyof typeof DOMAINS, ...parts: Uint8Array[]): Uint8Array {
  return blake3(concat(...parts), { context: utf8(DOMAINS[domain]) });
}

/** Returns the hash of bytes that are padded with 0x80 and zeros to a multiple of 64. */
export function hashPadded(domain: keyof typeof DOMAINS, bytes: Uint8Array): Uint8Array {
  const padding = new Uint8Array(64 - (bytes.length % 64));
  padding[0] = 0x80;
  return hash(domain, bytes, padding);
}
