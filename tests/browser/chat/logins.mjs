// How long a login lasts, and what a new password ends.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "./inspect.mjs";
import { PASSWORD } from "./site.mjs";
import { addAccount, device, hq, test } from "./world.mjs";

const LIFETIME_S = 60;

/** @param {object} fields Further fields of `spec.clients`. */
async function restartWith(fields) {
  await hq.kill();
  hq.configureClients(fields);
  await hq.start();
}

test("an open tab outlasts the lifetime of a login", async () => {
  await restartWith({ sessionLifetime: `${LIFETIME_S}s` });
  const user = await device("alice");
  await sleep((LIFETIME_S + 5) * 1000);
  assert.equal(new URL(user.page.url()).pathname, "/chat", "the tab has been logged out");
  assert.equal(await user.page.evaluate(async () => (await fetch("/session")).status), 200);
  await user.waitFor("[data-connection=connected]");
});

test("an administrator learns beforehand that a new password ends her links", async () => {
  await restartWith({ adminGroup: "admins" });
  await addAccount("nora", hq, "--groups", "admins");
  const user = await device("nora");
  await user.follow("#account a[href='/account']");
  await user.page.click("#password summary");
  await user.waitFor("#ending-links", "guest links");
  await inspect(user, "password-of-an-administrator");
});

test("a lost ntfy topic is shown until it is set up again", async () => {
  const ntfy = http.createServer((_, response) => response.setHeader("connection", "close").end());
  await once(ntfy.listen(0, "127.0.0.1").unref(), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (ntfy.address());
  await restartWith({ adminGroup: "admins", notifications: { ntfy: { url: `http://127.0.0.1:${port}` } } });
  await addAccount("nora", hq, "--groups", "admins");
  const user = await device("nora");
  await user.follow("#account a[href='/account']");
  await user.follow("#ntfy [value=on]");
  await user.page.click("#password summary");
  await user.fill("[name=current]", PASSWORD);
  await user.fill("[name=password]", "battery staple");
  await user.follow("#change-password");
  await user.waitFor("#ntfy-ended");
  await inspect(user, "account-without-ntfy");
  await user.page.goto(`${hq.url}/admin/person?user=nora`);
  await user.waitFor(".notice", "ntfy topic");
  await inspect(user, "person-without-ntfy");
  await user.page.goto(`${hq.url}/chat`);
  await user.waitFor(".reminder", "no more pages");
  await inspect(user, "chat-without-ntfy");
  await user.follow(".reminder a");
  await user.follow("#ntfy-ended [value=on]");
  await user.waitFor("#ntfy-topic");
  await user.page.goto(`${hq.url}/chat`);
  await user.waitFor("[data-connection=connected]");
  await user.waitForNo(".reminder");
});
