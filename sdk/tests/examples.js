/** Tests the example pages in Chromium, and saves screenshots in `screenshots`. */

import assert from "node:assert/strict";
import fs from "node:fs";
import { after, test } from "node:test";
import { bundle, startBrowser } from "./browser.js";

const { fixed } = await (await fetch(process.env.PYRALOG_FIXTURE)).json();
const { browser, origin } = await startBrowser((path) => {
  if (path === "/anchor.json") return JSON.stringify(fixed.anchor);
  return path.endsWith("/bundle.js")
    ? bundle(`examples${path.replace("bundle", "app")}`)
    : fs.readFileSync(`examples${path}`);
});
const problems = [];
after(async () => {
  await browser.close();
  assert.deepEqual(problems, []);
});

async function open(example, options) {
  const page = await browser.newPage({ viewport: { width: 900, height: 700 }, ...options });
  page.setDefaultTimeout(120_000);
  page.on("pageerror", (error) => problems.push(error));
  page.on("request", (request) => /^(http:\/\/127\.|blob:)/.test(request.url()) || problems.push(request.url()));
  await page.goto(`${origin}/${example}/index.html?node=${fixed.url}`);
  return page;
}

/** Fills a form, submits it, and returns its status line. */
async function submit(page, button, fields) {
  for (const [label, value] of Object.entries(fields)) {
    const input = page.getByLabel(label, { exact: true });
    if (typeof value === "string") await input.fill(value);
    else await input.setInputFiles({ mimeType: "text/plain", ...value });
  }
  await page.getByRole("button", { name: button, exact: true }).click();
  return page.locator(`#${button.toLowerCase()} + :is(.done, .failed)`).textContent();
}

test("notary proves a document, and rejects another document or a forged proof", async () => {
  const page = await open("notary");
  const contract = { name: "contract.txt", buffer: Buffer.from("The parties agree.") };
  assert.match(await submit(page, "Notarize", { "Document to notarize": contract }), /^Verified: contract.txt/);
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link").click()]);
  const proof = fs.readFileSync(await download.path());

  await page.route(fixed.url, (route) => route.abort());
  const verify = (file, buffer) =>
    submit(page, "Verify", { "Document to verify": file, "Proof file": { name: "contract.txt.proof", buffer } });
  assert.match(await verify(contract, proof), /^Verified/);
  assert.match(await verify(contract, Buffer.from(proof.with(-1, proof.at(-1) ^ 1))), /invalid signature/);
  assert.match(await verify({ name: "changed.txt", buffer: Buffer.from("No.") }, proof), /not about this document/);
  await page.screenshot({ path: "screenshots/notary.png", fullPage: true });
});

test("register shows verified entries live, and after a reload", async () => {
  const writer = await open("handovers");
  const reader = await open("handovers", { colorScheme: "dark", viewport: { width: 390, height: 700 } });
  await reader.getByText("Entries: 0.").waitFor();
  for (const [Item, From, To] of [
    ["Server room key", "Ada", "Grace"],
    ["<b>Laptop</b>", "Grace", "Linus"],
  ]) {
    assert.equal(await submit(writer, "Record", { Item, From, To }), `Recorded: ${Item}.`);
  }
  await writer.reload();
  for (const [name, page] of Object.entries({ writer, reader })) {
    await page.getByRole("row").nth(2).waitFor();
    const cells = await page.getByRole("cell").allTextContents();
    assert.equal(cells.join(), "2,<b>Laptop</b>,Grace,Linus,✓ verified,1,Server room key,Ada,Grace,✓ verified");
    await page.screenshot({ path: `screenshots/handovers-${name}.png`, fullPage: true });
  }
});
