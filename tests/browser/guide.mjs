// Sites and people that are made with the commands and pages of docs/two-sites.md.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { DESKTOP, options } from "./chat/options.mjs";
import { PASSWORD, until } from "./chat/site.mjs";

/** @typedef {import("./web-client.mjs").Visitor} Visitor */

export const root = fs.mkdtempSync(path.join(os.tmpdir(), "warren-guide-"));
export const freePort = () => options.ports.pop() ?? assert.fail("too few ports");

export class Site {
  ports = { https: freePort(), admin: freePort(), c2s: freePort(), s2s: freePort() };
  url = `https://127.0.0.1:${this.ports.https}`;
  /** The sign-up link of the first administrator. */
  link = "";
  /** What `init` has printed. */
  instructions = "";
  #env = { ...process.env };
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #node;

  /** @param {string} label */
  constructor(label) {
    this.domain = `${label}.fleet.example`;
    this.directory = path.join(root, this.domain);
    this.bridge = `bridge@rooms.${this.domain}`;
  }

  /** @param {string[]} args */
  async command(...args) {
    return (await promisify(execFile)(options.binary, args, { env: this.#env })).stdout.trim();
  }

  /** @param {string[]} flags Further flags of `init`. */
  async start(...flags) {
    flags.push(`--dir=${this.directory}`, "--address=127.0.0.1", `--https-port=${this.ports.https}`);
    const output = await this.command("init", this.domain, ...flags);
    this.instructions = output;
    this.link = /https:\S+\/join\/\S+/.exec(output)?.[0] ?? assert.fail(output);
    for (const [, name = "", value] of fs.readFileSync(`${this.directory}/env`, "utf8").matchAll(/^(\w+)='(.*)'$/gm))
      this.#env[name] = value;

    const serve = Object.entries(this.ports).map(([listener, port]) => `--${listener}=127.0.0.1:${port}`);
    if (options.client) serve.push(`--web-client=${options.client}`);
    const logFile = path.join(options.screenshots, `${options.story}-${this.domain}.log`);
    const log = fs.openSync(logFile, "w");
    // With setpriv, the node ends even if this script is killed.
    this.#node = spawn("setpriv", ["--pdeathsig=KILL", options.binary, "serve", ...serve], {
      env: this.#env,
      stdio: ["ignore", log, log],
    });
    const probe = () => fetch(`http://127.0.0.1:${this.ports.admin}/ready`).catch(() => undefined);
    await until(`${this.domain} is ready`, async () => (await probe())?.ok).catch((cause) => {
      const status = this.#node?.exitCode ?? this.#node?.signalCode ?? "running";
      throw new Error(`the node did not start (${status}):\n${fs.readFileSync(logFile, "utf8")}`, { cause });
    });
  }

  async kill() {
    if (this.#node?.kill("SIGKILL")) await once(this.#node, "exit");
  }
}

/** @param {Site[]} sites */
export async function removeSites(sites) {
  await Promise.all(sites.map((site) => site.kill()));
  fs.rmSync(root, { recursive: true });
}

/** @type {(hq: Site, ship: Site, port: number) => Promise<void>} */
export async function pair(hq, ship, port) {
  const output = await hq.command("peer", "invite", ship.domain, `--address=127.0.0.1:${port}`, "--rooms=bridge");
  await ship.command("peer", "join", output.split("\n").at(-1) ?? "");
  await until(`${ship.domain} has the room`, async () => (await ship.command("rooms")).includes(ship.bridge));
}

/** @type {(user: Visitor, link: string, name: string, username?: string) => Promise<Visitor>} */
export async function signUp(user, link, name, username) {
  await user.page.setViewport(DESKTOP);
  await user.page.goto(link);
  if (username) await user.fill("[name=username]", username);
  await user.fill("[name=name]", name);
  await user.fill("[name=password]", PASSWORD);
  await user.follow("#submit");
  await user.waitFor("[data-connection=connected]");
  return user;
}

/** @type {(admin: Visitor, site: Site, username: string) => Promise<string>} Returns the sign-up link. */
export async function invite(admin, site, username) {
  await admin.follow("a[href$='/admin']");
  await admin.follow("#invite");
  await admin.fill("[name=user]", username);
  await admin.follow("#create");
  const link = await admin.page.$eval("input#link", (input) => input.value);
  await admin.page.goto(`${site.url}/chat`);
  return link;
}

/** @type {(user: Visitor, room: string) => Promise<void>} */
export async function enter(user, room) {
  await user.waitFor("[data-connection=connected]");
  if (await user.page.$(`.sidebar a[href="#room=${room}"]`)) return user.open(room);
  await user.press(`[data-listing="${room}"] button`, "Join");
  await user.waitForRoom(room);
}

/** @param {Visitor} user */
export async function closeDialog(user) {
  await user.page.keyboard.press("Escape");
  await user.waitForNo("dialog");
}
