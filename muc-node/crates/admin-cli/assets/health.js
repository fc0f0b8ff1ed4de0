// Renders the summary at the top of the page, and the problems with their remedies.

/** @import { NodeStatus, PeerSummary, Problem, Status } from "./api.js" */
/** @import { Level } from "./dom.js" */
import { badge, byId, html, icon, update } from "./dom.js";
import { PEERING_LEVELS, bytes, counted, number, rank, time } from "./format.js";

/** @typedef {{ peer: PeerSummary, name: string, level: Level, state: string }} RankedPeer */

/** With more peer sites than this, a tally replaces their picture, and similar problems are combined. */
export const MAX_DRAWN_PEERS = 10;
const MAX_SIMILAR_PROBLEMS = 3;

/** @type {Partial<Record<string, Level>>} */
const ABSENCE_LEVELS = { Invited: "idle", Suspended: "idle", Revoked: "idle", Expired: "warning", Offline: "warning", Refused: "error" };

/**
 * @param {PeerSummary} peer
 * @returns {boolean}
 */
export function isAbsent(peer) {
  return peer.site.state in ABSENCE_LEVELS;
}

/**
 * @param {Status} status
 * @param {string} domain
 * @returns {string}
 */
export function siteName({ siteNames = {} }, domain) {
  return new Map(Object.entries(siteNames)).get(domain) ?? domain;
}

/**
 * The state of the site if it is absent, and otherwise that of its worst peering.
 * @param {PeerSummary} peer
 * @returns {[Level, string]}
 */
function peerState({ site, state, bytesReceived, link }) {
  const absence = ABSENCE_LEVELS[site.state];
  const isReconnecting = site.state === "Offline" && state === "Joined";
  if (absence && !isReconnecting) return [absence, site.state === "Offline" ? "Unreachable" : site.state];
  if (state === "Joined" || (state === "Idle" && site.state === "Connected")) return ["ok", "Connected"];
  if (state === "Idle" && bytesReceived === 0 && !link?.authentication) return ["warning", "Untested"];
  return [PEERING_LEVELS[state], state];
}

/**
 * The peers, the worst first. Within one level, outages come last, because they are routine in a fleet.
 * @param {Status} status
 * @returns {RankedPeer[]}
 */
export function rankedPeers(status) {
  const peers = status.peers.map((peer) => {
    const [level, state] = peerState(peer);
    const hasProblems = level !== "error" && Boolean(peer.site.report?.problems.length);
    return { peer, name: siteName(status, peer.domain), level: levelOf(status, peer.domain, hasProblems ? "warning" : level), state };
  });
  // The lag of a healthy peer changes all the time, and must not move its row.
  peers.sort((a, b) => (b.level === "ok" ? 0 : b.peer.lagMillis) - (a.level === "ok" ? 0 : a.peer.lagMillis));
  /** @param {RankedPeer} ranked */
  const outage = ({ peer }) => Number(peer.state === "Unreachable");
  return peers.sort((a, b) => rank(a.level) - rank(b.level) || outage(a) - outage(b));
}

/**
 * The level of the worst problem of `subject`, or `otherwise` if it has no problem.
 * @param {Status} status
 * @param {string} subject
 * @param {Level} otherwise
 * @returns {Level}
 */
export function levelOf(status, subject, otherwise) {
  const problems = status.problems.filter((problem) => problem.subject === subject);
  if (problems.length === 0) return otherwise;
  return problems.some((problem) => problem.severity === "Error") ? "error" : "warning";
}

/**
 * @param {Status} status
 * @param {NodeStatus} node
 * @returns {[Level, string]}
 */
export function nodeState(status, node) {
  if (!node.responded) return [levelOf(status, node.name, "warning"), "No response"];
  return node.ready ? [levelOf(status, node.name, "ok"), "Ready"] : [levelOf(status, node.name, "warning"), "Not ready"];
}

/**
 * @param {Level} level
 * @param {string} title
 * @param {string} detail
 */
export function renderVerdict(level, title, detail) {
  const verdict = byId("verdict");
  verdict.className = level;
  update(verdict, [icon(level), html("div", {}, html("strong", {}, title), html("span", {}, detail))]);
  document.title = [title, byId("domain").textContent, "Warren"].filter(Boolean).join(" · ");
}

/** @param {Status} status */
export function renderHealth(status) {
  const { domain, nodes, peers, problems } = status;
  update(byId("domain"), [new Text(siteName(status, domain))]);

  const errors = problems.filter((problem) => problem.severity === "Error").length;
  const warnings = counted(problems.length - errors, "warning");
  const troubled = peers.filter(({ site }) => site.report?.problems.length).length;
  const outages = problems.filter(({ severity, reason }) => severity === "Error" && reason === "PeerUnreachable").length;
  if (errors > 0 && errors === outages) renderVerdict("warning", "Working", `Cannot reach ${counted(outages, "site")}; messages wait`);
  else if (errors > 0) renderVerdict("error", "Users are affected", `${counted(errors, "error")}, ${warnings}`);
  else if (problems.length > 0) renderVerdict("warning", "Needs attention", `${warnings}; users are not affected`);
  else if (troubled > 0) renderVerdict("warning", "Needs attention", `Problems on ${counted(troubled, "other site")}; none here`);
  else renderVerdict("ok", "Healthy", "No problems");

  update(byId("figures"), [
    ...(nodes.length > 1 ? [figure("Nodes ready", `${nodes.filter((node) => node.ready).length} of ${nodes.length}`)] : []),
    figure("Sessions", total(nodes.map((node) => node.sessions))),
    figure("Rooms in sync", `${total(peers.map((peer) => peer.joined))} of ${total(peers.map((peer) => peer.peerings))}`),
    figure("Backlog", total(peers.map((peer) => peer.backlog))),
    ...fileFigures(status),
  ]);

  byId("problems-section").hidden = problems.length === 0;
  const named = problems.map((problem) => {
    // The table of sites has the time of the last contact, in local time.
    return { ...problem, subject: siteName(status, problem.subject), message: problem.message.replace(/^last connected at \S+; /, "") };
  });
  const items = named.flatMap((problem) => {
    const similar = named.filter((it) => it.reason === problem.reason && it.severity === problem.severity && it.remedy === problem.remedy);
    if (peers.length <= MAX_DRAWN_PEERS || similar.length <= MAX_SIMILAR_PROBLEMS) return problemItem(problem, nodes.length > 1);
    if (problem !== similar[0]) return [];
    const examples = similar.slice(0, MAX_SIMILAR_PROBLEMS).map(({ subject }) => subject);
    const subject = `${examples.join(", ")} and ${number(similar.length - examples.length)} more`;
    return problemItem({ ...problem, subject, message: `For example: ${problem.message}`, since: null }, false);
  });
  update(byId("problems"), items);
}

/**
 * @param {Status} status
 * @returns {HTMLElement[]}
 */
function fileFigures({ files }) {
  if (!files) return [];
  return [
    figure(`Files, of ${bytes(files.quotaBytes)}`, bytes(files.usedBytes)),
    ...(files.peers.some((peer) => peer.waiting > 0) ? [figure("Files waiting", total(files.peers.map((peer) => peer.waiting)))] : []),
  ];
}

/**
 * @param {number[]} values
 * @returns {string}
 */
function total(values) {
  return number(values.reduce((sum, value) => sum + value, 0));
}

/**
 * @param {string} label
 * @param {string} value
 * @returns {HTMLElement}
 */
function figure(label, value) {
  return html("div", {}, html("dt", {}, label), html("dd", {}, value));
}

/**
 * @param {Problem} problem
 * @param {boolean} isCluster
 * @returns {HTMLElement}
 */
function problemItem(problem, isCluster) {
  const remedy = problem.remedy.split("`").map((part, index) => (index % 2 === 1 ? html("code", {}, part) : part));
  const context = [];
  if (problem.since) context.push(`since ${time(new Date(problem.since))}`);
  if (isCluster && problem.nodes.length > 0) context.push(`on ${problem.nodes.join(", ")}`);
  return html(
    "li",
    {},
    badge(problem.severity === "Error" ? "error" : "warning", problem.severity),
    html(
      "div",
      {},
      html("h3", {}, problem.reason, html("bdi", {}, problem.subject), html("small", {}, context.join(" "))),
      html("p", {}, problem.message),
      html("p", { class: "remedy" }, html("strong", {}, "Remedy "), ...remedy),
    ),
  );
}
