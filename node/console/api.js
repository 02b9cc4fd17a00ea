/** Requests to the node that serves the console. */

const TIMEOUT_MS = 15_000;
/** Longer than the node's limit for a statement. */
const SQL_TIMEOUT_MS = 70_000;

/** The admin token stays in this tab, and is sent only with SQL. */
export const token = {
  get: () => sessionStorage.getItem("admin-token"),
  set: (text) => sessionStorage.setItem("admin-token", text),
  clear: () => sessionStorage.removeItem("admin-token"),
};

/** Keeps the digits of each number: `bigint` and `numeric` exceed JavaScript's numbers. */
function parseExactly(text) {
  return JSON.parse(text, (_, value, context) =>
    typeof value === "number" && context && String(value) !== context.source ? JSON.rawJSON(context.source) : value,
  );
}

async function request(method, params, headers, timeoutMs) {
  const response = await fetch("./", {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify({ jsonrpc: "2.0", id: 1, method: `pyralog_${method}`, params }),
    signal: AbortSignal.timeout(timeoutMs),
  }).catch(() => {
    throw new Error("the node does not respond");
  });
  const text = await response.text();
  if (!response.headers.get("content-type")?.includes("json")) throw new Error(text.slice(0, 300));
  const { result, error } = parseExactly(text);
  if (error) throw Object.assign(new Error(error.message), { reason: error.data?.reason });
  return result;
}

export function rpc(method, ...params) {
  return request(method, params, {}, TIMEOUT_MS);
}

export async function graphql(query, variables = {}) {
  const { data, errors } = await rpc("graphql", query, variables);
  if (errors?.length) throw new Error(errors[0].message);
  return data;
}

/** Runs a statement in the local database, or in the shared one with this name. */
export function sql(text, database = null) {
  const headers = { authorization: `Bearer ${token.get()}` };
  return request("executeSql", { sql: text, database }, headers, SQL_TIMEOUT_MS);
}
