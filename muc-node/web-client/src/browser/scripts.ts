// Loads the scripts that a first visit does not need.
import type * as location from "../location/remove";
import type * as emoji from "../text/emoji-search";

interface Scripts {
  location: typeof location;
  emoji: typeof emoji;
}

/** The URL of each script. The build defines this constant. */
declare const SCRIPTS: Record<keyof Scripts, string>;

/** A browser remembers that an import has failed, unless the URL differs. */
let failures = 0;

/** Without a connection, the result is undefined, and the next call tries again. */
export const loadScript = <Name extends keyof Scripts>(name: Name): Promise<Scripts[Name] | undefined> =>
  import(`${SCRIPTS[name]}#${failures}`).catch(() => void failures++);
