/** Navigation and live updates. A page is an async function that returns its elements. */

import { rpc } from "./api.js";
import * as chain from "./chain.js";
import * as database from "./database.js";
import { failure, h, span } from "./dom.js";
import * as network from "./network.js";
import { verify } from "./proofs.js";

const POLL_INTERVAL_MS = 1_000;

/** Pages by the first part of their path: `item` has a second part, and `isLive` refreshes the list. */
const ROUTES = new Map([
  ["", { list: chain.overview, isLive: true }],
  ["blocks", { list: chain.blocks, item: chain.block, isLive: true }],
  ["transactions", { list: chain.transactions, item: chain.transaction, isLive: true }],
  ["accounts", { list: database.accounts, item: chain.account }],
  ["validators", { list: chain.validators, isLive: true }],
  ["database", { list: database.tables, item: database.tables }],
  ["anchors", { list: database.anchors }],
  ["network", { list: network.peers, isLive: true }],
  ["health", { list: network.health, isLive: true }],
  ["verify", { list: verify }],
]);

const main = document.querySelector("main");
const FOCUSABLE = "a, button, [tabindex]";
/** Counts navigations, so that a slow response cannot replace a later page. */
let navigation = 0;

function route() {
  const [path, query] = location.hash.slice(2).split("?");
  const [section, id] = path.split("/");
  const { list, item, isLive } = ROUTES.get(section) ?? {};
  const render = async () => {
    const page = id ? item : list;
    if (!page) throw new Error("there is no such page");
    return page({ id: id && decodeURIComponent(id), query: new URLSearchParams(query) });
  };
  return { section, render, isLive: isLive && !id };
}

async function navigate(event) {
  const [current, { section, render }] = [++navigation, route()];
  for (const link of document.querySelectorAll("nav a"))
    link.ariaCurrent = link.hash === `#/${section}` ? "page" : null;
  const content = await render().catch((error) => [h("h1", {}, "Not available"), failure(error.message)]);
  if (current !== navigation) return;
  main.replaceChildren(h("div", {}, content));
  document.title = `${main.querySelector("h1").textContent} · Pyralog`;
  if (event) {
    main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
}

/** Replaces a live page, unless the user has selected text in it or moved the focus into it. */
async function refresh() {
  const [current, { render, isLive }] = [navigation, route()];
  const isInUse = () => !getSelection().isCollapsed || main.querySelector(`:is(${FOCUSABLE}):focus`);
  if (!isLive || isInUse()) return;
  const content = h("div", {}, await render());
  if (current !== navigation || isInUse() || content.isEqualNode(main.firstChild)) return;
  const offsets = [...main.querySelectorAll(".table")].map((table) => table.scrollLeft);
  main.replaceChildren(content);
  main.querySelectorAll(".table").forEach((table, index) => (table.scrollLeft = offsets[index] ?? 0));
}

async function poll() {
  const status = document.querySelector("#status");
  try {
    if (!document.hidden) {
      const { chain_id, height, syncing } = await rpc("status");
      const state = syncing ? span("warning", "catching up") : span("ok", "in sync");
      status.replaceChildren(span("muted", `${chain_id} · height ${height} · `, state));
      await refresh();
    }
  } catch (error) {
    status.replaceChildren(span("failed", `Out of date: ${error.message}`));
  }
  setTimeout(poll, POLL_INTERVAL_MS);
}

function search(event) {
  event.preventDefault();
  const text = new FormData(event.target).get("text").trim().toLowerCase();
  const page = /^\d{1,20}$/.test(text) ? "blocks" : text.startsWith("pyr1") ? "accounts" : "transactions";
  location.hash = `/${page}/${encodeURIComponent(text)}`;
  event.target.reset();
}

function switchTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  localStorage.theme = dataset.theme = isDark ? "light" : "dark";
}

if (localStorage.theme) document.documentElement.dataset.theme = localStorage.theme;
document.querySelector("#theme").addEventListener("click", switchTheme);
document.querySelector("#skip").addEventListener("click", () => main.focus());
document.querySelector("#search").addEventListener("submit", search);
addEventListener("hashchange", navigate);
navigate().then(poll);
