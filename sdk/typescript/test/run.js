/** Runs suites in Node or in Chromium: run.js node|chromium SUITE... */

import fs from "node:fs";
import { test } from "node:test";
import { loadSuite } from "./suites.js";

const [runtime, ...suites] = process.argv.slice(2);
const fixtureUrl = process.env.PYRALOG_FIXTURE;
const read = (path) => fs.readFileSync(`${process.env.PYRALOG_SOURCE}/${path}`, "utf8");

if (runtime === "node") {
  const tests = await Promise.all(suites.map((suite) => loadSuite(suite, { read, fixtureUrl, account: 1 })));
  for (const [name, run] of tests.flat()) test(name, () => run());
} else {
  const { bundle, startBrowser } = await import("../../tests/browser.js");
  const files = { "/index.html": "<!doctype html>", "/suites.js": await bundle(`${import.meta.dirname}/suites.js`) };
  const { browser, origin } = await startBrowser((path) => files[path] ?? read(path));
  const page = await browser.newPage();
  await page.goto(`${origin}/index.html`);
  for (const suite of suites) {
    const load = async ([suite, fixtureUrl]) => {
      const read = async (path) => (await fetch(`/${path}`)).text();
      globalThis.tests = await (await import("/suites.js")).loadSuite(suite, { read, fixtureUrl, account: 3 });
      return globalThis.tests.map(([name]) => name);
    };
    for (const [index, name] of (await page.evaluate(load, [suite, fixtureUrl])).entries()) {
      await test(name, () => page.evaluate((index) => globalThis.tests[index][1](), index));
    }
  }
  await browser.close();
}
