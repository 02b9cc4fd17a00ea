/** Pages that use SQL, and so need the admin token: tables, accounts and anchors. */

import { sql, token } from "./api.js";
import { accountLink, blockLink, failure, fields, form, h, note, shorten, span, table, tokens } from "./dom.js";

/** Number of rows that are shown. Too high: the page freezes. */
const ROW_COUNT_MAX = 500;
const TABLES = `SELECT quote_ident(table_schema) || '.' || quote_ident(table_name) FROM information_schema.tables
  WHERE table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY table_schema = 'chain', 1 LIMIT ${ROW_COUNT_MAX}`;

const reload = () => dispatchEvent(new Event("hashchange"));

/** Renders a page once the node accepts the token, and asks for the token until then. */
async function withToken(title, render) {
  let problem;
  if (token.get()) {
    try {
      const forget = h("button", { click: () => (token.clear(), reload()) }, "Forget the token");
      return [h("h1", {}, title), await render(), h("p", {}, forget)];
    } catch (error) {
      if (error.reason !== "admin_token_required") throw error;
      problem = failure("The node has rejected the token. It writes a new one at each start.");
      token.clear();
    }
  }
  const input = h("input", {
    name: "text",
    type: "password",
    required: "",
    autocomplete: "off",
    pattern: " *[0-9a-f]+ *",
  });
  return [
    h("h1", {}, title),
    problem,
    h("p", {}, "This page runs SQL as the superuser, so it needs the admin token of the node. Print it with:"),
    h("pre", {}, 'cat "${PYRALOG_HOME:-$HOME/.local/share/pyralog}/admin-token"'),
    form([h("label", {}, "Admin token", input), h("button", {}, "Unlock")], async ({ text }) => {
      token.set(text.trim());
      reload();
    }),
    note("The token stays in this tab. Without TLS, enter it only on the node's machine or through an SSH tunnel."),
  ];
}

function result({ columns, rows, command, row_count }) {
  if (columns.length === 0) return h("p", { class: "ok" }, `${command} ${row_count ?? ""}`);
  const cell = (value) =>
    value === null ? span("muted", "NULL") : span("text", typeof value === "string" ? value : JSON.stringify(value));
  const shown = rows.slice(0, ROW_COUNT_MAX).map((row) => row.map(cell));
  const count = rows.length > shown.length ? `First ${shown.length} of ${rows.length} rows.` : `Rows: ${rows.length}.`;
  return [
    table(
      "Result",
      columns.map(({ name }) => name),
      shown,
      "",
    ),
    note(count),
  ];
}

export function tables({ id: database }) {
  return withToken(database ? `Shared database ${database}` : "Database", async () => {
    const editor = h("textarea", {
      name: "text",
      rows: 4,
      required: "",
      spellcheck: "false",
      placeholder: "SELECT version()",
    });
    editor.addEventListener("keydown", (event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) editor.form.requestSubmit();
    });
    const browse = (name) => () => {
      editor.value = `SELECT * FROM ${name} LIMIT 100`;
      editor.form.requestSubmit();
      editor.focus();
    };
    const listTables = async () => {
      const row = ([name]) => [
        span("id", name),
        h("button", { click: browse(name), "aria-label": `Browse ${name}` }, "Browse"),
      ];
      return table("Tables", ["Table", "Rows"], (await sql(TABLES, database)).rows.map(row), "No tables.");
    };
    const list = h("div", {}, await listTables());
    const run = async ({ text }) => {
      const response = await sql(text, database);
      // The statement has committed, so a failure here must not look like its own.
      listTables().then(
        (content) => list.replaceChildren(content),
        () => {},
      );
      return result(response);
    };
    const open = async ({ name }) => void (location.hash = `/database/${encodeURIComponent(name.trim())}`);
    return [
      form(
        [
          h("label", {}, "SQL statement", editor),
          h("button", {}, "Run"),
          span("muted", "Ctrl+Enter. Each statement commits at once."),
        ],
        run,
      ),
      h("h2", {}, "Tables"),
      list,
      h("h2", {}, "Shared databases"),
      form([h("label", {}, "Name", h("input", { name: "name", required: "" })), h("button", {}, "Open")], open),
    ];
  });
}

export function accounts() {
  return withToken("Accounts", async () => {
    const { rows } = await sql(
      "SELECT address, balance::text, nonce::text FROM chain.accounts a ORDER BY a.balance DESC, 1 LIMIT 100",
    );
    const row = ([address, balance, nonce]) => [accountLink(address), tokens(balance), nonce];
    return [
      note("The 100 largest balances. The search finds any account."),
      table("Accounts", ["Address", "Balance", "Nonce"], rows.map(row)),
    ];
  });
}

export function anchors() {
  return withToken("Anchors", async () => {
    const { rows } =
      await sql(`SELECT height::text, record_count::text, root, to_char(time AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS "UTC"'),
      journal, owner FROM chain.anchors a ORDER BY a.record_count DESC LIMIT 100`);
    const row = ([height, count, root, time]) => [blockLink(height), count, span("id", shorten(root)), time];
    const [journal, owner] = rows[0]?.slice(4) ?? [];
    return [
      note("An anchor commits the record log of the database to the chain. From then on, its rows can be proved."),
      journal && fields({ Journal: span("id", journal), Owner: accountLink(owner, owner) }),
      table("Anchors", ["Block", "Records", "Root", "Time"], rows.map(row), "No anchors yet."),
      form([h("button", {}, "Anchor now")], async () => (await sql("SELECT anchor()"), reload(), null)),
    ];
  });
}
