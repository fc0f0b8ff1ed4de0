// The speed and today's traffic of the links to other sites.
import { useEffect, useState } from "preact/hooks";
import { t } from "../text/catalogue";
import { describeSpeed, describeUsage } from "../text/site-links";
import { ignoreFailure } from "../xmpp/link";
import { fetchSiteLinks, type SiteLink } from "../xmpp/site-links";
import { useShell } from "./hooks";

const POLL_INTERVAL_MS = 10_000;

/** Follows the site's main links, and those to `domains`, while the page is visible. */
export function useSiteLinks(domains: string[]) {
  const { client } = useShell();
  const { account, connected, link } = client;
  const [links, setLinks] = useState<SiteLink[]>([]);
  const named = domains.join(" ");
  useEffect(() => {
    if (!connected) return;
    let isCurrent = true;
    const poll = async () => {
      const wanted = named.split(" ").filter(Boolean);
      const result = await fetchSiteLinks(link, account.roomDomain, wanted).catch(ignoreFailure);
      if (!isCurrent) return;
      setLinks(result?.links ?? []);
      // The many users of a hub have no main link to follow. A guest is refused.
      if (!result || (!result.hasMain && !named)) clearInterval(timer);
    };
    const timer = setInterval(() => document.hidden || void poll(), POLL_INTERVAL_MS);
    void poll();
    return () => {
      isCurrent = false;
      clearInterval(timer);
    };
  }, [link, account.roomDomain, connected, named]);
  return connected ? links : [];
}

export function MainLinks() {
  const { directory } = useShell().client;
  return (
    <>
      {useSiteLinks([]).map((link) => (
        <p key={link.domain} class="site-link" data-slow={link.slow}>
          <b>{t.linkTo(directory.siteName(link.domain))}</b>
          <small>{describeSpeed(link)}</small>
          <small>{describeUsage(link)}</small>
          {link.spent && <small class="spent">{t.budgetSpent}</small>}
        </p>
      ))}
    </>
  );
}

/** One line about the link to a site that waits for a message. */
export function LinkRemark({ link }: { link: SiteLink | undefined }) {
  if (!link) return null;
  return (
    <small class="link-remark">
      {describeSpeed(link)} · {describeUsage(link)}
      {link.spent && ` · ${t.budgetSpent}`}
    </small>
  );
}
