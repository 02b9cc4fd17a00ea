/** Keeps handovers in a journal, and shows each entry after it is verified. */

import { decodeAttributes, endOfBlock, fromUtf8, utf8 } from "@pyralog/sdk";
import { connect, key, onSubmit, send, show } from "../page.js";

const JOURNAL = "example.handovers";
const SHOWN_MAX = 50n;

const progress = document.querySelector("#progress");
const rows = document.querySelector("tbody");
const connecting = connect();

/** Returns the cells of an entry. A proof shows that an entry exists, not that it is well formed. */
function parseEntry(bytes) {
  try {
    const { item, from, to } = JSON.parse(fromUtf8(bytes));
    return [item, from, to].map(String);
  } catch {
    return ["(not a handover)", "", ""];
  }
}

/** Throws unless only our account can append: anybody could have opened the journal first. */
function checkOwner(journal) {
  if (journal?.owner !== key.address || journal.writers !== "owner") throw new Error("others can write to the journal");
}

async function addRow(verifying, index) {
  const { value } = await verifying.journalEntry(JOURNAL, index);
  const row = rows.insertRow(0);
  for (const text of [index + 1n, ...parseEntry(value), "✓ verified"]) row.insertCell().textContent = text;
  row.lastChild.className = "done";
  if (rows.children.length > SHOWN_MAX) rows.lastChild.remove();
  show(progress, "", `Live. Entries: ${index + 1n}.`);
}

async function follow() {
  const verifying = await connecting;
  const { value: journal, height } = await verifying.journal(JOURNAL);
  if (journal) checkOwner(journal);
  const count = journal?.entries.count ?? 0n;
  show(progress, "", `Live. Entries: ${count}.`);
  for (let index = count > SHOWN_MAX ? count - SHOWN_MAX : 0n; index < count; index++) await addRow(verifying, index);
  // The stream starts at the block of the count, so it neither misses nor repeats an entry.
  for await (const { event } of verifying.events({ filter: { name: "append" }, after: endOfBlock(height) })) {
    const { journal: name, index } = decodeAttributes(event);
    if (name !== JOURNAL) continue;
    if (index === 0n) checkOwner((await verifying.journal(JOURNAL)).value);
    await addRow(verifying, index);
  }
}

onSubmit(document.querySelector("#record"), async (handover) => {
  const verifying = await connecting;
  const actions = [{ append: { journal: JOURNAL, entry: utf8(JSON.stringify(handover)) } }];
  if (!(await verifying.journal(JOURNAL)).value)
    actions.unshift({ open_journal: { journal: JOURNAL, writers: "owner" } });
  await send(verifying, actions);
  return `Recorded: ${handover.item}.`;
});

follow().catch((error) => show(progress, "failed", `Stopped: ${error.message}`));
