// Describes a link between sites in plain words.
import type { SiteLink } from "../xmpp/site-links";
import { t } from "./catalogue";
import { formatRounded } from "./format";

export function describeSpeed({ slow, bitsPerSecond, atLeast }: SiteLink) {
  const speed = slow ? t.linkSlow : t.linkFast;
  if (bitsPerSecond === 0 || (slow && atLeast)) return speed;
  return `${speed}, ${(atLeast ? t.atLeast : t.about)(formatRounded(bitsPerSecond, "bit/s"))}`;
}

export function describeUsage({ bytesToday, budgetBytes }: SiteLink) {
  const used = formatRounded(bytesToday, "B");
  return budgetBytes > 0 ? t.usedOfBudget(used, formatRounded(budgetBytes, "B")) : t.usedToday(used);
}
