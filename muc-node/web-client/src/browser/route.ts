// The address of a view, in the URL's fragment.

export interface Route {
  room?: string;
  message?: string;
  /** The other person of a private chat. */
  person?: string;
  page?: string;
}

export const currentRoute = (): Route => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

export function href(route: Route) {
  const parts = Object.entries(route).filter(([, value]) => value);
  return `#${new URLSearchParams(parts).toString().replaceAll("%40", "@")}`;
}

export function navigate(route: Route) {
  location.hash = href(route);
}
