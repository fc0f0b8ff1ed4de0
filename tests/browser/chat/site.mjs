// One site: a node with its manifests, behind relays for browsers and for the other site.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Relay } from "./relay.mjs";

export const PASSWORD = "correct horse";
export const WEBHOOK_TOKEN = "token-of-the-browser-tests";
/** A room marks a message as late after 10 s. */
export const LATE_AFTER_MS = 10_500;
export const MAX_FILE_BYTES = 1024 * 1024;
export const AUTO_FETCH_BYTES = 512 * 1024;
const TIMEOUT_MS = 60_000;

/**
 * @param {string} description
 * @param {() => unknown} condition
 */
export async function until(description, condition) {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`timed out waiting until ${description}`);
    await sleep(20);
  }
}

/** @type {(kind: string, name: string, spec: object) => object} */
const manifest = (kind, name, spec) => ({ apiVersion: "warren.chat/v1alpha1", kind, metadata: { name }, spec });

/** @param {Record<string, object>} rooms */
const roomManifests = (rooms) =>
  Object.entries(rooms).map(([name, spec]) => manifest("FederatedRoom", name, { serviceRef: { name: "chat" }, ...spec }));

/** @type {(stem: string, name: string, ...flags: string[]) => Promise<unknown>} Writes STEM.crt and STEM.key. */
function issueCertificate(stem, name, ...flags) {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", `${stem}.key`];
  return promisify(execFile)("openssl", ["req", "-x509", ...key, "-subj", `/CN=${name}`, ...flags, "-out", `${stem}.crt`]);
}

export class Site {
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #node;
  /** @type {string[]} */
  #certificateFlags = [];

  /**
   * @param {string} name
   * @param {number[]} ports Five free ports.
   * @param {string} parent The directory for the site's own directory.
   * @param {{story: string, binary: string, client?: string, screenshots: string}} options
   */
  constructor(name, [web = 0, http = 0, link = 0, s2s = 0, c2s = 0], parent, options) {
    this.name = name;
    this.domain = `${name}.localhost`;
    this.ports = { http, link, s2s, c2s };
    this.url = `http://localhost:${web}`;
    this.web = new Relay(web, http);
    this.link = new Relay(link, s2s);
    this.options = options;
    this.directory = path.join(parent, name);
    this.store = `--store=sqlite:${this.directory}/rooms.db`;
    this.log = fs.openSync(path.join(options.screenshots, `${options.story.replace("::", "-")}-${name}.log`), "w");
    fs.mkdirSync(this.directory);
  }

  /** @param {string} name */
  room(name) {
    return `${name}@rooms.${this.domain}`;
  }

  /**
   * @param {Site} peer
   * @param {object} clients Further fields of `spec.clients`.
   * @param {Record<string, object>} rooms The spec of each room.
   */
  configure(peer, clients, rooms) {
    const { domain } = this;
    const documents = [
      manifest("MucService", "chat", {
        domain: `rooms.${domain}`,
        homeDomains: [domain],
        archive: { maxMessages: 0 },
        files: { enabled: true, maxFileBytes: MAX_FILE_BYTES },
        limits: {
          messagesPerSecond: 10_000,
          stanzasPerSecond: 10_000,
          bytesPerSecond: 4_000_000,
          roomsPerUser: 200,
          maxSessionsPerUser: 100,
        },
        clients: {
          domain,
          publicUrl: this.url,
          requireTls: false,
          guests: "Open",
          limits: { inputBytesPerSecond: 4_000_000, maxSessionsPerAccount: 100 },
          ...clients,
        },
        transport: { s2s: { requireTls: false, mechanisms: ["Dialback"], deniedNetworks: ["0.0.0.0/0", "::/0"] } },
      }),
      manifest("FederationPeer", "other", {
        domain: `rooms.${peer.domain}`,
        flavour: "Warren",
        sharesArchive: true,
        sharesUserRooms: true,
        presence: "Summary",
        files: { autoFetchBytes: AUTO_FETCH_BYTES },
        vouch: { domains: [peer.domain] },
        rooms: { localparts: ["bridge", "operations"] },
        endpoints: [{ host: "127.0.0.1", port: peer.ports.link }],
        timers: { ackTimeout: "2s", retry: "200ms" },
      }),
      { apiVersion: "v1", kind: "Secret", metadata: { name: "webhook" }, stringData: { token: WEBHOOK_TOKEN } },
      ...roomManifests(rooms),
    ];
    this.#write(documents);
  }

  /** Lets the link between sites use TLS from the next start. Returns the certificate of the sites' CA. */
  async addCertificate() {
    const { domain, directory } = this;
    const ca = path.join(directory, "../ca");
    if (!fs.existsSync(`${ca}.crt`)) await issueCertificate(ca, "Sites");
    const extensions = ["-addext", `subjectAltName=DNS:rooms.${domain}`, "-addext", "basicConstraints=CA:FALSE"];
    await issueCertificate(`${directory}/s2s`, domain, "-CA", `${ca}.crt`, "-CAkey", `${ca}.key`, ...extensions);
    this.#certificateFlags = [`--s2s-cert=${directory}/s2s.crt`, `--s2s-key=${directory}/s2s.key`];
    return fs.readFileSync(`${ca}.crt`, "utf8");
  }

  /**
   * Replaces the manifests with those of one of several equal sites, for the next start.
   * @param {Site[]} sites
   * @param {Record<string, object>} rooms The spec of each room.
   */
  async configureEqual(sites, rooms) {
    const { domain } = this;
    const ca = await this.addCertificate();
    const entries = sites.map((site) => ({
      name: site.name,
      domain: `rooms.${site.domain}`,
      address: `127.0.0.1:${site.ports.link}`,
      url: site.url,
    }));
    const stringData = { token: WEBHOOK_TOKEN, ca };
    this.#write([
      manifest("MucService", "chat", {
        domain: `rooms.${domain}`,
        homeDomains: [domain],
        clients: { domain, publicUrl: this.url, requireTls: false, guests: "Open" },
        transport: { s2s: { deniedNetworks: ["0.0.0.0/0", "::/0"] } },
        equalSites: { caSecretRef: { name: "secrets", key: "ca" }, sites: entries },
      }),
      { apiVersion: "v1", kind: "Secret", metadata: { name: "secrets" }, stringData },
      ...roomManifests(rooms),
    ]);
  }

  /** @param {object[]} documents */
  #write(documents) {
    fs.writeFileSync(
      `${this.directory}/warren.yaml`,
      documents.map((document) => JSON.stringify(document)).join("\n---\n"),
    );
  }

  /** @param {object} fields Further fields of `spec.clients`, for the next start. */
  configureClients(fields) {
    const file = `${this.directory}/warren.yaml`;
    const [first = "", ...others] = fs.readFileSync(file, "utf8").split("\n");
    const service = JSON.parse(first);
    Object.assign(service.spec.clients, fields);
    fs.writeFileSync(file, [JSON.stringify(service), ...others].join("\n"));
  }

  /** @param {Record<string, object>} rooms The spec of each further room, for the next start. */
  declareRooms(rooms) {
    for (const room of roomManifests(rooms))
      fs.appendFileSync(`${this.directory}/warren.yaml`, `\n---\n${JSON.stringify(room)}`);
  }

  /** Starts the node, unless it is running. */
  async start() {
    if (this.#node) return;
    const { http, s2s, c2s } = this.ports;
    const flags = [
      `--manifests=${this.directory}/warren.yaml`,
      this.store,
      "--admin=off",
      "--s2s-ca=/etc/ssl/certs/ca-certificates.crt",
      ...this.#certificateFlags,
    ];
    flags.push(`--http=127.0.0.1:${http}`, `--s2s=127.0.0.1:${s2s}`, `--c2s=127.0.0.1:${c2s}`);
    if (this.options.client) flags.push(`--web-client=${this.options.client}`);
    // With setpriv, the node ends even if this script is killed.
    const node = spawn("setpriv", ["--pdeathsig=KILL", this.options.binary, "serve", ...flags], {
      stdio: ["ignore", this.log, this.log],
    });
    this.#node = node;
    await until(`${this.domain} is ready`, () => {
      if (node.exitCode !== null)
        throw new Error(`${this.domain} has exited: see its log in ${this.options.screenshots}`);
      return fetch(`http://127.0.0.1:${http}/healthz`).then(
        (response) => response.ok,
        () => false,
      );
    });
  }

  async kill() {
    if (this.#node?.kill("SIGKILL")) await once(this.#node, "exit");
    this.#node = undefined;
  }

  /**
   * Runs an administration command, with the password on its standard input.
   * @param {string[]} args
   */
  async command(...args) {
    const running = promisify(execFile)(this.options.binary, [...args, this.store]);
    running.child.stdin?.on("error", () => {}).end(`${PASSWORD}\n`);
    return (await running).stdout;
  }
}
