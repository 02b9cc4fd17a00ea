/** Ids and signatures of transactions, amounts, and the attributes of events. */

import { concat, fromHex, toHex, utf8 } from "./bytes.js";
import { byteString, type Codec, type ValueOf } from "./codec.js";
import { CodecError, TransactionError } from "./errors.js";
import * as t from "./generated/types.js";
import { hash } from "./hash.js";
import type { SigningKey } from "./keys.js";

const DECIMALS = 9;

/** Converts tokens, such as `"1.5"`, to smallest units. */
export function parseTokens(text: string): bigint {
  const match = /^(0|[1-9]\d*)(?:\.(\d{1,9}))?$/.exec(text);
  if (!match) throw new CodecError(`invalid amount ${text}: expected tokens with up to nine decimals`);
  return BigInt(match[1] + (match[2] ?? "").padEnd(DECIMALS, "0"));
}

export function formatTokens(units: bigint): string {
  const digits = units.toString().padStart(DECIMALS + 1, "0");
  return `${digits.slice(0, -DECIMALS)}.${digits.slice(-DECIMALS)}`.replace(/\.?0*$/, "");
}

export function transactionId(body: t.TransactionBody): t.TransactionId {
  return toHex(hash("transaction body", t.TransactionBody.encode(body)));
}

export function signedTransactionId({ body, signature }: t.Transaction): string {
  return toHex(hash("signed transaction", fromHex(transactionId(body)), fromHex(signature)));
}

export function transactionSignBytes(body: t.TransactionBody): Uint8Array {
  return concat(utf8("pyralog transaction v1\0"), t.TransactionBody.encode(body));
}

export function signTransaction(body: t.TransactionBody, key: SigningKey): t.Transaction {
  if (body.sender !== key.publicKey) {
    throw new TransactionError("wrong_key", `the sender is ${body.sender}, not ${key.publicKey}`);
  }
  return { body, signature: key.sign(transactionSignBytes(body)) };
}

/** Signs the registration of a validator with its consensus key. */
export function signRegistration(
  genesis: t.GenesisHash,
  name: string,
  key: SigningKey,
  operator: t.Address,
): t.Registration {
  const fields = { name, key: key.publicKey, operator };
  const unsigned = t.Registration.encode({ ...fields, signature: "00".repeat(64) }).slice(0, -64);
  const message = concat(utf8("pyralog validator registration v1\0"), fromHex(genesis), unsigned);
  return { ...fields, signature: key.sign(message) };
}

const ATTRIBUTE_CODECS = {
  ...{ from: t.Address, to: t.Address, owner: t.Address, keeper: t.Address, validator: t.Address },
  ...{ namespace: t.Name, journal: t.Name, rollup: t.Name, auction: t.Name, log: t.Name },
  ...{ amount: t.Amount, index: t.LeafIndex, count: t.LeafCount, proposal: t.ProposalId },
  ...{ account: t.RollupAccountId, statement: t.StatementId, option: t.VoteOption },
  ...{ digest: t.Hash, root: t.Hash, key: byteString(256) },
};

/** Known attributes of events. */
export type Attributes = { [K in keyof typeof ATTRIBUTE_CODECS]?: ValueOf<(typeof ATTRIBUTE_CODECS)[K]> };

/** Decodes the known attributes of an event, and omits the others. */
export function decodeAttributes(event: t.Event): Attributes {
  const codecs = new Map<string, Codec<any>>(Object.entries(ATTRIBUTE_CODECS));
  const known = event.attributes.filter(({ name }) => codecs.has(name));
  return Object.fromEntries(known.map(({ name, value }) => [name, codecs.get(name)!.decode(value)]));
}
