// Draws this site with its nodes in the middle, the users' XMPP servers on the left and the peer sites on the right.

/** @import { PeerSummary, Status } from "./api.js" */
/** @import { Level } from "./dom.js" */
/** @import { RankedPeer } from "./health.js" */
import { badge, byId, html, icon, svg, update } from "./dom.js";
import { bytes, counted, duration, number, rank, time } from "./format.js";
import { MAX_DRAWN_PEERS, isAbsent, levelOf, nodeState, rankedPeers, siteName } from "./health.js";

/** @typedef {{ x: number, width: number }} Column */
/** @typedef {{ x: number, y: number }} Point */

const WIDTH = 1120;
const MARGIN = 16;
const SERVERS = { x: MARGIN, width: 170 };
const SITE = { x: 336, width: 250 };
const PEERS = { x: 854, width: 250 };
const CARD_HEIGHT = 76;
const PEER_PITCH = 92;
const SITE_HEADER_HEIGHT = 60;
const SITE_ROW_HEIGHT = 26;
/** The table lists the nodes that the picture omits. The worst ones are always drawn. */
const MAX_NODES = 6;

/** @param {Status} status */
export function renderSites(status) {
  const peers = rankedPeers(status);
  const isFleet = peers.length > MAX_DRAWN_PEERS;
  // The picture already has all of a single node's facts that matter, and a room needs a row only if it has a problem.
  byId("peers").hidden = peers.length === 0;
  byId("nodes").hidden = status.nodes.length === 1;
  byId("peerings").hidden = status.nodes.length === 1 && peers.every(({ peer }) => peer.joined === peer.peerings || isAbsent(peer));
  update(byId("sites"), [isFleet ? tally(peers) : picture(status, peers)]);
}

/**
 * Counts the peers by state, and shows one icon for each.
 * @param {RankedPeer[]} peers
 * @returns {HTMLElement}
 */
function tally(peers) {
  const counts = peers.flatMap((first) => {
    const similar = peers.filter(({ level, state }) => level === first.level && state === first.state);
    const remark = first.level !== "ok" && first.state === "Connected" ? ", with problems" : "";
    return first === similar[0] ? badge(first.level, `${number(similar.length)} ${first.state}${remark}`) : [];
  });
  const icons = peers.map(({ name, level, state }) => html("span", { title: `${name}: ${state}` }, icon(level)));
  return html("div", { class: "tally" }, html("p", {}, ...counts), html("div", { "aria-hidden": "true" }, ...icons));
}

/**
 * @param {Status} status
 * @param {RankedPeer[]} peers
 * @returns {SVGElement}
 */
function picture(status, peers) {
  const rows = siteRows(status);
  const siteHeight = SITE_HEADER_HEIGHT + rows.length * SITE_ROW_HEIGHT + 12;
  const height = Math.max(siteHeight, peers.length * PEER_PITCH) + 2 * MARGIN;
  const middle = height / 2;

  const serverParts = servers(status, middle);
  const left = serverParts.length > 0 ? 0 : SITE.x - MARGIN;
  const parts = [...serverParts, site(status, rows, middle - siteHeight / 2, siteHeight)];
  peers.forEach((peer, index) => {
    parts.push(peerSite(peer, middle, middle + (index - (peers.length - 1) / 2) * PEER_PITCH));
  });
  if (peers.length === 0) parts.push(text("note", PEERS.x, middle + 4, "No peer sites are configured"));
  const description = peers.map(({ peer, name, state }) => `${name} is ${state}, backlog ${peer.backlog}`).join("; ");
  const attributes = { viewBox: `${left} 0 ${WIDTH - left} ${height}`, class: left > 0 ? "narrow" : "", role: "img", "aria-label": description || "No peer sites" };
  return svg("svg", attributes, ...parts);
}

/**
 * @param {Status} status
 * @returns {{ level: Level, name: string, state: string }[]}
 */
function siteRows(status) {
  const nodes = status.nodes.map((node) => {
    const [level, state] = nodeState(status, node);
    return { level, name: node.name, state };
  });
  const rows = nodes.sort((a, b) => rank(a.level) - rank(b.level)).slice(0, MAX_NODES);
  const available = status.nodes.every((node) => !node.responded || node.store.available);
  const level = levelOf(status, "store", available ? "ok" : "warning");
  return [...rows, { level, name: "Store", state: available ? "Available" : "Unavailable" }];
}

/**
 * @param {Status} status
 * @param {ReturnType<typeof siteRows>} rows
 * @param {number} top
 * @param {number} height
 * @returns {SVGElement}
 */
function site(status, rows, top, height) {
  const { x, width } = SITE;
  const lines = rows.flatMap(({ level, name, state }, index) => {
    const y = top + SITE_HEADER_HEIGHT + index * SITE_ROW_HEIGHT + 22;
    return [icon(level, { x: x + 14, y: y - 13 }), text("", x + 38, y, name, 16), text("note end", x + width - 14, y, state)];
  });
  return svg(
    "g",
    { class: "local" },
    card(SITE, top, height, siteName(status, status.domain) || "No service", [`This site, ${counted(status.nodes.length, "node")}`]),
    svg("path", { class: "rule", d: `M${x} ${top + SITE_HEADER_HEIGHT}h${width}` }),
    ...lines,
  );
}

/**
 * Draws the XMPP server in component mode, or the remote servers in S2S mode. A site may have neither.
 * @param {Status} status
 * @param {number} middle
 * @returns {SVGElement[]}
 */
function servers(status, middle) {
  const connections = status.nodes.flatMap((node) => node.connections);
  const component = connections.filter(({ kind }) => kind === "component");
  const streams = connections.filter(({ kind, remote }) => kind === "s2s" && !status.peers.some(({ domain }) => domain === remote));
  const down = new Set(streams.filter(({ up }) => !up).map(({ remote }) => remote)).size;
  const isListening = !status.problems.some(({ reason }) => reason === "LinkDown");
  if (component.length === 0 && streams.length === 0 && isListening) return [];

  /** @type {[Level, string]} */
  let state = ["ok", "Up"];
  if (component.length > 0) state = component.some(({ up }) => up) ? ["ok", "Up"] : ["error", "Down"];
  else if (!isListening) state = ["error", "Down"];
  else if (down > 0) state = ["warning", `${number(down)} down`];

  const [first] = component;
  const [title, lines] = first
    ? ["XMPP server", ["Component connection", first.remote]]
    : ["XMPP servers", ["Server-to-server", counted(new Set(streams.map(({ remote }) => remote)).size, "domain")]];
  const [from, to] = [
    { x: SERVERS.x + SERVERS.width, y: middle },
    { x: SITE.x, y: middle },
  ];
  return [link(from, to, (from.x + to.x) / 2, ...state), card(SERVERS, middle - CARD_HEIGHT / 2, CARD_HEIGHT, title, lines)];
}

/**
 * @param {RankedPeer} ranked
 * @param {number} middle The vertical position of this site.
 * @param {number} y The vertical position of the peer.
 * @returns {SVGElement}
 */
function peerSite({ peer, name, level, state }, middle, y) {
  const labelX = PEERS.x - (y === middle ? (PEERS.x - SITE.x - SITE.width) / 2 : 96);
  const backlog = peer.backlog > 0 ? `Backlog ${number(peer.backlog)}, lag ${duration(peer.lagMillis)}` : "No backlog";
  return svg(
    "g",
    { class: "peer" },
    svg("title", {}, [peer.domain, peer.reason].filter(Boolean).join(": ")),
    link({ x: SITE.x + SITE.width, y: middle }, { x: PEERS.x, y }, labelX, level, state),
    text("note centre", labelX, y + 32, peer.site.expires ? "" : backlog),
    card(PEERS, y - CARD_HEIGHT / 2, CARD_HEIGHT, name, peerLines(peer)),
  );
}

/**
 * @param {PeerSummary} peer
 * @returns {string[]}
 */
function peerLines(peer) {
  const { state, expires, lastContact, report } = peer.site;
  if (expires) return ["Has not joined", `${state === "Expired" ? "Expired" : "Expires"} ${time(new Date(expires))}`];
  const joined = `${number(peer.joined)} of ${counted(peer.peerings, "room")} in sync`;
  if (isAbsent(peer) && lastContact) return [joined, `Last seen ${time(new Date(lastContact))}`];
  if (report?.problems.length) return [joined, `Reports ${counted(report.problems.length, "problem")}`];
  return [joined, `${bytes(peer.bytesSent)} sent, ${bytes(peer.bytesReceived)} received`];
}

/**
 * Draws a line with a label. The line bends near its start, so that the labels of several lines do not overlap.
 * @param {Point} from
 * @param {Point} to
 * @param {number} labelX
 * @param {Level} level
 * @param {string} label
 * @returns {SVGElement}
 */
function link(from, to, labelX, level, label) {
  const width = 44 + label.length * 8;
  const left = labelX - width / 2;
  return svg(
    "g",
    { class: `link ${level}` },
    svg("path", { class: "line", d: `M${from.x} ${from.y}C${from.x + 50} ${from.y} ${from.x + 30} ${to.y} ${from.x + 90} ${to.y}H${to.x}` }),
    svg("rect", { x: left, y: to.y - 14, width, height: 28, rx: 14 }),
    icon(level, { x: left + 9, y: to.y - 8 }),
    text("centre", labelX + 10, to.y + 4.5, label),
  );
}

/**
 * @param {Column} column
 * @param {number} top
 * @param {number} height
 * @param {string} title
 * @param {string[]} lines
 * @returns {SVGElement}
 */
function card({ x, width }, top, height, title, lines) {
  return svg(
    "g",
    { class: "card" },
    svg("rect", { x, y: top, width, height, rx: 8 }),
    text("name", x + 14, top + 25, title, Math.floor((width - 28) / 8.5)),
    ...lines.map((line, index) => text("note", x + 14, top + 45 + index * 18, line, Math.floor((width - 28) / 6.4))),
  );
}

/**
 * SVG text does not wrap, so a long value loses its middle. Its tooltip has the whole value.
 * @param {string} style
 * @param {number} x
 * @param {number} y
 * @param {string} value
 * @param {number} maxLength
 * @returns {SVGElement}
 */
function text(style, x, y, value, maxLength = Infinity) {
  const characters = [...value];
  if (characters.length <= maxLength) return svg("text", { class: style, x, y }, value);
  const half = Math.floor((maxLength - 1) / 2);
  const shortened = [...characters.slice(0, half), "…", ...characters.slice(-half)].join("");
  return svg("text", { class: style, x, y }, svg("title", {}, value), shortened);
}
