// The people whom the user blocks. Only the views that show the list fetch it, which keeps a reconnect small.
import { changeBlocking, fetchBlocked } from "../xmpp/conversations";
import { ignoreFailure } from "../xmpp/link";
import type { Context } from "./context";

export class Blocklist {
  all: string[] = [];

  constructor(private readonly context: Context) {}

  async refresh() {
    this.all = (await fetchBlocked(this.context.link).catch(ignoreFailure)) ?? this.all;
    this.context.changed();
  }

  async change(action: "block" | "unblock", jid: string) {
    await changeBlocking(this.context.link, action, jid);
    await this.refresh();
  }
}
