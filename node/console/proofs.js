/** Verifies proofs in the browser, with the TypeScript library that `verifier.js` bundles. */

import { rpc } from "./api.js";
import { accountLink, blockLink, failure, fields, form, h, json, note, span, table, time, tokens } from "./dom.js";

/** Size of the largest proof file. */
const FILE_BYTES_MAX = 64 * 1024 * 1024;
const COMMAND = "pyralog verify FILE --genesis GENESIS";

/** Returns the elements that show what a proof says, or why it is not accepted. */
async function check(bytes, isExpected = () => true) {
  const sdk = await import("./verifier.js");
  if (!sdk.verifyProofFile) throw new Error(`this node was built without npm, so it has no verifier; use ${COMMAND}`);
  const anchor = sdk.TrustAnchor.fromJson(await (await fetch("trust-anchor.json")).json());
  let claim;
  try {
    claim = sdk.verifyProofFile(bytes, anchor);
    if (!isExpected(claim)) throw new Error("the proof is about something else");
  } catch (error) {
    return [
      failure(`Not verified: ${error.message}`),
      note(
        "Proofs of ranges and shared rows, and those of Raft, proof of work and proof of stake, need ",
        h("code", {}, COMMAND),
        ".",
      ),
    ];
  }
  const verdict = h(
    "p",
    { class: "ok" },
    "✓ Verified against the validators of genesis ",
    span("id", anchor.trusted.genesis),
  );
  return [verdict, claim.kind === "row" ? describeRow(claim) : describeClaim(claim, sdk)];
}

function describeRow({ versions, currentAsOf }) {
  const currency = currentAsOf
    ? note(`The database states that no later version existed at ${time(currentAsOf)}. Only an audit can refute that.`)
    : h("p", { class: "warning" }, "This proves a version of the row. The row may have been changed or deleted since.");
  return [currency, versions.map(describeVersion)];
}

function describeVersion({ schema, head, columns, anchor }) {
  const value = ({ state, text }) =>
    state === "shown" && text !== null
      ? span("text", text)
      : span("muted", `(${state === "shown" ? "not printable" : state})`);
  return [
    fields({
      Version: `${head.operation.toUpperCase()} in table ${schema.table} of the database ${schema.database}`,
      "Written, by the database's clock": time(head.time),
      Journal: span("id", anchor.journal),
      Anchored: ["by block ", blockLink(anchor.height), `, ${time(anchor.time)}`],
      "Owner of the database": [
        accountLink(anchor.owner, anchor.owner),
        note("Anyone can anchor a database. Check that you expect this owner."),
      ],
    }),
    table(
      "Columns",
      ["Column", "Value"],
      columns.map((column) => [column.name, value(column)]),
    ),
  ];
}

function describeClaim(claim, sdk) {
  const entries = { Block: blockLink(claim.height) };
  if (claim.kind === "receipt") {
    const { transaction, outcome, fee_paid } = claim.receipt;
    const text = "failed" in outcome ? `failed with code ${outcome.failed.code}` : "applied";
    Object.assign(entries, { Transaction: span("id", transaction), Outcome: text, Fee: tokens(fee_paid) });
  } else if (claim.key?.account) {
    const { balance = 0n, nonce = 0n } = claim.value ? sdk.AccountState.decode(claim.value) : {};
    Object.assign(entries, { Account: span("id", claim.key.account.address), Balance: tokens(balance), Nonce: nonce });
  } else {
    const { header, height, ...content } = claim;
    const plain = (_, value) =>
      typeof value === "bigint" ? String(value) : value instanceof Uint8Array ? sdk.toHex(value) : value;
    entries.Claim = json(JSON.parse(JSON.stringify(content, plain)));
  }
  return fields(entries);
}

/** Returns a button that requests a proof from the node, and verifies it. */
export function proveForm(label, subject, isExpected) {
  return form([h("button", {}, label)], async () => {
    const hex = await rpc("prove", subject);
    return check(
      Uint8Array.from(hex.match(/../g), (pair) => parseInt(pair, 16)),
      isExpected,
    );
  });
}

export async function verify() {
  const input = h("input", { name: "file", type: "file", required: "" });
  return [
    h("h1", {}, "Verify a proof"),
    h(
      "p",
      {},
      "Choose a file from ",
      h("code", {}, "pyralog prove"),
      " or ",
      h("code", {}, "pyralog prove"),
      ". It does not leave the browser.",
    ),
    form([h("label", {}, "Proof file", input), h("button", {}, "Verify")], async ({ file }) => {
      if (file.size > FILE_BYTES_MAX) throw new Error("the file is larger than any proof");
      return check(new Uint8Array(await file.arrayBuffer()));
    }),
    note(
      "This node supplies the verifier and the genesis validators. If you do not trust it, use ",
      h("code", {}, COMMAND),
      ".",
    ),
  ];
}
