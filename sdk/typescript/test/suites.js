/** Test suites that use nothing of Node, so that they also run in a browser. */

import network from "./network.js";
import unit from "./unit.js";

/** Returns the names and functions of the tests of a suite. */
export async function loadSuite(name, environment) {
  const tests = [];
  await { unit, network }[name]((...test) => tests.push(test), environment);
  return tests;
}
