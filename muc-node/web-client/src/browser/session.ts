// The browser's login session, and the connection that lasts as long as it does.
import type { Client } from "../state/client";
import type { Account } from "../state/context";
import { seal, Store } from "../state/store";
import type { Connection } from "../xmpp/connection";
import { withoutOverrides } from "../xmpp/stanza";

const FIRST_RETRY_MS = 250;
const MAX_RETRY_MS = 3000;
const RENEWAL_CHECK_MS = 10_000;
const SESSION_TIMEOUT_MS = 20_000;
/** How long the start waits for the node before it shows the cache. */
const CACHE_DELAY_MS = 3000;
const ACCOUNT_KEY = "account";
/** The node sets this cookie at each login. */
const NEW_LOGIN_COOKIE = "warren-new-login";

interface Session {
  account: Account;
  password: string;
  /** When to request the session again, which extends the login. */
  renewInMs: number;
}

let leaving = false;
export const isLeaving = () => leaving;

const sleep = (ms: number) => new Promise<undefined>((resolve) => setTimeout(resolve, ms));

/** Exponential backoff, with jitter so that a node's clients do not return at once. */
const backOff = (attempt: number) =>
  sleep(Math.min(MAX_RETRY_MS, FIRST_RETRY_MS * 2 ** attempt) * (0.5 + Math.random() / 2));

/** Access throws if the browser's settings block storage. */
function storage(name: "localStorage" | "sessionStorage") {
  try {
    return window[name];
  } catch {
    return undefined;
  }
}

function clearStorage() {
  storage("localStorage")?.clear();
  storage("sessionStorage")?.clear();
}

/** Deletes the account's data and stops reconnecting. The caller then leaves the page. */
export function forgetSession() {
  leaving = true;
  clearStorage();
}

/** Keeps unsent text for the account's next login, unless the user has logged out in another tab. */
function suspendSession() {
  leaving = true;
  if (seal(storage("localStorage"))) seal(storage("sessionStorage"));
  else clearStorage();
}

/** Returns nothing if no node responds. Goes to the login page if the session has ended. */
async function fetchSession(): Promise<Session | undefined> {
  if (leaving) return;
  try {
    const response = await fetch("/session", { signal: AbortSignal.timeout(SESSION_TIMEOUT_MS) });
    if (response.ok) {
      const { password, renewInMs, ...account } = (await response.json()) as Account & Omit<Session, "account">;
      return { account: { ...account, nick: withoutOverrides(account.nick) }, password, renewInMs };
    }
    if (response.status === 401 && !leaving) {
      suspendSession();
      location.replace(`/?ended${location.hash}`);
    }
  } catch (error) {
    console.warn("cannot reach the service", error);
  }
}

/** The account that is logged in or, while no node responds, the one that was logged in last. */
export async function identify(): Promise<{ account: Account; session?: Session }> {
  if (document.cookie.includes(NEW_LOGIN_COOKIE)) {
    storage("localStorage")?.removeItem(ACCOUNT_KEY);
    document.cookie = `${NEW_LOGIN_COOKIE}=; Path=/; Max-Age=0`;
  }
  const cachedAccount = () => JSON.parse(storage("localStorage")?.getItem(ACCOUNT_KEY) ?? "null") as Account | null;
  for (let attempt = 0; ; attempt++) {
    const session = await (cachedAccount() ? Promise.race([fetchSession(), sleep(CACHE_DELAY_MS)]) : fetchSession());
    const account = session?.account ?? cachedAccount();
    if (account) return { account, session };
    await backOff(attempt);
  }
}

export function openStores(account: Account) {
  if (!account.cache) clearStorage();
  const open = (name: Parameters<typeof storage>[0]) =>
    new Store(account.cache ? storage(name) : undefined, account.accountId);
  const store = open("localStorage");
  store.set(ACCOUNT_KEY, account);
  return { store, tabStore: open("sessionStorage") };
}

function needsReload(old: Account, { jid, accountId, cache }: Account) {
  return jid !== old.jid || accountId !== old.accountId || cache !== old.cache;
}

/** Extends the login while the page is open. It goes by the clock, because timers pause while a computer sleeps. */
async function keepRenewing(client: Client, first?: Session) {
  let due = Date.now() + (first?.renewInMs ?? 0);
  while (!leaving) {
    await sleep(RENEWAL_CHECK_MS);
    const session = client.connected && Date.now() >= due ? await fetchSession() : undefined;
    if (!session) continue;
    due = Date.now() + session.renewInMs;
    client.account.ntfyEnded = session.account.ntfyEnded;
    client.changed();
  }
}

export async function stayConnected(client: Client, connection: Connection, first?: Session) {
  const isStored = () => !!client.store.get(ACCOUNT_KEY);
  const wasStored = isStored();
  let session = first;
  void keepRenewing(client, first);
  for (let attempt = 0; !leaving; attempt++) {
    if (session) {
      if (needsReload(client.account, session.account)) {
        openStores(session.account);
        return location.reload();
      }
      // The client may have started from the cached account.
      client.account.upload = session.account.upload;
      client.account.push = session.account.push;
      client.account.ntfyEnded = session.account.ntfyEnded;
      client.account.equalSites = session.account.equalSites;
      const { refused } = await connection.run(session.account.jid, session.password, () => client.onOnline());
      if (client.connected) attempt = 0;
      client.onOffline();
      if (refused) session = undefined;
    }
    await backOff(attempt);
    // A reconnect reuses the credentials to save a request, unless another tab has ended or replaced the login.
    if (!session || (wasStored && !isStored())) session = await fetchSession();
  }
}
