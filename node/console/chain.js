/** Pages about the chain: blocks, transactions, accounts and validators. */

import { graphql, rpc } from "./api.js";
import { accountLink, blockLink, fields, h, json, note, span, table, time, tokens, transactionLink } from "./dom.js";
import { checkStatus } from "./network.js";
import { proveForm } from "./proofs.js";

const PAGE_SIZE = 20;
/** Number of blocks in which a page looks for transactions. Too high: the node's rate limit rejects the console. */
const SEARCH_BLOCKS = 50;
const TRANSACTION_FIELDS = "id sender actions";

async function readBlocks(before, limit) {
  const query = `query($before: BigInt, $limit: Int!) {
    blocks(before: $before, limit: $limit) { height time proposer transactionCount }
    validators { address name }
  }`;
  const { blocks, validators } = await graphql(query, { before, limit });
  const names = new Map(validators.map(({ address, name }) => [address, name]));
  return blocks.map((block) => ({ ...block, name: names.get(block.proposer) }));
}

function blockTable(blocks) {
  const row = (block) => [
    blockLink(block.height),
    block.transactionCount,
    accountLink(block.proposer, block.name),
    time(block.time),
  ];
  return table("Blocks", ["Height", "Txs", "Proposer", "Time"], blocks.map(row), "No blocks.");
}

function transactionTable(transactions, empty) {
  const names = (actions) => [...new Set(actions.map((action) => Object.keys(action)[0]))].join(", ");
  const row = ({ id, height, sender, actions }) => [
    transactionLink(id),
    names(actions),
    accountLink(sender),
    blockLink(height),
  ];
  return table("Transactions", ["Id", "Actions", "Sender", "Block"], transactions.map(row), empty);
}

async function readTransactions(height, offset, limit) {
  const query = `query($height: BigInt, $offset: Int!, $limit: Int!) {
    block(height: $height) { transactions(offset: $offset, limit: $limit) { ${TRANSACTION_FIELDS} } }
  }`;
  const { block } = await graphql(query, { height, offset, limit });
  return (block?.transactions ?? []).map((transaction) => ({ ...transaction, height }));
}

const pager = (href, text) => h("p", {}, h("a", { href }, text));

export async function overview() {
  const [status, { checks }, recent] = await Promise.all([rpc("status"), rpc("health"), readBlocks(null, 10)]);
  const worst = ["failed", "warning"].find((level) => checks.some((check) => check.status === level)) ?? "ok";
  const elapsedMs = recent.length > 1 ? recent[0].time - recent.at(-1).time : 0;
  const cards = {
    Height: status.height,
    "Block time": elapsedMs ? `${(elapsedMs / (recent.length - 1) / 1000).toFixed(2)} s` : "–",
    Mempool: status.pending,
    Peers: status.peers,
    Health: checkStatus(worst),
  };
  const card = ([name, value]) => h("div", { class: "card" }, span("muted", name), h("strong", {}, value));
  return [
    h("h1", {}, "Overview"),
    h("div", { class: "cards" }, Object.entries(cards).map(card)),
    h("h2", {}, "Latest blocks"),
    blockTable(recent),
    h("h2", {}, "This node"),
    fields({
      Network: status.chain_id,
      Genesis: span("id", status.genesis),
      Consensus: status.consensus,
      Finality: status.finality,
      Role: status.validator ? ["validator ", accountLink(status.validator)] : "full node",
      Version: status.version,
    }),
  ];
}

export async function blocks({ query }) {
  const page = await readBlocks(query.get("before"), PAGE_SIZE);
  const hasOlder = page.length === PAGE_SIZE && page.at(-1).height > 1;
  return [
    h("h1", {}, "Blocks"),
    blockTable(page),
    hasOlder && pager(`#/blocks?before=${page.at(-1).height}`, "Older blocks"),
  ];
}

export async function block({ id, query }) {
  const text =
    "query($height: BigInt) { block(height: $height) { id height time proposer stateRoot transactionCount } }";
  const { block } = await graphql(text, { height: id });
  if (!block) throw new Error(`block ${id} is not final yet, or this node has pruned it`);
  const offset = Number(query.get("offset"));
  const next = offset + PAGE_SIZE;
  return [
    h("h1", {}, `Block ${block.height}`),
    fields({
      Id: span("id", block.id),
      Time: time(block.time),
      Proposer: accountLink(block.proposer, block.proposer),
      Parent: block.height > 1 ? blockLink(BigInt(block.height) - 1n) : "genesis",
      "State root of the parent": span("id", block.stateRoot),
    }),
    h("h2", {}, `Transactions: ${block.transactionCount}`),
    transactionTable(await readTransactions(block.height, offset, PAGE_SIZE)),
    next < block.transactionCount && pager(`#/blocks/${block.height}?offset=${next}`, "More transactions"),
  ];
}

export async function transactions({ query }) {
  const [found, notes] = [[], []];
  let last;
  for (last of await readBlocks(query.get("before"), SEARCH_BLOCKS)) {
    if (last.transactionCount > 0) found.push(...(await readTransactions(last.height, 0, PAGE_SIZE)));
    if (last.transactionCount > PAGE_SIZE)
      notes.push(note("Block ", blockLink(last.height), ` has ${last.transactionCount} transactions.`));
    if (found.length >= PAGE_SIZE) break;
  }
  return [
    h("h1", {}, "Transactions"),
    transactionTable(found, `No transactions in these ${SEARCH_BLOCKS} blocks.`),
    notes,
    last?.height > 1 && pager(`#/transactions?before=${last.height}`, "Older blocks"),
  ];
}

export async function transaction({ id }) {
  const text = `query($id: Hex!) { transaction(id: $id) {
    ${TRANSACTION_FIELDS} nonce block { height time }
    receipt { feePaid computeUsed failure events { name attributes } }
  } }`;
  if (!/^[0-9a-f]{64}$/.test(id))
    throw new Error(`${id} is not a height, an address or a transaction id of 64 hex digits`);
  const { transaction } = await graphql(text, { id });
  if (!transaction) {
    const { status } = await rpc("transactionStatus", id);
    throw new Error(`no final block of this node has the transaction; its status is "${status}"`);
  }
  const { sender, nonce, actions, block, receipt } = transaction;
  const attributes = (values) =>
    span(
      "text id",
      Object.entries(values)
        .map((pair) => pair.join(": "))
        .join("\n"),
    );
  const isExpected = (claim) => claim.kind === "receipt" && claim.receipt.transaction === id;
  return [
    h("h1", {}, "Transaction"),
    fields({
      Id: span("id", id),
      Outcome: receipt.failure ? span("failed", `failed: ${receipt.failure}`) : span("ok", "applied"),
      Block: [blockLink(block.height), `, ${time(block.time)}`],
      Sender: accountLink(sender, sender),
      Nonce: nonce,
      Fee: `${tokens(receipt.feePaid)} for ${receipt.computeUsed} compute units`,
      Actions: json(actions),
    }),
    h("h2", {}, "Events"),
    table(
      "Events",
      ["Name", "Attributes"],
      receipt.events.map((event) => [event.name, attributes(event.attributes)]),
    ),
    h("h2", {}, "Proof"),
    proveForm("Verify the receipt", { receipt: { transaction: id } }, isExpected),
  ];
}

export async function account({ id }) {
  const { address, balance, nonce, height } = await rpc("account", id);
  return [
    h("h1", {}, "Account"),
    fields({ Address: span("id", address), Balance: tokens(balance), Nonce: nonce, "As of block": blockLink(height) }),
    h("h2", {}, "Proof"),
    proveForm(
      "Verify the balance",
      { state: { key: { account: { address } } } },
      (claim) => claim.key?.account?.address === address,
    ),
  ];
}

export async function validators() {
  const { validators } = await rpc("validators");
  validators.sort((one, other) => other.power - one.power || one.name.localeCompare(other.name));
  const total = validators.reduce((sum, { power }) => sum + Number(power), 0);
  const row = async ({ name, address, power }) => {
    const { decoded } = await rpc("state", { missed_blocks: { validator: address } });
    const share = [
      h("progress", { max: total, value: power, "aria-hidden": true }),
      `${((100 * power) / total).toFixed(1)} %`,
    ];
    return [name, share, decoded?.missed ?? 0, decoded?.missed_in_row ?? 0, accountLink(address)];
  };
  const columns = ["Name", "Voting power", "Missed blocks", "Streak", "Address"];
  return [
    h("h1", {}, "Validators"),
    table("Validators", columns, await Promise.all(validators.map(row)), "This network has no validators."),
  ];
}
