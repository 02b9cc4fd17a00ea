/** PostgreSQL's text form of cells, the stored form of SQL values. */

import { fromLittleEndian, fromUtf8, toHex } from "./bytes.js";
import { byteString, Reader, u8, u16, u32 } from "./codec.js";
import { CodecError } from "./errors.js";

const DAY = 86_400_000_000n;
/** Maximum number of zeros that a numeric cell implies. Too high: a short file has a huge text. */
const IMPLIED_ZEROS_MAX = 1_000;
const NUMERIC_BYTES_MAX = 65_536;
/** Maximum length of a cell and of its text. Too high: a list of short numbers exhausts the memory. */
const TEXT_LENGTH_MAX = 16 * 1024 * 1024;
const JSON_DEPTH_MAX = 512;
const ARRAY_DIMENSIONS_MAX = 6;
const Sized = byteString(Infinity);

const signed = (cell: Uint8Array) => BigInt.asIntN(8 * cell.length, fromLittleEndian(cell));
const pad = (number: number | bigint, digits = 2) => number.toString().padStart(digits, "0");
const floats = (cell: Uint8Array) => new DataView(Uint8Array.from(cell).buffer);

/** Length of the cells of a type (`null` if it varies), and their formatter. */
type Format = [length: number | null, format: (cell: Uint8Array) => string];

const FORMATS = new Map<string, Format>([
  ["smallint", [2, (cell) => `${signed(cell)}`]],
  ["integer", [4, (cell) => `${signed(cell)}`]],
  ["bigint", [8, (cell) => `${signed(cell)}`]],
  ["real", [4, (cell) => formatFloat(floats(cell).getFloat32(0, true), Math.fround, 6)]],
  ["double precision", [8, (cell) => formatFloat(floats(cell).getFloat64(0, true), Number, 15)]],
  ["numeric", [null, formatNumeric]],
  ["boolean", [1, (cell) => (cell[0] ? "t" : "f")]],
  ["bytea", [null, (cell) => `\\x${toHex(cell)}`]],
  ["date", [4, (cell) => formatInfinite(cell) ?? formatDate(signed(cell), "")]],
  ["time without time zone", [8, (cell) => formatTime(signed(cell))]],
  ["timestamp without time zone", [8, (cell) => formatTimestamp(cell, "")]],
  ["timestamp with time zone", [8, (cell) => formatTimestamp(cell, "+00")]],
  ["interval", [16, formatInterval]],
  ["uuid", [16, (cell) => toHex(cell).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")]],
  ["jsonb", [null, formatJson]],
]);

/** Returns the text of a cell of an SQL type, or `null` if it is malformed or huge. */
export function formatCell(type: string, cell: Uint8Array): string | null {
  const name = type.replace(/\([\d,-]+\)|\[\]$/g, "").replace(/^interval .*/, "interval");
  // Text types and enums are stored as UTF-8.
  const [length, format] = FORMATS.get(name) ?? [null, fromUtf8];
  if (cell.length > TEXT_LENGTH_MAX) return null;
  try {
    if (type.endsWith("[]")) return formatArray(new Reader(cell), [length, format]);
    const text = length === null || length === cell.length ? format(cell) : null;
    return text !== null && text.length <= TEXT_LENGTH_MAX ? text : null;
  } catch (error) {
    if (error instanceof CodecError) return null;
    throw error;
  }
}

/** Text buffer with a length limit. */
class Output {
  readonly #parts: string[] = [];
  #length = 0;

  write(text: string): void {
    if ((this.#length += text.length) > TEXT_LENGTH_MAX) throw new CodecError("the text is too long");
    this.#parts.push(text);
  }

  toString(): string {
    return this.#parts.join("");
  }
}

function formatFloat(value: number, round: (value: number) => number, exponentMax: number): string {
  if (!Number.isFinite(value) || value === 0) return Object.is(value, -0) ? "-0" : `${value}`;
  let decimals = 0;
  while (round(Number(value.toExponential(decimals))) !== value) decimals++;
  const shortest = value.toExponential(decimals);
  const exponent = Number(shortest.split("e")[1]);
  return exponent >= -4 && exponent < exponentMax ? `${Number(shortest)}` : shortest.replace(/e([+-])(\d)$/, "e$10$2");
}

function formatNumeric(cell: Uint8Array): string {
  const reader = new Reader(cell);
  const head = u16.read(reader);
  const special = ["-Infinity", "Infinity", "NaN"][head - 0x8000];
  if (special) return special;
  const [scale, zeros] = [head & 0x3fff, head & 0x4000 ? u32.read(reader) : 0];
  if (head & 0x8000 || Math.max(zeros, scale) > IMPLIED_ZEROS_MAX || cell.length > NUMERIC_BYTES_MAX)
    throw new CodecError("invalid numeric");
  const number = signed(cell.subarray(reader.offset));
  const digits = `${number < 0n ? -number : number}${"0".repeat(zeros)}`.padStart(scale + 1, "0");
  const point = digits.length - scale;
  return `${number < 0n ? "-" : ""}${digits.slice(0, point)}${scale ? "." : ""}${digits.slice(point)}`;
}

function formatInfinite(cell: Uint8Array): string | undefined {
  const limit = 1n << BigInt(8 * cell.length - 1);
  return signed(cell) === -limit ? "-infinity" : signed(cell) === limit - 1n ? "infinity" : undefined;
}

function formatDate(days: bigint, time: string): string {
  // The calendar repeats every 400 years, and `Date` covers fewer years than SQL.
  const date = new Date(Number(days % 146_097n) * 86_400_000);
  const year = date.getUTCFullYear() + 400 * Number(days / 146_097n);
  const monthAndDay = date.toISOString().slice(4, 10);
  return year > 0 ? `${pad(year, 4)}${monthAndDay}${time}` : `${pad(1 - year, 4)}${monthAndDay}${time} BC`;
}

function formatTime(microseconds: bigint): string {
  const seconds = microseconds / 1_000_000n;
  const fraction = `.${pad(microseconds % 1_000_000n, 6)}`.replace(/\.?0*$/, "");
  return `${pad(seconds / 3600n)}:${pad((seconds / 60n) % 60n)}:${pad(seconds % 60n)}${fraction}`;
}

function formatTimestamp(cell: Uint8Array, zone: string): string {
  const time = ((signed(cell) % DAY) + DAY) % DAY;
  return formatInfinite(cell) ?? formatDate((signed(cell) - time) / DAY, ` ${formatTime(time)}${zone}`);
}

function formatInterval(cell: Uint8Array): string {
  const [months, days, time] = [cell.subarray(0, 4), cell.subarray(4, 8), cell.subarray(8)].map(signed);
  const parts = [];
  let plus = ""; // A positive part has a sign only after a negative one.
  for (const [count, unit] of [
    [months / 12n, "year"],
    [months % 12n, "mon"],
    [days, "day"],
  ] as const) {
    if (count === 0n) continue;
    parts.push(`${count > 0n ? plus : ""}${count} ${unit}${count === 1n ? "" : "s"}`);
    plus = count < 0n ? "+" : "";
  }
  if (time || !parts.length) parts.push(time < 0n ? `-${formatTime(-time)}` : plus + formatTime(time));
  return parts.join(" ");
}

function formatJson(cell: Uint8Array): string {
  const output = new Output();
  writeJson(output, new Reader(cell), 0);
  return output.toString();
}

function writeJson(output: Output, reader: Reader, depth: number): void {
  const readString = (source: Reader) => JSON.stringify(fromUtf8(Sized.read(source)));
  const kind = u8.read(reader);
  if (kind > 6 || depth > JSON_DEPTH_MAX) throw new CodecError("invalid jsonb");
  if (kind < 3) return output.write(["null", "false", "true"][kind]);
  if (kind === 3) return output.write(formatNumeric(reader.read(u16.read(reader))));
  if (kind === 4) return output.write(readString(reader));
  const content = reader.split(u32.read(reader));
  output.write(kind === 6 ? "{" : "[");
  while (!content.isEmpty) {
    if (content.offset > 0) output.write(", ");
    if (kind === 6) output.write(`${readString(content)}: `);
    writeJson(output, content, depth + 1);
  }
  output.write(kind === 6 ? "}" : "]");
}

function formatArray(reader: Reader, [length, format]: Format): string {
  const [count, hasNull] = reader.read(2);
  const dimensions = Array.from({ length: count }, () => ({ size: u32.read(reader), lower: u32.read(reader) | 0 }));
  if (count > ARRAY_DIMENSIONS_MAX || dimensions.some(({ size }) => !size)) throw new CodecError("invalid array");
  if (count === 0) return "{}";
  const output = new Output();
  const writeLevel = (level: number): void => {
    if (level < count) {
      for (let index = 0; index < dimensions[level].size; index++) {
        output.write(index === 0 ? "{" : ",");
        writeLevel(level + 1);
      }
      return output.write("}");
    }
    if (hasNull && !u8.read(reader)) return output.write("NULL");
    const text = format(length === null ? Sized.read(reader) : reader.read(length));
    output.write(/^(null)?$|[{},"\\ \t\n\r\v\f]/i.test(text) ? `"${text.replace(/["\\]/g, "\\$&")}"` : text);
  };
  const bounds = dimensions.map(({ size, lower }) => `[${lower}:${lower + size - 1}]`).join("");
  if (dimensions.some(({ lower }) => lower !== 1)) output.write(`${bounds}=`);
  writeLevel(0);
  return output.toString();
}
