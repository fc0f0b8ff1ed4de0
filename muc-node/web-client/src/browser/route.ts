// The address of a view, in the URL's fragment.
import { withoutOverrides } from "../xmpp/stanza";

export interface Route {
  room?: string;
  message?: string;
  /** The other person of a private chat. */
  person?: string;
  /** With "search" and "result", the search is open beside `room`. A narrow screen shows the one that is named. */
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

const DIALOG_STATE = "dialog";

/** Whether the current entry of the browser's history stands for an open dialog. */
export const isDialogEntry = () => history.state === DIALOG_STATE;

export function addDialogEntry() {
  if (!isDialogEntry()) history.pushState(DIALOG_STATE, "");
}

export function navigate(route: Route) {
  if (isDialogEntry() && href(route) !== location.hash) location.replace(href(route));
  else location.hash = href(route);
}

export const hasSearch = ({ page }: Route) => page === "search" || page === "result";

/** The view that a search leaves in place. */
export const withoutSearch = ({ room, message, person }: Route): Route => ({ room, message, person });

export const searchRoute = (criteria: Route = {}): Route => ({
  ...withoutSearch(currentRoute()),
  page: "search",
  ...criteria,
});
