// The outcome of an action, shown in the place where the user took it.
import { useEffect, useLayoutEffect } from "preact/hooks";
import { hasAttention } from "../browser/attention";
import { t } from "../text/catalogue";
import { describe } from "../text/format";
import { Failure } from "../xmpp/link";
import { useShell } from "./hooks";
import { IconButton } from "./icon";

const VISIBLE_MS = 10_000;

/** A report waits until the user sees its place. It ends after a while, or when the user moves on. */
export function Report({ place }: { place: string }) {
  const { client } = useShell();
  const report = client.reports.get(place);
  const isSeen = hasAttention();
  // Preact delays the cleanup of `useEffect`, which could then erase a report for the next view of the same place.
  useLayoutEffect(() => () => client.report(undefined, place), [client, place]);
  useEffect(() => {
    if (!report || !isSeen) return;
    const timer = setTimeout(() => client.report(undefined, place), VISIBLE_MS);
    return () => clearTimeout(timer);
  }, [client, place, report, isSeen]);
  return (
    <div role="status">
      {!!report && (
        <p class={report instanceof Error ? "report failure" : "report"}>
          <span>{(report instanceof Failure && t.refusals.get(report.condition)) || describe(report)}</span>
          <IconButton icon="close" label={t.close} onClick={() => client.report(undefined, place)} />
        </p>
      )}
    </div>
  );
}
