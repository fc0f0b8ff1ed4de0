// The tables of nodes, peer sites, peerings and rooms. Only one page of rows is in the document, so a table can hold very many.

/** @import { NodeStatus, PeerSummary, Peering, RecoverySource, Room, Status } from "./api.js" */
/** @import { Child, Level } from "./dom.js" */
/** @import { RankedPeer } from "./health.js" */
import { badge, byId, html, update } from "./dom.js";
import { PEERING_LEVELS, bytes, counted, duration, number, rank, time } from "./format.js";
import { isAbsent, nodeState } from "./health.js";

const PAGE_SIZE = 15;
const ORIGINS = {
  Declared: "Declared",
  UserCreated: "User-created",
  Undeclared: "Undeclared",
  Copy: "Copy",
  Unknown: "Unknown",
};

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => string | number} value The sort key. The filter searches the values that are strings.
 * @property {(row: T) => Child} [cell] The content, if it is not the value itself.
 * @property {boolean} [numeric] Aligns the column to the right, and sorts the largest value first.
 */

/**
 * A table with a filter, sortable columns and pages.
 * @template T
 */
class Table {
  #columns;
  #headers;
  #sortColumn;
  #reversed = false;
  #page = 0;
  #conversations = 0;
  /** @type {T[] | undefined} */
  #rows;
  #filter = html("input", { type: "search", placeholder: "Filter" });
  #count = html("span", { class: "count" });
  #remarks = html("div", { class: "remarks" });
  #body = html("tbody");
  #range = html("span");
  #previous = html("button", { type: "button" }, "Previous");
  #next = html("button", { type: "button" }, "Next");
  #pager = html("div", { class: "pager" }, this.#range, this.#previous, this.#next);

  /**
   * @param {string} id The section that the table fills.
   * @param {string} title
   * @param {number} sortColumn
   * @param {Column<T>[]} columns
   */
  constructor(id, title, sortColumn, columns) {
    this.#columns = columns;
    this.#sortColumn = sortColumn;
    this.#headers = columns.map((column, index) => {
      const button = html("button", { type: "button" }, column.title);
      button.addEventListener("click", () => {
        this.#reversed = this.#sortColumn === index && !this.#reversed;
        this.#sortColumn = index;
        this.#show(0);
      });
      return html("th", { scope: "col", class: column.numeric ? "numeric" : "" }, button);
    });
    this.#filter.ariaLabel = `Filter ${title.toLowerCase()}`;
    this.#filter.addEventListener("input", () => this.#show(0));
    this.#previous.addEventListener("click", () => this.#show(this.#page - 1));
    this.#next.addEventListener("click", () => this.#show(this.#page + 1));
    const table = html("table", { "aria-label": title }, html("thead", {}, html("tr", {}, ...this.#headers)), this.#body);
    const heading = html("div", { class: "heading" }, html("h2", {}, title), this.#count, this.#filter);
    byId(id).append(heading, this.#remarks, html("div", { class: "scroll" }, table), this.#pager);
    this.#show(0);
  }

  /**
   * @param {T[]} rows
   * @param {number} conversations The number of private conversations, which have no rows.
   */
  setRows(rows, conversations = 0) {
    this.#conversations = conversations;
    this.#rows = rows;
    this.#show(this.#page);
  }

  /** @param {string[]} remarks The reasons why the rows are incomplete or outdated. */
  setRemarks(remarks) {
    update(
      this.#remarks,
      remarks.map((remark) => badge("warning", remark)),
    );
  }

  /** @param {number} page */
  #show(page) {
    const rows = this.#matchingRows();
    const lastPage = Math.max(0, Math.ceil(rows.length / PAGE_SIZE) - 1);
    this.#page = Math.min(page, lastPage);
    const start = this.#page * PAGE_SIZE;
    const visible = rows.slice(start, start + PAGE_SIZE);
    update(this.#body, visible.length > 0 ? visible.map((row) => this.#row(row)) : [this.#placeholder()]);

    const descending = Boolean(this.#columns[this.#sortColumn]?.numeric) !== this.#reversed;
    this.#headers.forEach((header, index) => {
      header.ariaSort = index === this.#sortColumn ? (descending ? "descending" : "ascending") : null;
    });
    const omitted = this.#conversations > 0 ? `, and ${counted(this.#conversations, "private conversation")}` : "";
    this.#count.textContent = this.#rows ? `${number(this.#rows.length)}${omitted}` : "";
    this.#filter.hidden = (this.#rows?.length ?? 0) <= PAGE_SIZE && this.#filter.value === "";
    this.#range.textContent = `${number(start + 1)}–${number(start + visible.length)} of ${number(rows.length)}`;
    this.#previous.disabled = this.#page === 0;
    this.#next.disabled = this.#page === lastPage;
    this.#pager.hidden = lastPage === 0;
  }

  /** @returns {T[]} */
  #matchingRows() {
    const needle = this.#filter.value.trim().toLowerCase();
    /** @param {string | number} value */
    const matches = (value) => typeof value === "string" && value.toLowerCase().includes(needle);
    const rows = (this.#rows ?? []).filter((row) => this.#columns.some((column) => matches(column.value(row))));
    const column = this.#columns[this.#sortColumn];
    if (!column) return rows;
    const sign = Boolean(column.numeric) === this.#reversed ? 1 : -1;
    return rows.sort((a, b) => {
      const [first, second] = [column.value(a), column.value(b)];
      return sign * (Number(first > second) - Number(first < second));
    });
  }

  /**
   * @param {T} row
   * @returns {HTMLElement}
   */
  #row(row) {
    const cells = this.#columns.map(({ title, value, cell, numeric }) => {
      const content = cell?.(row) ?? (numeric ? number(Number(value(row))) : String(value(row)));
      if (numeric) return html("td", { class: "numeric", "data-title": title }, content);
      // bdi confines right-to-left text and bidirectional controls to their own cell.
      return html("td", { "data-title": title }, typeof content === "string" ? html("bdi", { title: content }, content) : content);
    });
    return html("tr", {}, ...cells);
  }

  /** @returns {HTMLElement} */
  #placeholder() {
    const text = !this.#rows ? "Loading…" : this.#rows.length === 0 ? "None" : "No row matches the filter";
    return html("tr", {}, html("td", { class: "empty", colspan: this.#columns.length }, text));
  }
}

/**
 * @param {NodeStatus} node
 * @returns {string} The earliest expiry among the node's certificates, or the empty string.
 */
function firstExpiry(node) {
  return node.certificates.flatMap(({ expires }) => expires ?? []).sort()[0] ?? "";
}

/**
 * @param {string | null} timestamp
 * @returns {string}
 */
function optionalTime(timestamp) {
  return timestamp ? time(new Date(timestamp)) : "–";
}

/**
 * @param {string} title
 * @param {"shards" | "rooms" | "sessions"} field
 * @returns {Column<{ status: Status, node: NodeStatus }>}
 */
function nodeCount(title, field) {
  return { title, value: ({ node }) => node[field], cell: ({ node }) => (node.responded ? number(node[field]) : "–"), numeric: true };
}

/** @type {Table<{ status: Status, node: NodeStatus }>} */
export const nodes = new Table("nodes", "Nodes", 0, [
  { title: "Node", value: ({ node }) => node.name },
  {
    title: "State",
    value: ({ status, node }) => nodeState(status, node)[1],
    cell: ({ status, node }) => badge(...nodeState(status, node)),
  },
  { title: "Version", value: ({ node }) => node.version || "–" },
  { title: "Started", value: ({ node }) => node.started ?? "", cell: ({ node }) => optionalTime(node.started) },
  { title: "Certificate expires", value: ({ node }) => firstExpiry(node), cell: ({ node }) => optionalTime(firstExpiry(node)) },
  nodeCount("Shards", "shards"),
  nodeCount("Rooms in memory", "rooms"),
  nodeCount("Sessions", "sessions"),
]);

/**
 * @param {PeerSummary} peer
 * @returns {string}
 */
function stateDetail(peer) {
  const { state, expires } = peer.site;
  if (expires) return `${state === "Expired" ? "since" : "expires"} ${optionalTime(expires)}`;
  return isAbsent(peer) ? "" : peer.reason;
}

/**
 * @param {PeerSummary} peer
 * @returns {Child}
 */
function reportedProblems({ site: { report } }) {
  if (!report) return "–";
  if (report.problems.length === 0) return "None";
  const badges = report.problems.map(({ reason, severity }) => badge(severity === "Error" ? "error" : "warning", reason));
  return html("div", { class: "reported" }, ...badges);
}

/** @type {Table<RankedPeer>} */
export const peers = new Table("peers", "Other sites", 1, [
  { title: "Site", value: ({ name }) => name },
  {
    title: "State",
    value: ({ level, state }) => `${rank(level)} ${state}`,
    cell: ({ peer, level, state }) => html("div", {}, badge(level, state), html("small", {}, stateDetail(peer))),
  },
  {
    title: "Reported problems",
    value: ({ peer }) => peer.site.report?.problems.map(({ reason }) => reason).join() ?? "",
    cell: ({ peer }) => reportedProblems(peer),
  },
  { title: "Version", value: ({ peer }) => peer.site.report?.version ?? "–" },
  {
    title: "Last contact",
    value: ({ peer }) => peer.site.lastContact ?? "",
    cell: ({ peer }) => (peer.site.state === "Connected" ? "Now" : optionalTime(peer.site.lastContact ?? null)),
  },
  { title: "Rooms in sync", value: ({ peer }) => peer.joined, cell: ({ peer }) => `${peer.joined} of ${peer.peerings}`, numeric: true },
  { title: "Backlog", value: ({ peer }) => peer.backlog, numeric: true },
  { title: "Lag", value: ({ peer }) => peer.lagMillis, cell: ({ peer }) => duration(peer.lagMillis), numeric: true },
]);

/** @typedef {RecoverySource & { hasEnded: boolean }} SourceRow */

/**
 * @param {SourceRow} source
 * @returns {string}
 */
function losses({ failedRooms, untrusted, lostFiles }) {
  const parts = [
    failedRooms > 0 && `${counted(failedRooms, "room")} failed`,
    untrusted > 0 && `${counted(untrusted, "item")} left out`,
    lostFiles > 0 && `${counted(lostFiles, "file")} missing`,
  ];
  return parts.filter(Boolean).join(", ");
}

/**
 * @param {SourceRow} source
 * @returns {[Level, string]}
 */
function sourceState(source) {
  if (source.state === "Done") return losses(source) ? ["warning", "Incomplete"] : ["ok", "Complete"];
  if (source.state === "Unable") return ["warning", "Unsupported"];
  return source.hasEnded ? ["warning", "Not finished"] : ["idle", source.state];
}

/** @type {Table<SourceRow>} */
export const recovery = new Table("recovery", "Recovery from peers", 1, [
  { title: "Site", value: (source) => source.domain },
  {
    title: "State",
    value: (source) => `${rank(sourceState(source)[0])} ${sourceState(source)[1]}`,
    cell: (source) => html("div", {}, badge(...sourceState(source)), html("small", {}, losses(source))),
  },
  { title: "Trusted for", value: (source) => (source.trusted ? "All sites" : "Its own users") },
  {
    title: "Rooms",
    value: (source) => source.rooms,
    cell: ({ rooms, roomsDone }) => (rooms > 0 ? `${number(roomsDone)} of ${number(rooms)}` : "–"),
    numeric: true,
  },
  { title: "Messages", value: (source) => source.messages, numeric: true },
  { title: "Files", value: (source) => source.files, numeric: true },
]);

/** @type {Table<Peering>} */
export const peerings = new Table("peerings", "Shared rooms", 2, [
  { title: "Room", value: (peering) => peering.room },
  { title: "Peer", value: (peering) => peering.peer },
  {
    title: "State",
    value: ({ state }) => `${rank(PEERING_LEVELS[state])} ${state}`,
    cell: ({ state, reason }) => html("div", {}, badge(PEERING_LEVELS[state], state), html("small", {}, reason)),
  },
  { title: "Direction", value: (peering) => peering.direction },
  { title: "Backlog", value: (peering) => peering.backlog, numeric: true },
  { title: "Lag", value: ({ lagMillis }) => lagMillis, cell: ({ lagMillis }) => duration(lagMillis), numeric: true },
  { title: "Sent", value: ({ bytesSent }) => bytesSent, cell: ({ bytesSent }) => bytes(bytesSent), numeric: true },
  { title: "Received", value: (peering) => peering.bytesReceived, cell: (peering) => bytes(peering.bytesReceived), numeric: true },
]);

/** @type {Table<Room>} */
export const rooms = new Table("rooms", "Rooms", 4, [
  { title: "Room", value: (room) => room.room },
  { title: "Title", value: (room) => room.title },
  { title: "Origin", value: (room) => (room.detached ? "Detached copy" : ORIGINS[room.origin]) },
  { title: "Node", value: (room) => room.node ?? "–" },
  { title: "People here", value: (room) => room.localOccupants, numeric: true },
  { title: "People on other sites", value: (room) => room.remoteOccupants, numeric: true },
]);
