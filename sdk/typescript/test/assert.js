/** Assertions for Node and browsers. */

import { PyralogError } from "@pyralog/sdk";

function format(value) {
  return JSON.stringify(value, (_, part) => {
    if (typeof part === "bigint") return `${part}n`;
    return part?.constructor === Object
      ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
      : part;
  });
}

export function equal(found, expected, context = "") {
  if (format(found) !== format(expected)) throw new Error(`${context}: ${format(found)} is not ${format(expected)}`);
}

/** Returns the error of the library that a function throws, and checks its reason if one is given. */
export async function fails(run, reason, context = "") {
  try {
    await run();
  } catch (error) {
    if (!(error instanceof PyralogError)) throw error;
    equal(error.reason, reason ?? error.reason, `${context} ${error.message}`);
    return error;
  }
  throw new Error(`${context}: no error, expected ${reason}`);
}
