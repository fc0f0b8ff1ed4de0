// A push service on loopback, and the stand-in for the browser's connection to it.
import crypto from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import { buffer } from "node:stream/consumers";
import { until } from "./site.mjs";

const keyPair = crypto.createECDH("prime256v1");
const publicKey = keyPair.generateKeys();
const auth = crypto.randomBytes(16);

/**
 * RFC 8291, section 3.4.
 * @param {Buffer} body
 */
function decrypt(body) {
  const salt = body.subarray(0, 16);
  const senderKey = body.subarray(21, 86);
  const info = Buffer.concat([Buffer.from("WebPush: info\0"), publicKey, senderKey]);
  const secret = Buffer.from(crypto.hkdfSync("sha256", keyPair.computeSecret(senderKey), auth, info, 32));
  /** @type {(name: string, length: number) => Buffer} */
  const derive = (name, length) =>
    Buffer.from(crypto.hkdfSync("sha256", secret, salt, `Content-Encoding: ${name}\0`, length));
  const cipher = crypto.createDecipheriv("aes-128-gcm", derive("aes128gcm", 16), derive("nonce", 12));
  cipher.setAuthTag(body.subarray(-16));
  const padded = Buffer.concat([cipher.update(body.subarray(86, -16)), cipher.final()]);
  return padded.subarray(0, padded.lastIndexOf(2)).toString();
}

/** @type {string[]} */
const received = [];
const server = http.createServer(async (request, response) => {
  const payload = decrypt(await buffer(request));
  if (pushService.status === 201) received.push(payload);
  response.writeHead(pushService.status).end();
});
await once(server.listen(0, "127.0.0.1").unref(), "listening");

export const pushService = {
  origin: `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`,
  keys: { p256dh: publicKey.toString("base64url"), auth: auth.toString("base64url") },
  status: 201,
  async next() {
    await until("the node posts a push message", () => received.length > 0);
    return received.shift() ?? "";
  },
};

/**
 * Runs in a page or in the service worker. Chromium itself can subscribe only at Google.
 * @param {string} origin Empty for a service that the browser cannot reach.
 * @param {object} keys
 */
export function replacePushManager(origin, keys) {
  if (!("PushManager" in globalThis)) return;
  Object.assign(PushManager.prototype, {
    getSubscription: async () => null,
    async subscribe() {
      if (!origin) throw new DOMException("Registration failed - push service error", "AbortError");
      return { endpoint: `${origin}/push/browser`, keys };
    },
  });
}
