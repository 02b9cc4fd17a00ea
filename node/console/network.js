/** Pages about the node: its peers and its health. */

import { rpc } from "./api.js";
import { h, note, shorten, span, svg, table, time } from "./dom.js";

/** Number of peers on the map. Too high: their labels overlap. */
const MAP_PEERS_MAX = 16;

export const checkStatus = (status) => span(status, status);

/** Draws this node in the middle of its peers. */
function map(self, peers) {
  const dot = ({ x, y, label, isValidator }) => [
    svg("circle", { cx: x, cy: y, r: 9, class: isValidator ? "validator" : "" }),
    svg("text", { x, y: y < 0 ? y - 15 : y + 25 }, label.length > 12 ? `${label.slice(0, 11)}…` : label),
  ];
  const placed = peers.slice(0, MAP_PEERS_MAX).map((peer, index, { length }) => {
    const angle = (2 * Math.PI * index) / length;
    return { ...peer, x: Math.round(150 * Math.sin(angle)), y: Math.round(-110 * Math.cos(angle)) };
  });
  return svg(
    "svg",
    {
      class: "map",
      viewBox: "-200 -150 400 300",
      role: "img",
      "aria-label": `This node and ${placed.length} of its peers`,
    },
    placed.map(({ x, y }) => svg("line", { x2: x, y2: y })),
    [{ ...self, x: 0, y: 0 }, ...placed].map(dot),
  );
}

export async function peers() {
  const [status, view, { validators }] = await Promise.all([rpc("status"), rpc("peers"), rpc("validators")]);
  const title = h("h1", {}, "Network");
  if (!view.address) return [title, note("This node has no peer-to-peer networking.")];
  const names = new Map(validators.map(({ public_key, name }) => [public_key, name]));
  const dots = view.connected.map(({ peer, validator }) => ({
    label: names.get(validator) ?? peer.slice(0, 8),
    isValidator: names.has(validator),
  }));
  const key = (peer) => span("id", shorten(peer));
  const row = (peer) => [
    key(peer.peer),
    names.get(peer.validator) ?? "–",
    peer.address,
    peer.outbound ? "outbound" : "inbound",
    peer.reputation,
    peer.agent,
  ];
  return [
    title,
    h("p", {}, "Address of this node: ", span("id", view.address)),
    map({ label: "this node", isValidator: validators.some(({ address }) => address === status.validator) }, dots),
    note("Filled circles are validators. The node knows only its own connections."),
    h("h2", {}, `Peers: ${view.connected.length}`),
    table("Peers", ["Key", "Validator", "Address", "Direction", "Score", "Software"], view.connected.map(row)),
    h("h2", {}, "Banned peers"),
    table(
      "Banned peers",
      ["Key", "Until", "Reason"],
      view.banned.map((ban) => [key(ban.peer), time(ban.until), span("text", ban.reason)]),
    ),
  ];
}

export async function health() {
  const { checks } = await rpc("health");
  const row = ({ name, status, detail }) => [name, checkStatus(status), span("text", detail)];
  return [
    h("h1", {}, "Health"),
    table("Health checks", ["Check", "Status", "Cause"], checks.map(row)),
    note("On the machine of the node, ", h("code", {}, "pyralog node doctor"), " checks more, and prints remedies."),
  ];
}
