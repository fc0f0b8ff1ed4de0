// The interface through which the protocol state uses the network.
import { attr, childText, type Element } from "./stanza";

export interface Link {
  readonly online: boolean;
  /** Drops the stanza while offline. */
  send(stanza: Element): void;
  /** Sends an IQ to `to`, or to the user's account. Returns the payload of the result, or throws a `Failure`. */
  request(type: "get" | "set", to: string | undefined, payload: Element): Promise<Element | undefined>;
  /** Returns a function that removes the listener. */
  listen(listener: (stanza: Element) => void): () => void;
}

/** A stanza error, or the lack of a response. */
export class Failure extends Error {
  constructor(
    readonly condition: string,
    text = "",
    readonly temporary = false,
    /** The XMPP URI to which a `gone` error refers. */
    readonly movedTo = "",
  ) {
    super(text);
  }

  static parse(error: Element | undefined) {
    if (error?.getChild("blocked")) return new Failure("blocked");
    const condition = error?.getChildElements()[0]?.name ?? "undefined-condition";
    return new Failure(condition, childText(error, "text"), attr(error, "type") === "wait", childText(error, "gone"));
  }

  static offline() {
    return new Failure("offline", "", true);
  }
}

export const failedWith = (error: unknown, ...conditions: string[]) =>
  error instanceof Failure && conditions.includes(error.condition);

/** A rejection handler for a request that is optional or is repeated later. It does not hide programming errors. */
export function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof Failure)) throw error;
}

/** A rejection handler for a feature that the node may lack. */
export function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof Failure) || error.temporary) throw error;
}
