/** Elements and formats. Data from the chain becomes text nodes, never HTML. */

/** Characters that are invisible or reorder the text around them. */
const HIDDEN = /[^\P{Cc}\n\t]|\p{Bidi_Control}/gu;

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else element.setAttribute(name, value);
  }
  const shown = children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false);
  for (const child of shown) element.append(child instanceof Node ? child : String(child).replace(HIDDEN, "\ufffd"));
  return element;
}

/** Creates an element. Attributes that are functions become event listeners. */
export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

export const span = (className, ...children) => h("span", { class: className }, children);
export const note = (...children) => h("p", { class: "muted" }, children);
export const failure = (text) => h("p", { class: "failed", role: "alert" }, text);
export const json = (value) => h("pre", {}, JSON.stringify(value, null, 2));

export function table(name, columns, rows, empty = "None.") {
  if (rows.length === 0) return note(empty);
  const row = (tag, cells) =>
    h(
      "tr",
      {},
      cells.map((cell) => h(tag, {}, cell)),
    );
  const content = h(
    "table",
    {},
    h("thead", {}, row("th", columns)),
    h(
      "tbody",
      {},
      rows.map((cells) => row("td", cells)),
    ),
  );
  // Focusable, so that the keyboard can scroll it.
  return h("div", { class: "table", role: "region", tabindex: 0, "aria-label": name }, content);
}

export function fields(entries) {
  return h(
    "dl",
    {},
    Object.entries(entries).map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
  );
}

/** Returns a form, and below it the result of its last submission. */
export function form(controls, onSubmit) {
  const output = h("div", { role: "status" });
  let isBusy = false;
  const submit = async (event) => {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    output.replaceChildren(note("Working…"));
    const values = Object.fromEntries(new FormData(event.target));
    output.replaceChildren(h("div", {}, await onSubmit(values).catch((error) => failure(`Error: ${error.message}`))));
    isBusy = false;
  };
  return [h("form", { submit }, controls), output];
}

export const shorten = (id) => `${id.slice(0, 10)}…${id.slice(-4)}`;
const link = (page, id, text) => h("a", { href: `#/${page}/${encodeURIComponent(id)}`, class: "id" }, text);
export const blockLink = (height) => link("blocks", height, height);
export const transactionLink = (id) => link("transactions", id, shorten(id));
export const accountLink = (address, text = shorten(address)) => link("accounts", address, text);

export function tokens(units) {
  const digits = String(units).padStart(10, "0");
  const fraction = digits.slice(-9).replace(/0+$/, "");
  return `${BigInt(digits.slice(0, -9)).toLocaleString("en")}${fraction && "."}${fraction} tokens`;
}

export function time(milliseconds) {
  const date = new Date(Number(milliseconds));
  return isNaN(date) ? `${milliseconds} ms` : `${date.toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
