// The options on the command line of a story, and the sizes of its screens.

/**
 * @typedef {object} Options
 * @property {string} story A file of this directory and a phrase of a story's title, as in `rooms::reserves_a_name`.
 * @property {string} binary The path of `muc-node`.
 * @property {number[]} ports Free ports.
 * @property {string} screenshots The directory for screenshots and the nodes' logs.
 * @property {string} [client] The built web client, unless it is in the node's default place.
 * @property {string} [ntfy] The URL of an ntfy server.
 * @property {boolean} [thorough] Uses the full sizes, and checks and saves each screen in both themes at both widths.
 */

/** @type {Options} */
export const options = JSON.parse(process.argv[2] ?? "");
export const DESKTOP = { width: 1280, height: 800 };
export const PHONE = { width: 390, height: 800 };
