// Ad-hoc commands (XEP-0050).
import { parseForm, submission, type Values } from "./forms";
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, childText, xml } from "./stanza";

export interface Command {
  jid: string;
  node: string;
  name: string;
  sessionid?: string;
}

export type Step = Awaited<ReturnType<typeof execute>>;

export async function fetchCommands(link: Link, jid: string): Promise<Command[]> {
  const result = await link.request("get", jid, xml("query", { xmlns: ns.DISCO_ITEMS, node: ns.COMMANDS }));
  return result?.getChildren("item").map((item) => ({ jid, node: attr(item, "node"), name: attr(item, "name") })) ?? [];
}

export async function execute(link: Link, command: Command, values?: Values) {
  const { jid, node, sessionid } = command;
  const result = await link.request(
    "set",
    jid,
    xml("command", { xmlns: ns.COMMANDS, node, sessionid, action: "execute" }, values && submission(values)),
  );
  return {
    command: { ...command, sessionid: attr(result, "sessionid") },
    finished: attr(result, "status") !== "executing",
    note: childText(result, "note"),
    fields: parseForm(result),
  };
}
