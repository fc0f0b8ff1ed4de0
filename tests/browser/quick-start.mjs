// The quick start: users of both sites of `muc-node dev --two-sites` talk in the shared room, and one invites a colleague.
//
//   node quick-start.mjs '{"urls": [URL, URL], "screenshots": DIR}'
import { run } from "./web-client.mjs";

/** @type {{urls: [string, string], screenshots: string}} */
const { urls, screenshots } = JSON.parse(process.argv[2] ?? "");
const [hqRoom, shipRoom] = ["lobby@rooms.hq.localhost", "lobby@rooms.ship.localhost"];

await run({ origins: urls, screenshots }, async (newVisitor) => {
  const [hq, ship] = [await newVisitor("hq"), await newVisitor("ship")];
  await hq.page.goto(urls[0]);
  await hq.follow("button[value=alice]");
  await ship.joinAsGuest(urls[1], "Bob");
  await hq.send(hqRoom, "Headquarters here. Can the ship read this?");
  await ship.waitForMessage("Headquarters here");
  await ship.send(shipRoom, "Loud and clear. I am on the other site, in the same room.");
  await hq.waitForMessage("Loud and clear");

  // A guest keeps its name and its room after a reload.
  await ship.page.reload();
  await ship.waitForMessage("Headquarters here");
  await hq.send(hqRoom, "If the link between us fails, both sites keep working and catch up afterwards.");
  await ship.waitForMessage("catch up afterwards");
  await ship.act("catch up afterwards", "Add a reaction");
  await ship.press("dialog button", "👍");
  await ship.waitForNo("dialog");
  await ship.send(shipRoom, "@Alice good to know. `muc-node peers` shows *no backlog* here.");
  await hq.waitFor(".reactions", "👍");
  await hq.waitFor(".mention code", "muc-node peers");
  await hq.waitFor(".site[data-state=reachable]");

  // The emoji picker loads its data on demand.
  await hq.press("[aria-label='Insert an emoji']");
  await hq.fill("dialog input", "rabbit");
  await hq.press("dialog button", "🐇");
  await hq.press("[aria-label=Send]:enabled");
  await ship.waitForMessage("🐇");

  await ship.waitForNo("a[href='/admin']");
  await hq.follow("a[href='/admin']");
  await hq.follow("#invite");
  await hq.fill("[name=user]", "sam");
  await hq.follow("#create");
  await hq.page.goto(await hq.page.$eval("input#link", (field) => field.value));
  await hq.fill("[name=name]", "Sam Lee");
  await hq.fill("[name=password]", "correct horse");
  await hq.follow("#submit");
  await hq.waitForRoom(hqRoom);
  await hq.waitFor("#account", "Sam Lee");
  await hq.waitForNo("a[href='/admin']");
});
