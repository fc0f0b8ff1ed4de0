// Polls the dashboard command for data, and shows whether the page is live.

/** @import { Reply } from "./api.js" */
import { byId, html, icon, update } from "./dom.js";
import { time } from "./format.js";
import { rankedPeers, renderHealth, renderVerdict } from "./health.js";
import { renderLinks } from "./links.js";
import { renderSites } from "./sites.js";
import { nodes, peerings, peers, recovery, rooms } from "./tables.js";

/**
 * @typedef {object} Timing
 * @property {number} intervalMillis The minimum pause between two requests.
 * @property {number} slowdown The pause as a multiple of the last request's duration. It bounds the load on a large service.
 * @property {number} timeoutMillis The time limit of a request. The command's own time limit is shorter.
 */

/** @type {Timing} */
const STATUS_TIMING = { intervalMillis: 2_000, slowdown: 1, timeoutMillis: 15_000 };
/** @type {Timing} */
const LIST_TIMING = { intervalMillis: 3_000, slowdown: 10, timeoutMillis: 70_000 };
const MAX_PAUSE_MILLIS = 30_000;
/** How long the page shows a recovery after its end. */
const RECOVERY_SHOWN_MILLIS = 7 * 24 * 3_600_000;

/** @type {Date | undefined} */
let lastUpdate;

/** Moves the access token out of the address bar, where it would show in screenshots, to storage that survives a reload. */
function storeToken() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!token) return;
  sessionStorage.setItem("token", token);
  history.replaceState(null, "", location.pathname);
}

/**
 * @param {string} path
 * @param {number} timeoutMillis
 * @returns {Promise<Reply[]>}
 */
async function request(path, timeoutMillis) {
  const headers = { authorization: `Bearer ${sessionStorage.getItem("token") ?? ""}` };
  const response = await fetch(path, { headers, signal: AbortSignal.timeout(timeoutMillis) }).catch((cause) => {
    throw new Error("The dashboard command does not respond. If it has ended, run it again and open the new address.", { cause });
  });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/**
 * Requests `path` for as long as the page is open.
 * @param {string} path
 * @param {Timing} timing
 * @param {(replies: Reply[]) => void} onReplies
 * @param {(reason: string) => void} onFailure
 */
async function poll(path, { intervalMillis, slowdown, timeoutMillis }, onReplies, onFailure) {
  for (;;) {
    let pause = intervalMillis;
    try {
      const start = performance.now();
      onReplies(await request(path, timeoutMillis));
      pause = Math.max(pause, Math.min((performance.now() - start) * slowdown, MAX_PAUSE_MILLIS));
    } catch (error) {
      onFailure(error instanceof Error ? error.message : String(error));
    }
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
}

/** @param {Reply[]} replies */
function showStatus(replies) {
  const status = replies.find((reply) => reply.status)?.status;
  if (!status) throw new Error("The service sent no status.");
  renderHealth(status);
  renderSites(status);
  renderLinks(status, Date.now());
  const ended = status.recovery?.ended;
  byId("recovery").hidden = !status.recovery || (ended !== undefined && Date.now() - Date.parse(ended) > RECOVERY_SHOWN_MILLIS);
  recovery.setRows(status.recovery?.sources.map((source) => ({ ...source, hasEnded: ended !== undefined })) ?? []);
  peers.setRows(rankedPeers(status));
  nodes.setRows(status.nodes.map((node) => ({ status, node })));
  lastUpdate = new Date();
  document.body.dataset.connection = "live";
  update(byId("connection"), [icon("ok"), new Text(`Live, updated ${time(lastUpdate)}`)]);
  update(byId("lost"), []);
}

/** @param {string} reason */
function showLoss(reason) {
  const age = lastUpdate ? `The page shows the state at ${time(lastUpdate)}, and keeps retrying.` : "The page keeps retrying.";
  document.body.dataset.connection = lastUpdate ? "lost" : "connecting";
  renderVerdict("idle", "Unknown", "No connection to the service");
  update(byId("connection"), [icon("error"), new Text("Disconnected")]);
  update(byId("lost"), [html("p", {}, html("strong", {}, "No connection to the service. "), age), html("p", {}, reason)]);
}

/**
 * @template {{ room: string, conversation?: boolean }} T
 * @param {string} path
 * @param {{ setRows(rows: T[], conversations: number): void, setRemarks(remarks: string[]): void }} table
 * @param {(reply: Reply) => T | undefined} select
 */
function pollList(path, table, select) {
  /** @param {Reply[]} replies */
  const show = (replies) => {
    const all = replies.flatMap((reply) => select(reply) ?? []);
    const rows = all.filter((row) => !row.conversation);
    table.setRows(rows, new Set(all.filter((row) => row.conversation).map((row) => row.room)).size);
    table.setRemarks(replies.flatMap((reply) => reply.note ?? []));
  };
  poll(path, LIST_TIMING, show, (reason) => table.setRemarks([`This list is not up to date: ${reason}`]));
}

storeToken();
addEventListener("hashchange", storeToken);
poll("api/status", STATUS_TIMING, showStatus, showLoss);
pollList("api/peers", peerings, (reply) => reply.peering);
pollList("api/rooms", rooms, (reply) => reply.room);
