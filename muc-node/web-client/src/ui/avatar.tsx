// A picture, or a coloured initial.
import { useCallback } from "preact/hooks";
import { graphemesOf } from "../text/words";
import { fetchAvatar } from "../xmpp/discovery";
import { useLoaded, useShell } from "./hooks";

/** The range of hues omits yellow, which looks muddy when it is dark enough for white text. */
const FIRST_HUE = 140;
const HUES = 277;

/** The key includes the address, because anyone can announce another person's hash. */
const pictures = new Map<string, Promise<string | undefined>>();

function Picture({ jid, hash }: { jid: string; hash: string }) {
  const { link } = useShell().client;
  const { value } = useLoaded(
    useCallback(() => {
      const key = `${hash} ${jid}`;
      const picture = pictures.get(key) ?? fetchAvatar(link, jid).catch(() => void pictures.delete(key));
      pictures.set(key, picture);
      return picture;
    }, [link, jid, hash]),
  );
  return value ? <img src={value} alt="" /> : null;
}

/** `seed` is the account, so that two people of the same name differ in colour. */
export function Avatar({ name, seed, jid, hash }: { name: string; seed?: string; jid?: string; hash?: string }) {
  const hue =
    FIRST_HUE + [...(seed || name)].reduce((sum, character) => ((sum + character.charCodeAt(0)) * 69) % HUES, 0);
  return (
    <span
      class="avatar"
      style={{ "--hue": hue }}
      data-initial={graphemesOf(name).containing(0)?.segment}
      aria-hidden="true"
    >
      {jid && hash && <Picture jid={jid} hash={hash} />}
    </span>
  );
}
