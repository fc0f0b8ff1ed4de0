// The parts of untyped libraries that the client uses.

declare module "@xmpp/client-core" {
  import type { Element } from "ltx";
  export function xml(name: string, attrs: object, ...children: unknown[]): Element;
  export class Client {
    constructor(options: { service: string; domain: string; timeout: number });
    socket: { end(): void } | null;
    start(): Promise<unknown>;
    stop(): Promise<unknown>;
    send(stanza: Element): Promise<void>;
    on(event: "stanza", listener: (stanza: Element) => void): void;
    on(event: "connect" | "error" | "disconnect" | "close", listener: () => void): void;
  }
}
declare module "@xmpp/iq/caller.js" {
  import type { Element } from "ltx";
  export default function install(parts: object): {
    request(iq: Element, timeoutMs: number): Promise<Element>;
    handlers: Map<string, { reject(error: Error): void }>;
  };
}
declare module "@xmpp/iq/callee.js" {
  import type { Element } from "ltx";
  export default function install(parts: object): {
    get(xmlns: string, name: string, handler: (context: { element: Element }) => Element | true): void;
    set(xmlns: string, name: string, handler: () => true): void;
  };
}
declare module "@xmpp/sasl" {
  type Authenticate = (credentials: { username: string; password: string }, mechanism: string) => Promise<void>;
  export default function install(parts: object, logIn: (authenticate: Authenticate) => Promise<void>): void;
}
declare module "@xmpp/*" {
  export default function install(parts: object, option?: string): object;
}
declare module "saslmechanisms" {
  const Factory: new () => object;
  export default Factory;
}
declare module "emojilib" {
  const keywords: Record<string, string[]>;
  export default keywords;
}
declare module "gemoji/names.json" {
  /** The build generates this file, and substitutes its URL. */
  const url: string;
  export default url;
}
