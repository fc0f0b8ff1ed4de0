// What the parts of the protocol state share.
import type { Alert } from "../text/alert";
import type { Preferences } from "../xmpp/account";
import type { Link } from "../xmpp/link";
import type { Directory } from "./directory";
import type { Drafts } from "./drafts";
import type { FileService } from "./files";
import type { Store } from "./store";

export interface EqualSite {
  name: string;
  roomDomain: string;
  /** The origin of its web client. */
  url?: string | null;
}

/** The response of `/session`, without the password. */
export interface Account {
  jid: string;
  /** The name as the user has spelled it. An account from the cache may lack it. */
  name?: string;
  nick: string;
  roomDomain: string;
  accountId: string;
  invitedTo?: string | null;
  cache?: boolean;
  people?: boolean;
  /** The user may open the administration pages. */
  admin?: boolean;
  conversations?: boolean;
  /** Invitations and conversations can reach the users of other sites. */
  otherSites?: boolean;
  /** Whether the user may create a room for all sites. */
  allSites?: boolean;
  /** Includes this site. A guest gets none. */
  equalSites?: EqualSite[];
  /** Present if the user may upload files. */
  upload?: { maxBytes: number } | null;
  /** `ntfy` is true if the account page offers it. */
  push?: { ntfy: boolean };
  /** The ntfy topic was revoked, and the user has not reacted yet. */
  ntfyEnded?: boolean;
}

export interface Context {
  readonly link: Link;
  readonly files: FileService;
  readonly store: Store;
  readonly tabStore: Store;
  readonly account: Account;
  readonly directory: Directory;
  readonly drafts: Drafts;
  readonly preferences: Preferences;
  readonly availability: { show: string; status: string };
  /** Increases with each change that can concern this context. Each room has a context of its own. */
  readonly revision: number;
  changed(): void;
  /** Tells the user about a failure or an event that belongs to no message. `place` is usually a room's address. */
  report(problem: unknown, place: string): void;
  /** Notifies the user. `isWanted` applies the choice for the room, which an urgent message ignores. */
  alert(alert: Alert, isWanted?: () => boolean): void;
}
