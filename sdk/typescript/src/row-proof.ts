/** Verification of `PYRROW` files: column → record → record log → anchor on the chain. */

import { concat, fromHex, fromLittleEndian, isEqual, toHex } from "./bytes.js";
import { formatCell } from "./cells.js";
import { readJournal, verifyChainProof } from "./chain-proof.js";
import * as c from "./codec.js";
import { ensure } from "./errors.js";
import { ChainProof, Hash, InclusionProof } from "./generated/types.js";
import { hash, hashPadded } from "./hash.js";
import { peaksRoot, verifyInclusion } from "./merkle.js";
import { isAscending } from "./rules.js";
import type { TrustAnchor } from "./trust-anchor.js";

export const ROW_PROOF_BYTES_MAX = 64 * 1024 * 1024;
const PART_COUNT_MAX = 16_384;
const FIELD_COUNT_MAX = 2_046;
/** Maximum columns in all records of a file. Too high: hidden columns make a short file use much memory. */
const COLUMN_COUNT_MAX = 1_048_576;
/** Maximum length of a cell in a field; longer cells appear as their hash. */
const INLINE_BYTES_MAX = 1_024;
const LATEST_RECORDS_TABLE = 6;
const CHUNK_BITS = 2_048n;

const label = (bytesMax: number) => c.text(/./s, bytesMax);
const Column = c.struct({ name: label(63), type: label(160), keyPosition: c.u16 });
export const Schema = c.struct({
  cluster: Hash,
  database: label(63),
  table: label(127),
  tableId: c.u32,
  version: c.u32,
  fields: c.list(c.list(Column, FIELD_COUNT_MAX), FIELD_COUNT_MAX),
});
const RecordHead = c.struct({
  operation: c.variants({ insert: null, update: null, delete: null }),
  endsTransaction: c.boolean,
  schema: Hash,
  transaction: c.u64,
  time: c.u64,
  /** Index of the previous record of the row plus 1; 0 if there is none. */
  previous: c.u64,
});
const Field = c.variants({
  shown: c.struct({ salt: c.fixedHex(16), columns: c.byteString(FIELD_COUNT_MAX * (5 + INLINE_BYTES_MAX)) }),
  hidden: Hash,
});
const Value = c.variants({
  null: null,
  cell: c.byteString(INLINE_BYTES_MAX),
  long: c.struct({ length: c.u64, hash: Hash }),
});
const ProvedRecord = c.struct({
  anchor: c.u16,
  inclusion: InclusionProof,
  head: RecordHead,
  fields: c.list(Field, FIELD_COUNT_MAX),
});
const Parts = c.struct({
  anchors: c.list(ChainProof, PART_COUNT_MAX),
  schemas: c.list(Schema, PART_COUNT_MAX),
  records: c.list(ProvedRecord, PART_COUNT_MAX),
  longValues: c.list(c.byteString(ROW_PROOF_BYTES_MAX), PART_COUNT_MAX),
  latest: c.option(c.struct({ commitment: ProvedRecord, chunk: c.fixedHex(256), inclusion: InclusionProof })),
});
export const RowProof = c.bounded(c.file("PYRROW\x01\x00", Parts), ROW_PROOF_BYTES_MAX);
export type RowProof = c.ValueOf<typeof RowProof>;
export type Schema = c.ValueOf<typeof Schema>;
type ProvedRecord = c.ValueOf<typeof ProvedRecord>;

/** Value of a column. `text` is PostgreSQL's text form, computed on access; `null` if malformed or huge. */
export type ColumnValue =
  | { state: "hidden" | "null" }
  | { state: "shown"; cell: Uint8Array; readonly text: string | null }
  | { state: "hashed"; length: bigint; hash: string };
export type ProvedColumn = c.ValueOf<typeof Column> & ColumnValue;

/** State of a record log on the chain. Compare `owner` with the one that you expect. */
export type RecordLogAnchor = ReturnType<typeof verifyAnchor>;

export interface RowVersion {
  /** Index of the record in the record log. */
  index: bigint;
  head: c.ValueOf<typeof RecordHead>;
  schema: Schema;
  columns: ProvedColumn[];
  anchor: RecordLogAnchor;
}

export interface ProvedRow {
  /** Versions of the row, the latest first. */
  versions: RowVersion[];
  /** Time at which the database claims that no later version existed. */
  currentAsOf: bigint | null;
}

export function fieldHash(field: c.ValueOf<typeof Field>): string {
  if ("hidden" in field) return field.hidden;
  return toHex(hashPadded("record field", concat(fromHex(field.shown.salt), field.shown.columns)));
}

function check(condition: unknown, message: string): asserts condition {
  ensure(condition, "invalid_row_proof", message);
}

/** Verifies the proof of a row offline, against the trust anchor of height 0. */
export function verifyRowProof(proof: RowProof, trust: TrustAnchor): ProvedRow {
  const anchors = proof.anchors.map((anchor) => verifyAnchor(anchor, trust));
  const hashes = proof.schemas.map((schema) => toHex(hash("schema", Schema.encode(schema))));
  const schemas = new Map(hashes.map((id, index) => [id, proof.schemas[index]]));
  check(isAscending(anchors.map(({ count }) => count)), "the anchors are out of order");
  check(isAscending(hashes) && proof.schemas.every(isValidSchema), "a schema is invalid or out of order");
  const journals = anchors.map(({ journal }) => journal);
  const first = [
    // A journal that continues another one after a restore has its tag, that of the old one, and the fork point.
    ...journals.map((journal) => journal.replace(/\.[0-9a-f]{4}\.(0|[0-9a-f]{4})\.(0|[1-9][0-9]*)$/, "")),
    ...proof.schemas.map(({ cluster }) => `database.${cluster.slice(0, 32)}`),
  ];
  const isOne = (names: string[]) => new Set(names).size === 1;
  check(isOne(journals) && isOne(first), "the anchors and schemas are not of one database");
  checkColumnCount(proof, schemas);

  const unused = new Set<object>([...anchors, ...proof.schemas]);
  // Reversed, so that the next one is the last.
  const longValues = proof.longValues.map((cell) => ({ cell, hash: toHex(hash("record value", cell)) })).reverse();
  const verifyRecord = ({ inclusion, head, fields, ...record }: ProvedRecord): RowVersion => {
    const [anchor, schema] = [anchors[record.anchor], schemas.get(head.schema)];
    check(anchor && schema?.fields.length === fields.length, "a record has no anchor or no matching schema");
    unused.delete(anchor);
    unused.delete(schema);
    const leaf = concat(RecordHead.encode(head), c.list(Hash).encode(fields.map(fieldHash)));
    verifyInclusion(inclusion, anchor.root, leaf);
    const columns = fields.flatMap((field, index) => readColumns(field, schema.fields[index], longValues));
    return { index: inclusion.index, head, schema, columns, anchor };
  };

  check(proof.records.length > 0, "the file has no records");
  const versions: RowVersion[] = [];
  for (const record of proof.records) {
    const [version, newer] = [verifyRecord(record), versions.at(-1)];
    check(!newer || isPredecessor(version, newer), "the records are not consecutive versions of one row");
    versions.push(version);
  }
  const currentAsOf = proof.latest && verifyLatest(proof.latest, verifyRecord(proof.latest.commitment), versions[0]);
  check(unused.size === 0 && longValues.length === 0, "the file has parts that no record uses");
  return { versions, currentAsOf };
}

function checkColumnCount({ records, latest }: RowProof, schemas: Map<string, Schema>): void {
  const widths = new Map([...schemas].map(([id, { fields }]) => [id, fields.flat().length]));
  const all = latest ? [...records, latest.commitment] : records;
  const count = all.reduce((sum, { head }) => sum + (widths.get(head.schema) ?? 0), 0);
  const message = `the records have ${count} columns; the limit is ${COLUMN_COUNT_MAX}; prove fewer versions`;
  ensure(count <= COLUMN_COUNT_MAX, "too_many_columns", message);
}

function verifyAnchor(proof: ChainProof, trust: TrustAnchor) {
  const claim = verifyChainProof(proof, trust);
  check(claim.kind === "state", "an anchor is not a state proof");
  const [journal, { owner, writers, entries }] = readJournal(claim.key, claim.value);
  check(typeof writers !== "string", "the journal of an anchor has no keeper");
  const { height, time } = claim.header;
  return { journal, owner, keeper: writers.keeper, count: entries.count, root: peaksRoot(entries), height, time };
}

function isValidSchema({ fields }: Schema): boolean {
  const names = fields.flat().map(({ name }) => name);
  const fits = names.length > 0 && names.length <= FIELD_COUNT_MAX;
  return fits && new Set(names).size === names.length && fields.every((field) => field.length > 0);
}

function readColumns(
  field: c.ValueOf<typeof Field>,
  columns: Schema["fields"][number],
  longValues: { cell: Uint8Array; hash: string }[],
): ProvedColumn[] {
  if ("hidden" in field) return columns.map((column) => ({ ...column, state: "hidden" }));
  const values = c.array(Value, columns.length).decode(field.shown.columns);
  return values.map((value, index) => {
    const column = columns[index];
    const show = (cell: Uint8Array): ProvedColumn => ({
      ...column,
      state: "shown",
      cell,
      get text() {
        return formatCell(column.type, cell);
      },
    });
    if (value === "null") return { ...column, state: "null" };
    if ("cell" in value) return show(value.cell);
    check(value.long.length > INLINE_BYTES_MAX, "a short value appears as its hash");
    if (longValues.at(-1)?.hash !== value.long.hash) return { ...column, state: "hashed", ...value.long };
    const { cell } = longValues.pop()!;
    check(BigInt(cell.length) === value.long.length, "a long value has the wrong length");
    return show(cell);
  });
}

function isPredecessor(older: RowVersion, newer: RowVersion): boolean {
  const shownKey = ({ columns }: RowVersion) =>
    columns.filter((column) => column.keyPosition > 0 && column.state !== "hidden");
  const identify = (value: ColumnValue) =>
    value.state === "shown" ? toHex(value.cell) : value.state === "hashed" ? `hash ${value.hash}` : value.state;
  const key = new Map(shownKey(newer).map((column) => [column.keyPosition, identify(column)]));
  return (
    newer.head.previous === older.index + 1n &&
    newer.schema.tableId === older.schema.tableId &&
    shownKey(older).every((column) => !key.has(column.keyPosition) || key.get(column.keyPosition) === identify(column))
  );
}

/** Verifies the bit that marks a version as the latest. Returns the time of that claim. */
function verifyLatest(proof: NonNullable<RowProof["latest"]>, commitment: RowVersion, version: RowVersion): bigint {
  const [count, root] = commitment.columns;
  const isCommitment =
    commitment.schema.tableId === LATEST_RECORDS_TABLE &&
    commitment.head.operation !== "delete" &&
    commitment.columns.length === 2 &&
    count.state === "shown" &&
    root.state === "shown" &&
    isEqual(count.cell, c.u64.encode(commitment.index));
  check(isCommitment, "the record is not a commitment to the latest records");
  const chunk = fromHex(proof.chunk);
  verifyInclusion(proof.inclusion, toHex(root.cell), chunk);
  const isLatest =
    version.head.operation !== "delete" &&
    version.index < commitment.index &&
    proof.inclusion.index === version.index / CHUNK_BITS &&
    (fromLittleEndian(chunk) >> (version.index % CHUNK_BITS)) & 1n;
  check(isLatest, `record ${version.index} is not the latest version of its row`);
  return commitment.head.time;
}
