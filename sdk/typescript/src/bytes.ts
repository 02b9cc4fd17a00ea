/** Byte strings and their text forms. */

import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";
import { bech32m } from "@scure/base";
import { CodecError } from "./errors.js";

export { concatBytes as concat, utf8ToBytes as utf8 } from "@noble/hashes/utils.js";

export const ADDRESS_BYTES = 20;
const ADDRESS_PREFIX = "pyr";

export function toHex(bytes: Uint8Array): string {
  return bytesToHex(bytes);
}

/** Parses hex in lower case. */
export function fromHex(text: string): Uint8Array {
  if (typeof text !== "string" || text.length % 2 || /[^0-9a-f]/.test(text)) {
    throw new CodecError("invalid hex: expected pairs of 0-9 and a-f");
  }
  return hexToBytes(text);
}

/** Decodes UTF-8 strictly, and keeps a byte order mark. */
export function fromUtf8(bytes: Uint8Array): string {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw new CodecError("invalid UTF-8");
  }
}

export function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}

/** Reads an unsigned little-endian number. */
export function fromLittleEndian(bytes: Uint8Array): bigint {
  return BigInt(`0x0${toHex(Uint8Array.from(bytes).reverse())}`);
}

export function formatAddress(bytes: Uint8Array): string {
  return bech32m.encode(ADDRESS_PREFIX, bech32m.toWords(bytes));
}

export function parseAddress(text: string): Uint8Array {
  const decoded = bech32m.decodeUnsafe(text);
  const bytes = decoded && bech32m.fromWordsUnsafe(decoded.words);
  if (!bytes || bytes.length !== ADDRESS_BYTES || formatAddress(bytes) !== text) {
    throw new CodecError(`invalid address ${JSON.stringify(text)}: expected pyr1… in lower case`);
  }
  return bytes;
}
