// The address of a view, in the URL's fragment.
import { withoutOverrides } from "../xmpp/stanza";

export interface Route {
  room?: string;
  message?: string;
  /** The other person of a private chat. */
  person?: string;
  page?: string;
  /** The notification that leads here is a page. */
  urgent?: string;
  // The criteria of a search.
  text?: string;
  within?: string;
  author?: string;
  from?: string;
  until?: string;
}

export const currentRoute = (): Route =>
  Object.fromEntries(
    [...new URLSearchParams(location.hash.slice(1))].map(([name, value]) => [name, withoutOverrides(value)]),
  );

export function href(route: Route) {
  const parts = Object.entries(route).filter(([, value]) => value);
  return `#${new URLSearchParams(parts).toString().replaceAll("%40", "@")}`;
}

export function navigate(route: Route) {
  location.hash = href(route);
}
