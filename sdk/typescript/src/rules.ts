/** Rules of the encoding that JSON Schema cannot express. The generated codecs apply them. */

import { concat, parseAddress, toHex, utf8 } from "./bytes.js";
import { type Codec, checked, define, file, u16 } from "./codec.js";
import { CodecError } from "./errors.js";
import type * as t from "./generated/types.js";
import { addressOf, isStrongKey } from "./keys.js";

const TOTAL_POWER_MAX = 1n << 60n;

export function totalPower(validators: t.Validator[]): bigint {
  return validators.reduce((sum, { power }) => sum + power, 0n);
}

/** Returns the text by which a set orders its validators. */
export function validatorSortKey({ key }: t.Validator): string {
  return toHex(parseAddress(addressOf(key)));
}

export function isAscending<T>(items: T[]): boolean {
  return items.every((item, index) => index === 0 || items[index - 1] < item);
}

export function validatorSet(inner: Codec<t.ValidatorSet>): Codec<t.ValidatorSet> {
  const isValid = (set: t.ValidatorSet) =>
    set.length > 0 &&
    totalPower(set) <= TOTAL_POWER_MAX &&
    isAscending(set.map(validatorSortKey)) &&
    set.every(({ key, power }) => power > 0n && isStrongKey(key));
  return checked(inner, isValid, "the validator set has an invalid order, key or power");
}

/** Counts the largest perfect trees that make up the leaves from `from` to `to`. */
function countSubtrees(from: bigint, to: bigint): number {
  let count = 0;
  for (; from < to; count++) {
    let size = from & -from || 1n << 64n;
    while (size > to - from) size >>= 1n;
    from += size;
  }
  return count;
}

export function peaks(inner: Codec<t.Peaks>): Codec<t.Peaks> {
  const isValid = ({ count, roots }: t.Peaks) => countSubtrees(0n, count) === roots.length;
  return checked(inner, isValid, "the peaks need one root for each bit of the count");
}

export function extension(inner: Codec<t.Extension>): Codec<t.Extension> {
  const isValid = ({ from, to, roots }: t.Extension) => from < to && countSubtrees(from, to) === roots.length;
  return checked(inner, isValid, "the extension needs entries, and a root for each perfect tree");
}

/** Encodes a proof file: version 1, or version 2 with a validator set proof at the end. */
export function chainProof(
  json: Codec<t.ChainProof>,
  required: Codec<t.ChainProof>,
  setProof: Codec<t.ValidatorSetProof>,
): Codec<t.ChainProof> {
  const versioned = define<t.ChainProof>({
    ...json,
    read(reader) {
      const version = u16.read(reader);
      if (version !== 1 && version !== 2) throw new CodecError(`unknown proof version ${version}`);
      const proof = required.read(reader);
      return version === 1 ? proof : { ...proof, validator_set_proof: setProof.read(reader) };
    },
    encode(proof) {
      const set = proof.validator_set_proof;
      return concat(u16.encode(set ? 2 : 1), required.encode(proof), set ? setProof.encode(set) : utf8(""));
    },
  });
  return file("PYRPRF", versioned);
}
