// Web Push, from a real node to the service worker, the causes that "Preferences" names, and `@all`.
import assert from "node:assert/strict";
import { inspect } from "./inspect.mjs";
import { pushService, replacePushManager } from "./push-service.mjs";
import { until } from "./site.mjs";
import { addAccount, bot, device, hq, persistentTab, tab, test } from "./world.mjs";

/** @typedef {import("./world.mjs").User} User */

hq.configureClients({
  notifications: { webPush: true, pushOrigins: [pushService.origin], ntfy: { url: pushService.origin } },
});

/** @param {string} url */
async function openTab(url, acceptLanguage = "en") {
  const user = await persistentTab();
  await user.page.evaluateOnNewDocument(replacePushManager, pushService.origin, pushService.keys);
  const protocol = await user.page.createCDPSession();
  await protocol.send("Emulation.setUserAgentOverride", { userAgent: "Chrome", acceptLanguage });
  await user.page.goto(url);
  return user;
}

/** @type {(user: User, state: string, text?: string) => Promise<void>} */
async function expectState(user, state, text) {
  await user.page.keyboard.press("Escape");
  await user.waitForNo("dialog");
  await user.press("#account > button");
  await user.waitFor(`.notification-setup[data-state=${state}]`, text);
}

/**
 * Controls the service worker through DevTools.
 * @param {User} user
 */
async function attachToWorker({ page }) {
  const protocol = await page.createCDPSession();
  let registrationId = "";
  protocol.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => {
    registrationId ||= registrations.find(({ scopeURL }) => scopeURL === `${hq.url}/chat`)?.registrationId ?? "";
  });
  await protocol.send("ServiceWorker.enable");
  await until("DevTools lists the service worker", () => registrationId);
  const worker = await (await page.browser().waitForTarget((target) => target.url().includes("/sw.js"))).worker();
  assert.ok(worker);
  await worker.evaluate(replacePushManager, pushService.origin, pushService.keys);
  await worker.evaluate(`{
    const show = registration.showNotification.bind(registration);
    self.renotified = [];
    registration.showNotification = (title, options) => show(title, options).then(() => renotified.push(options.renotify));
    // A synthetic event may not extend the worker's life.
    self.dispatch = (event) => new Promise((waitUntil) => dispatchEvent(Object.assign(event, { waitUntil })));
  }`);
  return {
    /** @type {(data: string) => Promise<unknown>} Returns whether the notification alerts again. */
    async deliver(data) {
      await protocol.send("ServiceWorker.deliverPushMessage", { origin: hq.url, registrationId, data });
      await until(`the worker shows ${data}`, () => worker.evaluate("renotified.length > 0"));
      return worker.evaluate("renotified.pop()");
    },
    /** @param {string[]} expected */
    async expectShown(...expected) {
      const list =
        "registration.getNotifications().then((all) => all.map((one) => one.title + ': ' + one.body).join())";
      await until(`the notifications are [${expected}]`, async () => (await worker.evaluate(list)) === expected.join());
    },
    /** Only a real tap may open or focus a window, so this returns the URL to open, or "focus". */
    tap: () =>
      worker.evaluate(`registration.getNotifications().then(async ([notification]) => {
        let outcome;
        clients.openWindow = async (url) => (outcome = url);
        WindowClient.prototype.focus = async () => (outcome = "focus");
        await dispatch(new NotificationEvent("notificationclick", { notification }));
        return outcome;
      })`),
    changeSubscription: () => worker.evaluate("dispatch(new ExtendableEvent('pushsubscriptionchange'))"),
  };
}

test(
  "a push reaches the service worker, and a tap opens its message",
  async () => {
    await addAccount("greta");
    const room = hq.room("team");
    const oscar = await bot("oscar");
    await oscar.join(room, "Oscar");
    const greta = await openTab(`${hq.url}/chat#room=${room}`, "de");
    const profile = greta.page.browserContext();
    await profile.overridePermissions(hq.url, ["notifications"]);
    await greta.logIn("greta");
    await greta.press(".entrance button", "Beitreten");
    await greta.waitForRoom(room);
    await expectState(greta, "on");
    const worker = await attachToWorker(greta);
    await greta.press(".notification-setup button");
    await worker.deliver(await pushService.next());
    await worker.expectShown("Warren: Dies ist eine Testbenachrichtigung.");
    assert.equal(await worker.tap(), "focus");

    // The node deletes an expired subscription, and the worker renews it without a tab.
    await greta.waitFor("[data-state=testSent]");
    pushService.status = 410;
    await greta.press(".notification-setup button");
    await greta.waitFor("[data-state=serviceFailed]");
    pushService.status = 201;
    await greta.page.goto("about:blank");
    await worker.changeSubscription();
    await oscar.say(room, "@greta the pump is leaking", ...Array(40).fill("chatter"));
    await worker.deliver(await pushService.next());
    await worker.expectShown("Oscar in Team: @greta the pump is leaking");

    await profile.deleteCookie(...(await profile.cookies()));
    await greta.page.goto(`${hq.url}${await worker.tap()}`);
    await greta.logIn("greta");
    assert.ok(await (await greta.waitFor(".linked", "the pump is leaking")).isIntersectingViewport());

    // The new login has subscribed. The open tab and the push show one notification.
    await greta.press(".sidebar [href='#page=directory']");
    await greta.waitFor(".directory");
    const header = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
    // Like `deliver`, this lists no notifications while one is being shown, because Chromium can then drop it.
    await greta.page.evaluate(`{
      const { prototype } = ServiceWorkerRegistration;
      const show = prototype.showNotification;
      prototype.showNotification = async function (title, options) {
        await show.call(this, title, options);
        window.shownTitle = title;
      };
    }`);
    await oscar.exchange(`<message type='groupchat' to='${room}'><body>Fire</body>${header}</message>`, "Fire");
    await until("the tab shows a notification", () => greta.page.evaluate("window.shownTitle"));
    await worker.expectShown("Dringend · Oscar in Team: Fire");
    const urgent = await pushService.next();
    assert.equal(await worker.deliver(urgent), false);
    await worker.expectShown("Dringend · Oscar in Team: Fire");
    // The node's repeat would take minutes.
    const repeat = JSON.stringify({ ...JSON.parse(urgent), attempt: 2 });
    assert.equal(await worker.deliver(repeat), true);
    await worker.expectShown("Dringende Erinnerung · Oscar in Team: Fire");
    assert.equal(await worker.tap(), "focus");
    await greta.waitFor(".linked", "Fire");

    // The tab closes the notification of a message that has been on the screen.
    await worker.deliver(repeat);
    await worker.expectShown();

    // Further alerts of one message sound again, and their notification ends with the last acknowledgement.
    await greta.press(".sidebar [href='#page=inbox']");
    await greta.waitFor(".inbox .acknowledge");
    assert.equal(await worker.deliver(JSON.stringify({ ...JSON.parse(urgent), alert: true, count: 3 })), true);
    await worker.expectShown("Dringend · Oscar in Team: Fire (und 2 weitere)");
    await greta.press(".inbox .acknowledge");
    await worker.expectShown();

    await worker.deliver('{"expired":true}');
    await worker.expectShown(
      "Warren: Ihre Anmeldung ist abgelaufen. Melden Sie sich erneut an, um weiter Benachrichtigungen zu erhalten.",
    );
    await greta.follow("#logout button");
    assert.equal(await greta.page.evaluate(async () => (await navigator.serviceWorker.getRegistrations()).length), 0);
  },
  "chromium",
);

test("@all mentions everyone, unless a guest writes it", async () => {
  const room = hq.room("team");
  const [alice, guest] = await Promise.all([device("alice"), tab("about:blank")]);
  await guest.joinAsGuest(hq.url, "Allan");
  await guest.join(room);
  await alice.join(room);
  await guest.page.type("textarea", "@al");
  await guest.waitFor("[role=option]", "alice");
  await guest.waitForNo("[role=option]", "@all");
  await guest.write("@all hello!");
  await guest.waitFor(".transcript", "you may not notify everyone");

  await alice.page.type("textarea", "@al");
  await alice.waitFor("[aria-selected=true]", "Allan");
  await alice.page.keyboard.type("l");
  await alice.waitFor("[aria-selected=true]", "Notifies everyone");
  await inspect(alice, "mention-all");
  await alice.page.keyboard.type("\nlunch!\n");
  await guest.waitFor(".message.mention", "lunch");
  assert.deepEqual(await guest.texts(".named"), ["@all"]);
});

test(
  "the preferences name the cause of missing notifications",
  async () => {
    await addAccount("hana");
    const hana = await openTab(hq.url);
    const { page } = hana;
    const profile = page.browserContext();
    await hana.logIn("hana");
    await expectState(hana, "default", "Turn on notifications");
    await profile.overridePermissions(hq.url, []);
    await expectState(hana, "denied");
    await profile.overridePermissions(hq.url, ["notifications"]);
    await page.evaluate(replacePushManager, "", pushService.keys);
    await expectState(hana, "serviceUnreachable");
    // The site does not list this other name of the same service.
    await page.evaluate(replacePushManager, pushService.origin.replace("127.0.0.1", "localhost"), pushService.keys);
    await expectState(hana, "hostNotAllowed", "localhost");
    await hana.waitFor("dialog a[href='/account#ntfy']");
    await page.select("dialog select", "dnd");
    await inspect(hana, "push-refused");
    await hana.submitDialog();

    await page.evaluate(async () => (await navigator.serviceWorker.ready).unregister());
    await page.evaluateOnNewDocument(() => {
      navigator.serviceWorker.register = () =>
        Promise.reject(new DOMException("SSL certificate error", "SecurityError"));
    });
    await page.reload();
    await hana.waitFor("#account", "Do not disturb");
    await expectState(hana, "noWorker", "SSL certificate error");
    await page.evaluate("delete window.Notification; navigator.standalone = false");
    await expectState(hana, "homeScreen");
    await page.evaluate("void Object.defineProperty(window, 'isSecureContext', { value: false })");
    await expectState(hana, "insecure");
  },
  "chromium",
);
