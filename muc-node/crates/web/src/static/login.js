// Prepares the browser for a login.

export {};

// Remember a link to a room or a message, because browsers do not send a URL's fragment.
if (location.hash) document.cookie = `warren-link=${encodeURIComponent(location.hash)}; Path=/; Max-Age=900; SameSite=Lax`;

// A second click would cancel the request that is using up a link, and its cookie would be lost.
const RESUBMIT_AFTER_MS = 10_000;
let submittedAt = -Infinity;
addEventListener("pageshow", () => (submittedAt = -Infinity));
addEventListener("submit", (event) => {
  if (event.timeStamp - submittedAt < RESUBMIT_AFTER_MS) event.preventDefault();
  else submittedAt = event.timeStamp;
});

/**
 * Deletes everything but what the user has written and not sent, which waits for the account's next login. The keys are
 * those of `seal` in the web client's `store.ts`.
 * @param {Storage} storage
 */
function seal(storage) {
  if (!storage.getItem("owner")) return storage.clear();
  for (const key of Object.keys(storage)) {
    if (!/^(owner$|outbox\/|draft\/)/.test(key)) storage.removeItem(key);
  }
  storage.setItem("sealed", "true");
}

if (document.getElementById("logged-in")) {
  // The login may be replaced, so the web client must not open its cache offline.
  localStorage.removeItem("account");
} else {
  // The login may have ended while the web client was closed.
  seal(localStorage);
  seal(sessionStorage);
}
