// Describes each link in plain words, and plots its rate and today's bytes since the page was opened.

/** @import { LinkBearer, LinkUsage, Status } from "./api.js" */
import { byId, html, svg, update } from "./dom.js";
import { time } from "./format.js";
import { rankedPeers } from "./health.js";

/** @typedef {{ at: number, rate: number | undefined, bytes: number | undefined }} Sample */

/** The peers with problems come first. */
const MAX_LINKS = 10;
/** At this length, a history loses every second sample of its older half. */
const MAX_SAMPLES = 600;
const WIDTH = 300;
const HEIGHT = 44;
/** The rate is plotted on a logarithmic scale between these powers of ten. */
const RATE_EXPONENTS = { min: 1.5, max: 9 };

/** @type {Map<string, Sample[]>} */
let histories = new Map();

/**
 * @param {Status} status
 * @param {number} now
 */
export function renderLinks(status, now) {
  const peers = rankedPeers(status).map(({ peer }) => peer);
  const known = peers.filter(({ domain, link }) => link?.today || histories.has(domain));
  histories = new Map(known.map(({ domain, link }) => [domain, extend(histories.get(domain) ?? [], now, link?.bearer, link?.today)]));
  const start = Math.min(now, ...[...histories.values()].map((samples) => samples[0]?.at ?? now));
  byId("links-section").hidden = known.length === 0;
  const omitted = known.length > MAX_LINKS ? `, ${MAX_LINKS} of ${known.length}` : "";
  update(byId("links-period"), [new Text(`since ${time(new Date(start))}${omitted}`)]);
  const rows = known.slice(0, MAX_LINKS).map(({ domain, link }) => {
    const samples = histories.get(domain) ?? [];
    const maxBytes = Math.max(1, link?.today?.budgetBytes ?? 0, ...samples.map(({ bytes }) => bytes ?? 0));
    const x = (/** @type {Sample} */ { at }) => (at - start) / Math.max(1, now - start);
    return html(
      "li",
      {},
      html("strong", {}, domain),
      plot(link?.today ? bearerWords(link.bearer) : "Not connected", samples.map((sample) => [x(sample), rateHeight(sample.rate)])),
      plot(usageWords(link?.today), samples.map((sample) => [x(sample), sample.bytes === undefined ? undefined : sample.bytes / maxBytes])),
    );
  });
  update(byId("links"), rows);
}

/**
 * @param {Sample[]} samples
 * @param {number} at
 * @param {LinkBearer | undefined} bearer
 * @param {LinkUsage | undefined} today
 * @returns {Sample[]}
 */
function extend(samples, at, bearer, today) {
  const kept = samples.length < MAX_SAMPLES ? samples : samples.filter((_, index) => index % 2 === 0 || index > MAX_SAMPLES / 2);
  return [...kept, { at, rate: bearer?.bitsPerSecond, bytes: today?.bytes }];
}

/**
 * @param {number | undefined} rate
 * @returns {number | undefined}
 */
function rateHeight(rate) {
  const { min, max } = RATE_EXPONENTS;
  return rate ? Math.min(1, Math.max(0, (Math.log10(rate) - min) / (max - min))) : undefined;
}

/**
 * Draws a line that has a gap wherever a value is missing.
 * @param {string} caption
 * @param {[number, number | undefined][]} points Both coordinates range from 0 to 1.
 * @returns {HTMLElement}
 */
function plot(caption, points) {
  const steps = points.map(([x, y], index) => {
    if (y === undefined) return "";
    const command = points[index - 1]?.[1] === undefined ? "M" : "L";
    return `${command}${(x * WIDTH).toFixed(1)} ${(HEIGHT - 3 - y * (HEIGHT - 6)).toFixed(1)}h0`;
  });
  const attributes = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" };
  return html("figure", {}, html("figcaption", {}, caption), svg("svg", attributes, svg("path", { d: steps.join("") })));
}

/**
 * Has two significant digits and a decimal prefix, as in the commands.
 * @param {number} value
 * @param {string} unit
 * @returns {string}
 */
function rounded(value, unit) {
  const near = Number(value.toPrecision(2));
  const power = Math.min(3, Math.floor(Math.log10(Math.max(1, near)) / 3));
  return `${near / 1000 ** power} ${["", "k", "M", "G"][power]}${unit}`;
}

/**
 * @param {LinkBearer | undefined} bearer
 * @returns {string}
 */
function bearerWords(bearer) {
  if (!bearer) return "Rate not measured";
  if (bearer.slow && bearer.atLeast) return "Slow";
  return `${bearer.slow ? "Slow" : "Fast"}, ${bearer.atLeast ? "at least" : "about"} ${rounded(bearer.bitsPerSecond, "bit/s")}`;
}

/**
 * @param {LinkUsage | undefined} today
 * @returns {string}
 */
function usageWords(today) {
  if (!today) return "Traffic today";
  const budget = today.budgetBytes ? ` of ${rounded(today.budgetBytes, "B")}` : "";
  return `${rounded(today.bytes, "B")}${budget} today${today.spent ? ", so files wait until tomorrow" : ""}`;
}
