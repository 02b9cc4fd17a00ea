/**
 * Combinators for the canonical encoding (strict Borsh) and the JSON view.
 *
 * Invariants: each value has one encoding, and a decoder allocates only for bytes that it has read.
 */

import * as b from "./bytes.js";
import { CodecError } from "./errors.js";

function check(condition: unknown, message: string): asserts condition {
  if (!condition) throw new CodecError(message);
}

const isObject = (value: unknown): value is Record<string, any> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** Cursor over encoded bytes. */
export class Reader {
  offset = 0;

  constructor(private readonly bytes: Uint8Array) {}

  get isEmpty(): boolean {
    return this.offset === this.bytes.length;
  }

  read(count: number): Uint8Array {
    return new Uint8Array(this.#advance(count));
  }

  /** Returns a reader of the next bytes, without copying them. */
  split(count: number): Reader {
    return new Reader(this.#advance(count));
  }

  #advance(count: number): Uint8Array {
    check(count <= this.bytes.length - this.offset, "the input is truncated");
    return this.bytes.subarray(this.offset, (this.offset += count));
  }
}

/** Conversions of one type between values, canonical bytes and JSON. */
export interface Codec<T> {
  read(reader: Reader): T;
  encode(value: T): Uint8Array;
  decode(bytes: Uint8Array): T;
  fromJson(json: unknown): T;
  toJson(value: T): unknown;
}

/** Type of the values of a codec. */
export type ValueOf<C> = C extends Codec<infer T> ? T : never;

/** Completes a codec. Without JSON conversions, a value is its own JSON view. */
export function define<T>(parts: Pick<Codec<T>, "read" | "encode"> & Partial<Codec<T>>): Codec<T> {
  return {
    fromJson: (json) => (parts.encode(json as T), json as T),
    toJson: (value) => value,
    ...parts,
    decode(bytes) {
      const reader = new Reader(bytes);
      const value = parts.read(reader);
      check(reader.isEmpty, `the input has ${bytes.length - reader.offset} trailing bytes`);
      return value;
    },
  };
}

/** Defines a type that exists only in JSON. */
function view<T>(fromJson: (json: any) => T, toJson = (value: T): unknown => value): Codec<T> {
  const fail = (): never => {
    throw new CodecError("the type has no canonical encoding");
  };
  return define({ read: fail, encode: fail, fromJson, toJson });
}

function join(parts: Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  parts.reduce((offset, part) => (joined.set(part, offset), offset + part.length), 0);
  return joined;
}

/** Defines a type that is encoded as another one. */
export function mapped<T, U>(inner: Codec<U>, from: (raw: U) => T, to: (value: T) => U): Codec<T> {
  return define({ read: (r) => from(inner.read(r)), encode: (value) => inner.encode(to(value)) });
}

/** Adds a rule to a type. */
export function checked<T>(inner: Codec<T>, isValid: (value: T) => boolean, rule: string): Codec<T> {
  const pass = (value: T) => (check(isValid(value), rule), value);
  return define({
    read: (reader) => pass(inner.read(reader)),
    encode(value) {
      const bytes = inner.encode(value);
      return (pass(value), bytes);
    },
    fromJson: (json) => pass(inner.fromJson(json)),
    toJson: inner.toJson,
  });
}

/** Limits the length of an encoding. */
export function bounded<T>(inner: Codec<T>, bytesMax: number): Codec<T> {
  const checkLength = (length: number) =>
    check(length <= bytesMax, `the encoding has ${length} bytes; the limit is ${bytesMax}`);
  const pass = (bytes: Uint8Array) => (checkLength(bytes.length), bytes);
  return {
    ...inner,
    read(reader) {
      const start = reader.offset;
      const value = inner.read(reader);
      return (checkLength(reader.offset - start), value);
    },
    encode: (value) => pass(inner.encode(value)),
    decode: (bytes) => inner.decode(pass(bytes)),
  };
}

/** Unsigned integer that is a decimal string in JSON. */
export function decimal(bits: number): Codec<bigint> {
  const pass = (value: bigint) => {
    const fits = typeof value === "bigint" && BigInt.asUintN(bits, value) === value;
    return (check(fits, `expected a bigint of ${bits} bits, found ${value}`), value);
  };
  return define({
    read: (reader) => b.fromLittleEndian(reader.read(bits / 8)),
    encode: (value) =>
      b
        .fromHex(
          pass(value)
            .toString(16)
            .padStart(bits / 4, "0"),
        )
        .reverse(),
    fromJson(json) {
      check(typeof json === "string" && /^(0|[1-9]\d{0,38})$/.test(json), "expected a decimal string");
      return pass(BigInt(json));
    },
    toJson: (value) => pass(value).toString(),
  });
}

/** Unsigned integer that is a number in JSON, and therefore below 2⁵³. */
export function integer(bits: number): Codec<number> {
  const pass = (value: number) => (check(Number.isSafeInteger(value), "expected an integer"), value);
  return mapped(
    decimal(bits),
    (raw) => pass(Number(raw)),
    (value) => BigInt(pass(value)),
  );
}

export const [u8, u16, u32, u64] = [integer(8), integer(16), integer(32), decimal(64)];

export const boolean: Codec<boolean> = mapped(
  u8,
  (raw) => (check(raw < 2, `expected 0 or 1, found ${raw}`), raw === 1),
  (value) => (check(typeof value === "boolean", "expected a boolean"), Number(value)),
);

function readCount(reader: Reader, max: number): number {
  const count = u32.read(reader);
  return (check(count <= max, `the count is ${count}; the limit is ${max}`), count);
}

export function byteString(max: number): Codec<Uint8Array> {
  const pass = (value: Uint8Array) => {
    const fits = value instanceof Uint8Array && value.length <= max;
    return (check(fits, `expected a Uint8Array of at most ${max} bytes`), value);
  };
  return define({
    read: (reader) => reader.read(readCount(reader, max)),
    encode: (value) => b.concat(u32.encode(pass(value).length), value),
    fromJson: (json) => pass(b.fromHex(json as string)),
    toJson: (value) => b.toHex(pass(value)),
  });
}

/** Hash, key or signature. The value is a hex string, so that `===` compares it. */
export function fixedHex(length: number): Codec<string> {
  return define({
    read: (reader) => b.toHex(reader.read(length)),
    encode: (value) => (check(value?.length === 2 * length, `expected ${length} bytes in hex`), b.fromHex(value)),
  });
}

export function text(pattern: RegExp, bytesMax: number): Codec<string> {
  const pass = (value: string) => {
    const matches = typeof value === "string" && pattern.test(value);
    return (check(matches, `the text does not match ${pattern}`), value);
  };
  return mapped(
    byteString(bytesMax),
    (raw) => pass(b.fromUtf8(raw)),
    (value) => b.utf8(pass(value)),
  );
}

export const address: Codec<string> = define({
  read: (reader) => b.formatAddress(reader.read(b.ADDRESS_BYTES)),
  encode: b.parseAddress,
});

/** Basis points, written as `2.5%`. */
export const percentage: Codec<string> = mapped(
  checked(u16, (points) => points <= 10_000, "the percentage is above 100%"),
  (points) => `${points / 100}%`,
  (value) => {
    check(
      typeof value === "string" && /^(0|[1-9]\d{0,2})(\.\d\d?)?%$/.test(value),
      "expected a percentage such as 2.5%",
    );
    return Math.round(parseFloat(value) * 100);
  },
);

/** Version of a program, written as `1.2.3`. */
export const release: Codec<string> = mapped(
  array(u16, 3),
  (parts) => parts.join("."),
  (value) => {
    check(
      typeof value === "string" && /^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(value),
      "expected a release such as 1.2.3",
    );
    return value.split(".").map(Number);
  },
);

/** List with a fixed number of items. */
export function array<T>(item: Codec<T>, count: number): Codec<T[]> {
  const pass = (items: any): any[] => (check(items?.length === count, `expected ${count} items`), items);
  const { fromJson, toJson } = list(item, count);
  return define({
    read: (reader) => Array.from({ length: count }, () => item.read(reader)),
    encode: (items) => join(pass(items).map((value) => item.encode(value))),
    fromJson: (json) => fromJson(pass(json)),
    toJson,
  });
}

export function list<T>(item: Codec<T>, max = Infinity): Codec<T[]> {
  const pass = (items: unknown): any[] => {
    return (check(Array.isArray(items) && items.length <= max, `expected at most ${max} items`), items);
  };
  return define({
    read(reader) {
      const items = [];
      for (let left = readCount(reader, max); left > 0; left--) items.push(item.read(reader));
      return items;
    },
    encode: (items) => join([u32.encode(pass(items).length), ...items.map((value) => item.encode(value))]),
    fromJson: (json) => pass(json).map((value) => item.fromJson(value)),
    toJson: (items) => pass(items).map((value) => item.toJson(value)),
  });
}

export function option<T>(inner: Codec<T>): Codec<T | null> {
  return define({
    read: (reader) => (boolean.read(reader) ? inner.read(reader) : null),
    encode: (value) => (value === null ? u8.encode(0) : b.concat(u8.encode(1), inner.encode(value))),
    fromJson: (json) => (json === null ? null : inner.fromJson(json)),
    toJson: (value) => (value === null ? null : inner.toJson(value)),
  });
}

/** Field that JSON may omit. */
export function optional<T>(inner: Codec<T>): Codec<T | undefined> {
  return view(
    (json) => (json === undefined ? undefined : inner.fromJson(json)),
    (value) => (value === undefined ? undefined : inner.toJson(value)),
  );
}

/** Structure with fields in canonical order. Only an open one keeps unknown fields of JSON. */
export function struct<T>(fields: { [K in keyof T]: Codec<T[K]> }, isOpen = false): Codec<T> {
  const entries = Object.entries<Codec<unknown>>(fields);
  const convert = (source: unknown, apply: (codec: Codec<unknown>, field: unknown) => unknown): any => {
    check(isObject(source), "expected an object");
    const result: Record<string, unknown> = {};
    for (const [name, codec] of entries) {
      try {
        const value = apply(codec, source[name]);
        if (value !== undefined) result[name] = value;
      } catch (error) {
        throw error instanceof CodecError ? new CodecError(`${name}: ${error.message}`) : error;
      }
    }
    return result;
  };
  return define<T>({
    read: (reader) => convert({}, (codec) => codec.read(reader)),
    encode: (value) => join(Object.values(convert(value, (codec, field) => codec.encode(field)))),
    fromJson: (json: any) => ({ ...(isOpen && json), ...convert(json, (codec, field) => codec.fromJson(field)) }),
    toJson: (value) => convert(value, (codec, field) => codec.toJson(field)),
  });
}

type Variant<V> = { [K in keyof V]: V[K] extends null ? K : { [P in K]: ValueOf<V[K]> } }[keyof V];

/** Variants in the order of their tags. A value is `{ name: fields }`, or `"name"` without fields. */
export function variants<V extends Record<string, Codec<any> | null>>(cases: V): Codec<Variant<V>> {
  const entries = Object.entries(cases);
  const split = (value: any) => {
    const keys = isObject(value) ? Object.keys(value) : [value];
    const tag = entries.findIndex(([name, codec]) => name === keys[0] && isObject(value) === !!codec);
    check(keys.length === 1 && tag >= 0, `expected one of ${Object.keys(cases).join(", ")}`);
    return [tag, ...entries[tag]] as const;
  };
  const convert =
    (direction: "fromJson" | "toJson") =>
    (value: any): any => {
      const [, name, codec] = split(value);
      return codec ? { [name]: codec[direction](value[name]) } : name;
    };
  return define({
    read(reader): any {
      const tag = u8.read(reader);
      check(tag < entries.length, `unknown variant ${tag}`);
      const [name, codec] = entries[tag];
      return codec ? { [name]: codec.read(reader) } : name;
    },
    encode(value: any) {
      const [tag, name, codec] = split(value);
      return codec ? b.concat(u8.encode(tag), codec.encode(value[name])) : u8.encode(tag);
    },
    fromJson: convert("fromJson"),
    toJson: convert("toJson"),
  });
}

/** Variants of a response whose name is in a field. */
export function tagged<T>(field: string, cases: Record<string, Codec<any>>): Codec<T> {
  return view((json) => {
    check(isObject(json) && typeof json[field] === "string" && Object.hasOwn(cases, json[field]), `unknown ${field}`);
    return { [field]: json[field], ...cases[json[field]].fromJson(json) };
  });
}

/** Value whose JSON view is its canonical encoding in hex. */
export function canonical<T>(inner: Codec<T>): Codec<T> {
  return view(
    (json) => inner.decode(b.fromHex(json)),
    (value) => b.toHex(inner.encode(value)),
  );
}

/** Prefixes an encoding with the magic bytes and the version of a file format. */
export function file<T>(magic: string, inner: Codec<T>): Codec<T> {
  return define({
    ...inner,
    read(reader) {
      check(b.isEqual(reader.read(magic.length), b.utf8(magic)), "unknown file format or version");
      return inner.read(reader);
    },
    encode: (value) => b.concat(b.utf8(magic), inner.encode(value)),
  });
}

export const string = view((json) => (check(typeof json === "string", "expected a string"), json));
export const json = view<any>((value) => value);
