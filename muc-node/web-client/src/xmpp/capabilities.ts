// Entity capabilities (XEP-0115), which subscribe the client to changes of the account's data.
import * as ns from "./ns";
import { xml } from "./stanza";

const FEATURES = [
  ns.CAPS,
  ns.CHAT_STATES,
  ns.DISCO_INFO,
  ns.MUC,
  `${ns.BOOKMARKS}+notify`,
  `${ns.DISPLAYED}+notify`,
  ns.PING,
];
/** A constant, because a page without TLS has no SHA-1. A unit test recomputes it. */
const HASH = "z0bBWmnu7JzIoUUXzFHLc6AWH3A=";

export const capabilities = () => xml("c", { xmlns: ns.CAPS, hash: "sha-1", node: ns.PREFERENCES, ver: HASH });

export function describeClient(node?: string) {
  const identity = xml("identity", { category: "client", type: "web", name: "Warren" });
  return xml(
    "query",
    { xmlns: ns.DISCO_INFO, node },
    identity,
    FEATURES.map((feature) => xml("feature", { var: feature })),
  );
}
