// XMPP over WebSocket. It omits stream management, which can resume only on the same node. The outbox and the
// archive recover on any node.
import { Client } from "@xmpp/client-core";
import installCallee from "@xmpp/iq/callee.js";
import installCaller from "@xmpp/iq/caller.js";
import installMiddleware from "@xmpp/middleware";
import installBinding from "@xmpp/resource-binding";
import installSasl from "@xmpp/sasl";
import installPlain from "@xmpp/sasl-plain";
import installFeatures from "@xmpp/stream-features";
import installWebSocket from "@xmpp/websocket";
import SaslFactory from "saslmechanisms";
import { describeClient } from "./capabilities";
import { Failure, ignoreFailure, type Link } from "./link";
import * as ns from "./ns";
import { attr, domain, type Element, localpart, newRequestId, xml } from "./stanza";

const REQUEST_TIMEOUT_MS = 60_000;
/** A node that loses power closes no connections. One silent interval causes a ping, and a second ends the stream. */
const PING_INTERVAL_MS = 12_000;

function createStream(service: string, jid: string, password: string) {
  const entity = new Client({ service, domain: domain(jid), timeout: REQUEST_TIMEOUT_MS });
  installWebSocket({ entity });
  const middleware = installMiddleware({ entity });
  const streamFeatures = installFeatures({ middleware });
  const iqCaller = installCaller({ middleware, entity });
  const iqCallee = installCallee({ middleware, entity });
  iqCallee.get(ns.PING, "ping", () => true);
  for (const push of ["block", "unblock"]) iqCallee.set(ns.BLOCKING, push, () => true);
  iqCallee.get(ns.DISCO_INFO, "query", ({ element }) => describeClient(attr(element, "node") || undefined));

  const saslFactory = new SaslFactory();
  installPlain(saslFactory);
  // The library encodes each character as one byte, but SASL requires UTF-8.
  const username = String.fromCharCode(...new TextEncoder().encode(localpart(jid)));
  installSasl({ streamFeatures, saslFactory }, (authenticate) => authenticate({ username, password }, "PLAIN"));
  installBinding({ iqCaller, streamFeatures }, "web");
  return { entity, iqCaller };
}

export class Connection implements Link {
  #stream?: ReturnType<typeof createStream>;
  #listeners = new Set<(stanza: Element) => void>();

  constructor(private readonly url: string) {}

  get online() {
    return this.#stream !== undefined;
  }

  /**
   * Logs in, calls `onOnline`, and returns when the stream has ended or `onOnline` has failed. `refused` means that a
   * node accepted the connection but not the login.
   */
  async run(jid: string, password: string, onOnline: () => Promise<void>) {
    const stream = createStream(this.url, jid, password);
    const { entity, iqCaller } = stream;
    let silentIntervals = 0;
    let watchdog;
    let ended = false;
    let reached = false;
    entity.on("connect", () => (reached = true));
    entity.on("stanza", (stanza) => {
      silentIntervals = 0;
      if (!ended) this.#listeners.forEach((listener) => listener(stanza));
    });
    await new Promise<void>((end) => {
      for (const event of ["error", "disconnect", "close"] as const) entity.on(event, end);
      watchdog = setInterval(() => {
        if (silentIntervals === 1)
          this.request("get", domain(jid), xml("ping", { xmlns: ns.PING })).catch(ignoreFailure);
        if (silentIntervals++ === 2) end();
      }, PING_INTERVAL_MS);
      const start = async () => {
        await entity.start();
        if (ended) return;
        this.#stream = stream;
        await onOnline();
      };
      start().catch((error: unknown) => {
        console.warn("cannot connect", error);
        end();
      });
    });
    ended = true;
    clearInterval(watchdog);
    const refused = reached && !this.#stream;
    this.#stream = undefined;
    entity.socket?.end();
    iqCaller.handlers.forEach((request) => request.reject(Failure.offline()));
    return { refused };
  }

  close() {
    this.#stream?.entity.stop().catch(console.warn);
  }

  send(stanza: Element) {
    this.#stream?.entity.send(stanza).catch(console.warn);
  }

  async request(type: "get" | "set", to: string | undefined, payload: Element) {
    if (!this.#stream) throw Failure.offline();
    try {
      const result = await this.#stream.iqCaller.request(
        xml("iq", { type, to, id: newRequestId() }, payload),
        REQUEST_TIMEOUT_MS,
      );
      return result.getChildElements()[0];
    } catch (error) {
      const { element } = error as { element?: Element };
      throw element ? Failure.parse(element) : Failure.offline();
    }
  }

  listen(listener: (stanza: Element) => void) {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}
