// A Web Push service on loopback, in which web-push-testing verifies the signatures and decrypts the messages.
//
//   node web-push-verifier.mjs '{"cert": FILE, "key": FILE}'
//
// It prints its origin, reads the site's public key, and prints a subscription and then each message. A bad request ends it.
import assert from "node:assert/strict";
import { on, once } from "node:events";
import { readFileSync } from "node:fs";
import https from "node:https";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";

// The package's own server has no TLS, and listens on all addresses.
const { PushApiModel } = createRequire(import.meta.url)("web-push-testing/src/PushApiModel.js");

const { cert, key } = JSON.parse(process.argv[2] ?? "");
const server = https.createServer({ cert: readFileSync(cert), key: readFileSync(key) }).listen(0, "127.0.0.1");
await once(server, "listening");
const origin = `https://localhost:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
console.log(origin);

const input = createInterface({ input: process.stdin }).on("close", () => process.exit());
const [applicationServerKey] = await once(input, "line");
const model = new PushApiModel();
model.notifyUrl = `${origin}/`;
const { clientHash, ...subscription } = await model.subscribe({ applicationServerKey });
console.log(JSON.stringify(subscription));

for await (const [request, response] of on(server, "request")) {
  assert.equal(origin + request.url, subscription.endpoint);
  const headers = { ...request.headers, encoding: request.headers["content-encoding"] };
  await model.handleNotification(clientHash, headers, await buffer(request));

  // The package does not check these rules of RFC 8292 and RFC 8030.
  const claims = JSON.parse(Buffer.from(headers.authorization.split(".")[1], "base64url").toString());
  assert.equal(claims.aud, origin);
  assert.ok(claims.exp <= Date.now() / 1000 + 24 * 3600);
  assert.match(claims.sub, /^(https|mailto):/);
  assert.match(headers.topic ?? "", /^[\w-]{0,32}$/);
  assert.equal(headers.urgency, "high");

  response.writeHead(201).end();
  console.log(model.getNotifications({ clientHash }).messages.at(-1));
}
