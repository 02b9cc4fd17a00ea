/** Valid and forged proof files from real nodes, with the result of their verification as text. */

import fs from "node:fs";
import { join } from "node:path";
import * as sdk from "@pyralog/sdk";
import { RangeProof } from "../typescript/dist/range-proof.js";
import { RowProof, Schema } from "../typescript/dist/row-proof.js";

const LONG = "x".repeat(2_000);
/** SQL types, with a value in PostgreSQL's text form. */
const COLUMNS = [
  ["born date", "1990-05-17"],
  ["cents bigint", "-250"],
  ["price numeric(10,2)", "2.50"],
  ["seen timestamptz(3)", "0044-03-15 12:00:00.5+00 BC"],
  ["ratio float8", "1.5e-07"],
  ["tags varchar(9)[]", '{a,"b c",NULL}'],
  ["facts jsonb", '{"a": [1.50, "é\\n"]}'],
  ["span interval", "-1 years -2 mons +3 days -04:05:06"],
  ["essay text", LONG],
];

function valid(name, network, bytes, summary) {
  return { name, network, file: sdk.toHex(bytes), summary };
}

function forge(file, name, codec, reason, change) {
  const proof = codec.decode(sdk.fromHex(file.file));
  change(proof);
  return { name, network: file.network, file: sdk.toHex(codec.encode(proof)), reason };
}

/** Returns a proof of each claim about the facts of a network. */
export async function chainProofs(network, client, facts) {
  const { transaction, journal, digest } = facts;
  const signed = (await client.block(BigInt(facts.height))).block.transactions[0];
  const subjects = {
    "state 76616c7565": { state: { key: { entry: { namespace: journal, key: sdk.utf8("key") } } } },
    "state absent": { state: { key: { notarization: { digest: facts.unknownDigest } } } },
    [`transaction ${sdk.signedTransactionId(signed)}`]: { transaction: { transaction } },
    [`receipt ${transaction}`]: { receipt: { transaction } },
    [`event notarize ${digest}`]: { event: { transaction, event: 1n } },
    [`journal_entry ${journal} 1 second`]: { journal_entry: { journal, index: 1n } },
  };
  const files = [];
  for (const [summary, subject] of Object.entries(subjects)) {
    const proof = await client.prove(subject);
    const name = `version ${proof.validator_set_proof ? 2 : 1}: ${summary.slice(0, 14)}`;
    files.push(valid(name, network, sdk.ChainProof.encode(proof), summary));
  }
  const add = (...forgery) => files.push(forge(files[0], forgery[0], sdk.ChainProof, ...forgery.slice(1)));
  if (network === "fixed") {
    files.push({ ...files[0], name: "other network", network: "staking", reason: "wrong_network" });
    add("absence of a journal entry", "not_in_tree", ({ claim }) => {
      claim.state.proof.key = sdk.StateKey.encode({ journal_entry: { journal, index: 0n } });
    });
  } else {
    add("no set proof", "validators_mismatch", (proof) => delete proof.validator_set_proof);
    add("no transitions", "not_enough_trust", (proof) => (proof.validator_set_proof.transitions = []));
    add("repeated transition", "unordered_transitions", ({ validator_set_proof: { transitions } }) => {
      transitions.push(transitions[0]);
    });
    add("forged next set", "validators_mismatch", ({ validator_set_proof: { transitions } }) => {
      transitions[0].next_validators[0].power++;
    });
  }
  return files;
}

/** Returns proofs of rows and ranges that the command line has written. */
export async function rowProofs(node) {
  const sql = (statement) => node.cli(["sql", "-c", statement]);
  const write = async (name, ...args) => {
    await node.cli([...args, "-o", name]);
    return fs.readFileSync(join(node.home, name));
  };
  await sql(`CREATE TABLE people (id int PRIMARY KEY, name text, ${COLUMNS.map(([column]) => column)})`);
  await sql(`INSERT INTO people VALUES (1, NULL, ${COLUMNS.map(([, text]) => `'${text}'`)})`);
  await sql("UPDATE people SET name = 'ada'");
  const texts = COLUMNS.map(([, text]) => text).join("|");
  const hidden = (count) => "|(hidden)".repeat(count);
  const [current, history] = [
    await write("current", "prove", "row", "people", "1", "--columns", "id,born,cents", "--current"),
    await write("history", "prove", "row", "people", "1", "--history", "--current"),
  ];
  const [date, bigint] = await Promise.all([
    write("date", "prove", "range", "current", "born", "--max", "2008-12-26"),
    write("bigint", "prove", "range", "current", "cents", "--min=-1000", "--max", "0"),
  ]);
  const files = [
    valid("current row", "fixed", current, `update 1${hidden(1)}|1990-05-17|-250${hidden(7)}; latest`),
    valid("history", "fixed", history, `update 1|ada|${texts}; insert 1|(null)|${texts}; latest`),
    valid("range of a date", "fixed", date, "born from -infinity to 2008-12-26"),
    valid("range of a bigint", "fixed", bigint, "cents from -1000 to 0"),
  ];
  const [row, versions, range] = files;
  const bad = "invalid_row_proof";
  return [
    ...files,
    forge(row, "forged cell", RowProof, "invalid_inclusion", (proof) => proof.records[0].fields[0].shown.columns[5]++),
    forge(row, "forged bitmap", RowProof, "invalid_inclusion", (proof) => (proof.latest.chunk = "ff".repeat(256))),
    forge(row, "row as commitment", RowProof, bad, (proof) => (proof.latest.commitment = proof.records[0])),
    forge(row, "unused schema", RowProof, bad, (proof) => (proof.latest = null)),
    forge(row, "renamed table", RowProof, bad, (proof) => (proof.schemas[0].table += "s")),
    forge(versions, "replaced version as the latest", RowProof, bad, (proof) => {
      proof.records.shift();
      proof.longValues.shift();
    }),
    forge(versions, "reversed history", RowProof, bad, (proof) => proof.records.reverse()),
    // The second record fails the history check before the third fails the inclusion check.
    forge(row, "repeated record", RowProof, bad, ({ records }) => {
      records.push(records[0], { ...records[0], head: { ...records[0].head, time: 0n } });
    }),
    forge(row, "too many hidden columns", RowProof, "too_many_columns", (proof) => {
      const [record] = proof.records;
      const columns = Array.from({ length: 2_046 }, (_, index) => ({
        name: `c${index}`,
        type: "text",
        keyPosition: 0,
      }));
      const schema = { ...proof.schemas[0], fields: [columns] };
      const head = { ...record.head, schema: sdk.toHex(sdk.hash("schema", Schema.encode(schema))) };
      const records = Array(513).fill({ ...record, anchor: 0, head, fields: [{ hidden: "00".repeat(32) }] });
      Object.assign(proof, { anchors: [proof.anchors[record.anchor]], schemas: [schema], records, latest: null });
    }),
    forge(versions, "forged long value", RowProof, bad, (proof) => proof.longValues[0][0]++),
    forge(range, "narrowed range", RangeProof, "invalid_range_proof", (proof) => proof.bounds[1]--),
  ];
}
