// Company login in the browser, against oidc-provider.mjs and two federated sites.
//
//   node company-login.mjs OPTIONS
//
// OPTIONS is the JSON of `Options`. Where the script needs the test to act, it prints the JSON of a step on one line,
// and waits for a line on standard input:
//
//   {"step": "at-provider"}                    The login has started. Later requests may go to another node.
//   {"step": "kill-node"}                      Kill the node that the member is connected to.
//   {"step": "app-password", "password": …}    The member has this app password.
//   {"step": "revoked", "password": …}         The member has revoked this one.
//   {"step": "disable"}                        Disable the member at the provider.
import { createInterface } from "node:readline";
import { run } from "./web-client.mjs";

/**
 * @typedef {object} Options
 * @property {string} url The public URL of the site with company login.
 * @property {string} issuer
 * @property {string} room A members-only room that bookmarks itself for a group.
 * @property {string} member A user in that group.
 * @property {string} outsider A user who is not.
 * @property {string} peerUrl The public URL of the second site.
 * @property {{name: string, password: string}} peerUser An account there.
 * @property {string} peerRoom The second site's part of the room. It bookmarks itself for that account.
 * @property {string} screenshots The directory for the screenshots of a failure.
 */

/** @type {Options} */
const options = JSON.parse(process.argv[2] ?? "");
const { url, room, peerRoom } = options;
const input = createInterface({ input: process.stdin });
const replies = input[Symbol.asyncIterator]();

/** @param {{step: string, password?: string}} step */
async function ask(step) {
  console.log(JSON.stringify(step));
  if ((await replies.next()).done) throw new Error("the test has ended");
}

/**
 * @param {import("./web-client.mjs").Visitor} visitor
 * @param {string} user
 */
async function logIn(visitor, user, atProvider = async () => {}) {
  await visitor.page.goto(url);
  await visitor.follow("#company-login");
  await atProvider();
  await visitor.page.type("[name=user]", user);
  await visitor.follow("button");
}

/**
 * @param {import("./web-client.mjs").Visitor} visitor
 * @param {string} label
 */
async function createAppPassword(visitor, label) {
  await visitor.page.type("[name=label]", label);
  await visitor.follow("#create");
  return visitor.page.$eval("#app-password", (element) => element.textContent ?? "");
}

const origins = [url, options.issuer, options.peerUrl].map((address) => new URL(address).origin);
await run({ origins, screenshots: options.screenshots }, async (newVisitor) => {
  const member = await newVisitor("member");
  await logIn(member, options.member, () => ask({ step: "at-provider" }));
  await member.waitForRoom(room);

  const remote = await newVisitor("remote");
  await remote.page.goto(options.peerUrl);
  await remote.page.type("[name=username]", options.peerUser.name);
  await remote.page.type("[name=password]", options.peerUser.password);
  await remote.follow("form:has([name=password]) button");
  await remote.send(peerRoom, "from the second site");
  await member.waitForMessage("from the second site");
  await member.send(room, "from the first site 🎉");
  await remote.waitForMessage("from the first site");

  await ask({ step: "kill-node" });
  await remote.send(peerRoom, "during the failover");
  await member.waitForMessage("during the failover");
  await member.send(room, "after the failover");
  await remote.waitForMessage("after the failover");
  await remote.page.goto("about:blank");

  const outsider = await newVisitor("outsider");
  await logIn(outsider, options.outsider);
  await outsider.waitFor("[data-connection=connected] .directory");
  await outsider.page.evaluate((jid) => (location.hash = `#room=${jid}`), room);
  await outsider.press(".entrance button", "Join");
  await outsider.waitFor(".entrance", "This room is private");
  await outsider.follow("#logout button");
  await outsider.page.goto(`${url}/chat`);
  await outsider.waitFor("#company-login");

  await member.follow("#account a");
  const revoked = await createAppPassword(member, "<old> phone");
  await member.waitFor("li", "<old> phone");
  await member.follow("[name=revoke]");
  await ask({ step: "revoked", password: revoked });
  await ask({ step: "app-password", password: await createAppPassword(member, "laptop") });
  await member.follow("a[href='/chat']");
  await member.waitForRoom(room);

  await ask({ step: "disable" });
  // The killed node may have claimed the account's refresh, and a claim lasts 90 s.
  member.page.setDefaultTimeout(150_000);
  await member.waitFor("#ended");
});
input.close();
