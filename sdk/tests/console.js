/** Tests the web console of a node in Chromium, and saves screenshots in `screenshots`. */

import assert from "node:assert/strict";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { SigningKey } from "@pyralog/sdk";
import { launchBrowser } from "./browser.js";
import { apply, killNodes, startConsoleNetwork } from "./nodes.js";

const directory = fs.mkdtempSync(join(tmpdir(), "pyralog-console-"));
process.on("exit", () => {
  killNodes();
  fs.rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
});
const { node, origin } = await startConsoleNetwork(directory);
const token = fs.readFileSync(join(node.home, "admin-token"), "utf8").trim();
const [key, { address }] = [SigningKey.development(0), SigningKey.development(300)];
const { height, receipt } = await apply(node.client, key, { transfer: { to: address, amount: 1_500_000_000n } });
const sql = (text) => node.cli(["sql", "-c", text]);
await sql("CREATE TABLE orders (id int PRIMARY KEY, customer text, amount numeric)");
await sql("INSERT INTO orders VALUES (1, '<img src=x onerror=alert(1)>', 12345678901234567890.10)");
await node.cli(["prove", "row", "orders", "1", "-o", "order.proof", "--columns", "id,amount"]);

const browser = await launchBrowser();
const problems = [];
after(async () => {
  await browser.close();
  killNodes();
  assert.deepEqual(problems, []);
});

async function open(path, { hasToken = true, ...options } = {}) {
  const page = await browser.newPage({ viewport: { width: 1200, height: 800 }, ...options });
  page.setDefaultTimeout(60_000);
  page.on("pageerror", (error) => problems.push(error));
  page.on("console", (message) => /Content Security|Trusted/.test(message.text()) && problems.push(message.text()));
  page.on("request", (request) => request.url().startsWith(`${origin}/`) || problems.push(request.url()));
  if (hasToken) await page.addInitScript((token) => sessionStorage.setItem("admin-token", token), token);
  await page.goto(`${origin}/#/${path}`);
  return page;
}

const see = (page, text) => page.locator("main").getByText(text).first().waitFor();

/** Presses Tab until the focus is on the control with this name. */
async function tabTo(page, name) {
  const focused = () => {
    const { ariaLabel, labels, textContent } = document.activeElement;
    return ariaLabel ?? labels?.[0]?.firstChild.textContent ?? textContent;
  };
  for (let presses = 0; (await page.evaluate(focused)) !== name; presses++) {
    assert(presses < 200, `the keyboard does not reach ${name}`);
    await page.keyboard.press("Tab");
  }
}

/** Name, path, and a text that the page must show. */
const PAGES = [
  ["overview", "", "dev-local"],
  ["blocks", "blocks", "development"],
  ["block", `blocks/${height}`, "Transactions: 1"],
  ["transactions", `transactions?before=${height + 1n}`, "transfer"],
  ["transaction", `transactions/${receipt.transaction}`, "applied"],
  ["accounts", "accounts", "1,000,000 tokens"],
  ["account", `accounts/${address}`, "1.5 tokens"],
  ["validators", "validators", "100.0 %"],
  ["database", "database", "public.orders"],
  ["anchors", "anchors", "database."],
  ["network", "network", "Peers: 1"],
  ["health", "health", "store"],
  ["verify", "verify", "Proof file"],
  ["missing", "blocks/999999999", "not final yet"],
];

for (const [screen, options] of Object.entries({
  wide: { colorScheme: "light" },
  phone: { colorScheme: "dark", viewport: { width: 375, height: 700 } },
})) {
  test(`each page shows its data and fits a ${screen} screen`, async () => {
    for (const [name, path, text] of PAGES) {
      const page = await open(path, options);
      await see(page, text);
      assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
      await page.screenshot({ path: `screenshots/console-${name}-${screen}.png` });
      await page.close();
    }
  });
}

test("lists update without a reload, and report a node that does not respond", async () => {
  const page = await open("transactions");
  await page.getByRole("heading", { name: "Transactions" }).waitFor();
  await apply(node.client, key, { notarize: { digest: "d3".repeat(32) } });
  await see(page, "notarize");
  await page.route(`${origin}/`, (route) => route.abort());
  await page.getByText("Out of date").waitFor();
  await page.unrouteAll();
  await page.getByText("in sync").waitFor();
  await page.close();
});

test("keyboard alone finds a transaction, verifies it, and runs SQL", async () => {
  const page = await open("", { hasToken: false });
  const use = async (name, text = "", key = "Enter") => {
    await tabTo(page, name);
    await page.keyboard.type(text);
    await page.keyboard.press(key);
  };
  await use("Search", receipt.transaction);
  await see(page, "Outcome");
  await use("Verify the receipt");
  await see(page, "✓ Verified");
  await use("Database");
  await see(page, "Admin token");
  await use("Admin token", "00".repeat(32));
  await see(page, "rejected the token");
  await use("Admin token", token);
  await see(page, "public.orders");
  await use("Browse public.orders");
  await see(page, "<img src=x onerror=alert(1)>");
  await see(page, "12345678901234567890.10");
  await page.screenshot({ path: "screenshots/console-sql.png" });
  await use("SQL statement", " nonsense", "Control+Enter");
  await see(page, "Error:");
  await use("Switch between the dark and the light theme");
  assert.equal(await page.evaluate(() => getComputedStyle(document.documentElement).colorScheme), "dark");
  await page.close();
});

test("SQL reaches a shared database", async () => {
  await sql("CREATE DATABASE freight WITH (shared)");
  const page = await open("database/freight");
  await page.getByLabel("SQL statement").fill("CREATE TABLE boxes (id text PRIMARY KEY)");
  await page.getByRole("button", { name: "Run" }).click();
  await see(page, "public.boxes");
  assert.doesNotMatch(await sql("SELECT tablename FROM pg_tables"), /boxes/);
  await page.close();
});

test("browser accepts a proof file, and refuses a forged one", async () => {
  const page = await open("verify");
  const verify = async (buffer) => {
    await page.getByLabel("Proof file").setInputFiles({ name: "order.proof", mimeType: "text/plain", buffer });
    await page.getByRole("button", { name: "Verify" }).click();
    return page.locator("main :is(.ok, .failed)").textContent();
  };
  const proof = fs.readFileSync(join(node.home, "order.proof"));
  assert.match(await verify(proof), /^✓ Verified/);
  await see(page, "12345678901234567890.10");
  await see(page, "(hidden)");
  await see(page, "may have been changed or deleted");
  await page.screenshot({ path: "screenshots/console-proof.png" });
  for (let position = 0; position < proof.length; position += 41) {
    assert.match(
      await verify(Buffer.from(proof.with(position, proof[position] ^ 1))),
      /^Not verified/,
      `byte ${position}`,
    );
  }
  await page.close();
});

test("browser refuses a valid proof of another account", async () => {
  const page = await open(`accounts/${address}`);
  await page.getByRole("button", { name: "Verify the balance" }).click();
  await see(page, "✓ Verified");
  await page.route(`${origin}/`, (route) =>
    route.continue({ postData: route.request().postData().replace(address, key.address) }),
  );
  await page.getByRole("button", { name: "Verify the balance" }).click();
  await see(page, "Not verified: the proof is about something else");
  await page.close();
});
