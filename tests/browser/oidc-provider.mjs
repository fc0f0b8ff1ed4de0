// An OpenID provider for tests, built on oidc-provider. Its login page asks only for a user name.
//
//   node oidc-provider.mjs OPTIONS
//
// OPTIONS is the JSON of `Options`. The provider prints "ready", and then reads one JSON `Command` from each line of
// standard input and prints "done" after it. It exits when standard input closes.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import Provider from "oidc-provider";

/**
 * @typedef {{name?: string, groups?: string[], disabled?: boolean}} User
 *
 * @typedef {object} Options
 * @property {string} issuer
 * @property {{host: string, port: number}} listen
 * @property {{cert: string, key: string}} [tls] The PEM files for HTTPS.
 * @property {{id: string, secret: string, redirectUri: string | string[]}} client
 * @property {Record<string, User>} users
 *
 * @typedef {object} Command
 * @property {Record<string, User>} [users] Replaces these users.
 * @property {boolean} [rotateKeys] Withdraws the signing key, and signs with a new one.
 * @property {boolean} [outage] While true, every request gets status 503.
 */

/** @type {Options} */
const options = JSON.parse(process.argv[2] ?? "");
const users = new Map(Object.entries(options.users));
const cookieKey = randomUUID();
const HOUR_SECONDS = 3600;
// By default, each provider has its own store. This module has no type declarations.
const adapter = createRequire(import.meta.url)("oidc-provider/lib/adapters/memory_adapter.js").createMemoryAdapter();

/** Each instance has a new signing key. All instances share their sessions and tokens. */
function createProvider() {
  const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
  return new Provider(options.issuer, {
    adapter,
    clients: [
      {
        client_id: options.client.id,
        client_secret: options.client.secret,
        redirect_uris: [options.client.redirectUri].flat(),
        grant_types: ["authorization_code", "refresh_token"],
      },
    ],
    claims: { openid: ["sub"], profile: ["name", "preferred_username", "groups"] },
    cookies: { keys: [cookieKey] },
    features: { devInteractions: { enabled: false } },
    jwks: { keys: [{ ...key, kid: randomUUID() }] },
    pkce: { required: () => true },
    // A second use of a refresh token revokes the grant, so two nodes that refresh at once fail the test.
    rotateRefreshToken: true,
    ttl: Object.fromEntries(
      ["AccessToken", "Grant", "IdToken", "Interaction", "RefreshToken", "Session"].map((kind) => [kind, HOUR_SECONDS]),
    ),
    findAccount(_context, id) {
      const user = users.get(id);
      if (!user || user.disabled) return undefined;
      return { accountId: id, claims: () => ({ sub: id, preferred_username: id, name: user.name, groups: user.groups }) };
    },
  });
}

let provider = createProvider();
let outage = false;

/**
 * Shows the login form, or completes the login and grants every requested scope.
 * @param {http.IncomingMessage} request
 * @param {http.ServerResponse} response
 */
async function interact(request, response) {
  const { params, session } = await provider.interactionDetails(request, response);
  const accountId = new URL(request.url ?? "", options.issuer).searchParams.get("user") ?? session?.accountId;
  if (!accountId) {
    response.setHeader("content-type", "text/html");
    response.end('<!doctype html><link rel="icon" href="data:,"><form><input name="user"><button>Log in</button></form>');
    return;
  }
  if (users.get(accountId)?.disabled) {
    await provider.interactionFinished(request, response, { error: "access_denied", error_description: "disabled" });
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: options.client.id });
  grant.addOIDCScope(String(params.scope));
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

/** @type {http.RequestListener} */
function handle(request, response) {
  if (outage) {
    response.writeHead(503).end();
  } else if (request.url?.startsWith("/interaction/")) {
    interact(request, response).catch((error) => response.writeHead(400).end(String(error)));
  } else {
    provider.callback()(request, response);
  }
}

const server = options.tls
  ? https.createServer({ cert: readFileSync(options.tls.cert), key: readFileSync(options.tls.key) }, handle)
  : http.createServer(handle);
await once(server.listen(options.listen), "listening");
console.log("ready");

for await (const line of createInterface({ input: process.stdin })) {
  /** @type {Command} */
  const command = JSON.parse(line);
  for (const [id, user] of Object.entries(command.users ?? {})) users.set(id, user);
  if (command.rotateKeys) provider = createProvider();
  outage = command.outage ?? outage;
  console.log("done");
}
process.exit(0);
