/** Runs the code blocks of the guide as one program for each language. `→ TEXT` in a comment is a line of output. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { test } from "node:test";

const guide = fs.readFileSync(`${process.env.PYRALOG_SOURCE}/docs/src/build/sdk.md`, "utf8");
const { fixed } = await (await fetch(process.env.PYRALOG_FIXTURE)).json();
const cwd = `${import.meta.dirname}/guide`;
fs.mkdirSync(cwd, { recursive: true });
fs.writeFileSync(`${cwd}/anchor.json`, JSON.stringify(fixed.anchor));

for (const [language, program, file] of [
  ["js", "node", "guide.mjs"],
  ["python", "python", "guide.py"],
]) {
  test(`guide runs: ${language}`, () => {
    const blocks = [...guide.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gms"))];
    const code = blocks.map(([, block]) => block).join("\n");
    fs.writeFileSync(`${cwd}/${file}`, code.replaceAll("http://127.0.0.1:26657", fixed.url));
    const output = execFileSync(program, [file], { cwd, encoding: "utf8", timeout: 120_000 });
    assert.deepEqual(
      output.trim().split("\n"),
      [...code.matchAll(/→ (.*)/g)].map(([, line]) => line),
    );
  });
}
