/** Signing keys, their derivation from a mnemonic, addresses, and ZIP-215 verification. */

import { ed25519 } from "@noble/curves/ed25519.js";
import { hmac } from "@noble/hashes/hmac.js";
import { sha512 } from "@noble/hashes/sha2.js";
import * as bip39 from "@scure/bip39";
import { wordlist } from "@scure/bip39/wordlists/english.js";
import { ADDRESS_BYTES, concat, formatAddress, fromHex, toHex, utf8 } from "./bytes.js";
import { u32 } from "./codec.js";
import { CodecError } from "./errors.js";
import { hash } from "./hash.js";

const DEVELOPMENT_MNEMONIC = "test test test test test test test test test test test junk";
const MNEMONIC_BYTES_MAX = 1024;
const HARDENED = 2 ** 31;

/** Ed25519 signing key. */
export class SigningKey {
  readonly #seed: Uint8Array;
  readonly publicKey: string;
  readonly address: string;

  /** Creates a key from its seed of 32 bytes. */
  constructor(seed: Uint8Array) {
    if (seed.length !== 32) throw new CodecError(`the seed has ${seed.length} bytes, expected 32`);
    this.#seed = new Uint8Array(seed);
    this.publicKey = toHex(ed25519.getPublicKey(seed));
    this.address = addressOf(this.publicKey);
  }

  /** Derives the key of an account, at `m/44'/9797'/account'/0'/0'`. */
  static fromMnemonic(mnemonic: string, account = 0, passphrase = ""): SigningKey {
    const words = mnemonic.trim().toLowerCase().split(/\s+/).join(" ");
    if (utf8(mnemonic).length > MNEMONIC_BYTES_MAX || !bip39.validateMnemonic(words, wordlist)) {
      throw new CodecError("invalid mnemonic: a word, their number or the checksum is wrong");
    }
    const masterSeed = bip39.mnemonicToSeedSync(words, passphrase);
    return SigningKey.derive(masterSeed, `m/44'/9797'/${account}'/0'/0'`);
  }

  /** Derives a key with SLIP-0010. */
  static derive(masterSeed: Uint8Array, path: string): SigningKey {
    const steps = path
      .split("/")
      .slice(1)
      .map((step) => parseInt(step));
    if (!/^m(\/(0|[1-9]\d*)'){0,16}$/.test(path) || steps.some((step) => step >= HARDENED)) {
      throw new CodecError(`invalid derivation path ${path}: expected up to 16 hardened steps`);
    }
    if (masterSeed.length < 16 || masterSeed.length > 64) {
      throw new CodecError(`the master seed has ${masterSeed.length} bytes, expected 16 to 64`);
    }
    let node = hmac(sha512, utf8("ed25519 seed"), masterSeed);
    for (const step of steps) {
      const index = u32.encode(step + HARDENED).reverse();
      node = hmac(sha512, node.slice(32), concat(Uint8Array.of(0), node.slice(0, 32), index));
    }
    return new SigningKey(node.slice(0, 32));
  }

  /** Returns the publicly known key `dev-N`. Development networks fund 0 to 9. */
  static development(account: number): SigningKey {
    return SigningKey.fromMnemonic(DEVELOPMENT_MNEMONIC, account);
  }

  /** Signs a message, which must begin with the tag of its purpose. */
  sign(message: Uint8Array): string {
    return toHex(ed25519.sign(message, this.#seed));
  }
}

/** Returns 24 random words. */
export function generateMnemonic(): string {
  return bip39.generateMnemonic(wordlist, 256);
}

export function addressOf(publicKey: string): string {
  return formatAddress(hash("address", fromHex(publicKey)).slice(0, ADDRESS_BYTES));
}

/** Verifies a signature under ZIP-215, as the chain does. */
export function verifySignature(publicKey: string, message: Uint8Array, signature: string): boolean {
  try {
    return ed25519.verify(fromHex(signature), message, fromHex(publicKey), { zip215: true });
  } catch {
    return false;
  }
}

/** Reports whether a key is a point of large order. Anyone can sign for the others. */
export function isStrongKey(publicKey: string): boolean {
  try {
    return !ed25519.Point.fromHex(publicKey, true).isSmallOrder();
  } catch {
    return false;
  }
}
