// A file in the transcript. Its height does not depend on how much of it has arrived.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { FileWatch, MIN_POLL_INTERVAL_MS } from "../state/files";
import { t } from "../text/catalogue";
import { formatSize } from "../text/format";
import { type Attachment, displayName } from "../xmpp/files";
import { useShell } from "./hooks";
import { Icon } from "./icon";

interface RowProps {
  name: string;
  detail?: string;
  /** From 0 to 1. */
  progress?: number;
  thumbnail?: string;
  children?: ComponentChildren;
}

export function FileRow({ name, detail, progress, thumbnail, children }: RowProps) {
  // A long name is shortened before its extension, which tells the user what they would open.
  const extension = /\.\w{1,8}$/.exec(name)?.[0] ?? "";
  return (
    <div class="file-row">
      <span class="file-icon">{thumbnail ? <img src={thumbnail} alt="" /> : <Icon name="file" />}</span>
      <div class="grow">
        <p class="file-name" title={name}>
          <bdi class="grow">{name.slice(0, name.length - extension.length)}</bdi>
          {extension}
        </p>
        {/* The transcript is a live region, which would announce every step. */}
        <div aria-live="off">
          <small class="grow" title={detail}>
            {detail}
          </small>
          {progress !== undefined && <progress value={progress} aria-label={name} />}
        </div>
      </div>
      {children}
    </div>
  );
}

function Picture({ watch, name, tabIndex }: { watch: FileWatch; name: string; tabIndex: number }) {
  const { connected } = useShell().client;
  const [outcome, setOutcome] = useState<"loaded" | "failed">();
  useEffect(() => {
    if (connected) setOutcome((previous) => (previous === "failed" ? undefined : previous));
  }, [connected]);
  const preview = watch.source("preview");
  const sharp = watch.inlineSource;
  const original = watch.source("original");
  const href = original ?? sharp;
  return (
    <a
      class="picture"
      title={original && t.openOriginal}
      {...(href && { href, tabIndex, target: "_blank", rel: "noopener" })}
    >
      {outcome !== "loaded" &&
        (preview ? (
          <img class="preview" src={preview} alt={sharp ? "" : name} draggable={false} />
        ) : (
          <Icon name="picture" />
        ))}
      {sharp && outcome !== "failed" && (
        <img
          src={sharp}
          alt={name}
          draggable={false}
          onLoad={() => setOutcome("loaded")}
          onError={() => setOutcome("failed")}
        />
      )}
    </a>
  );
}

/** A file causes requests only while it is on the screen. */
function useWatch(file: Attachment) {
  const { client } = useShell();
  const ref = useRef<HTMLDivElement>(null);
  const [watch] = useState(() => new FileWatch(client, file));
  const isActive = client.connected && !watch.isFinal;
  useEffect(() => {
    if (!isActive || !ref.current) return;
    let isVisible = false;
    const poll = () => {
      if (isVisible && !document.hidden) void watch.poll();
    };
    const observer = new IntersectionObserver((changes) => {
      isVisible = !!changes.at(-1)?.isIntersecting;
      poll();
    });
    observer.observe(ref.current);
    const timer = setInterval(poll, MIN_POLL_INTERVAL_MS / 2);
    return () => {
      observer.disconnect();
      clearInterval(timer);
    };
  }, [watch, isActive]);
  return { ref, watch };
}

function describeState({ status, gone }: FileWatch, connected: boolean): Pick<RowProps, "detail" | "progress"> {
  if (gone) return { detail: t.fileGone };
  if (!status) return { detail: connected ? t.loading : t.fileOffline };
  const { state, size, variants } = status;
  if (state === "transferring" && size) {
    const { reduced, original } = variants;
    // On a slow link, minutes pass before the original starts.
    const part = reduced && !reduced.complete && !original?.received ? reduced : { received: 0, size, ...original };
    const text = part === reduced ? t.previewArriving : t.arriving;
    return { detail: text(formatSize(part.received), formatSize(part.size)), progress: part.received / part.size };
  }
  return { detail: [size && formatSize(size), t.fileStates.get(state)].filter(Boolean).join(" · ") };
}

export function FileCard({ file, tabIndex }: { file: Attachment; tabIndex: number }) {
  const { client } = useShell();
  const { ref, watch } = useWatch(file);
  const { status, path, isPicture } = watch;
  // The author can alter the name in the link, but a download has the name in the manifest.
  const name = displayName(status?.name || file.name);
  const ratio = status?.width && status.height ? status.width / status.height : undefined;
  const fetchFile = () => {
    // The button is about to disappear.
    ref.current?.closest("article")?.focus({ preventScroll: true });
    watch.fetch().catch((error: unknown) => client.report(error));
  };
  return (
    <div ref={ref} class="file" role="group" aria-label={name} data-state={status?.state} style={{ "--ratio": ratio }}>
      {isPicture && <Picture watch={watch} name={name} tabIndex={tabIndex} />}
      <FileRow name={name} {...describeState(watch, client.connected)}>
        {status?.state === "complete" && (
          <a class="icon" href={path} tabIndex={tabIndex} title={t.download} aria-label={t.download} download={name}>
            <Icon name="download" />
          </a>
        )}
        {(status?.state === "onRequest" || status?.state === "unavailable") && (
          <button tabIndex={tabIndex} title={t.fetchHint} onClick={fetchFile}>
            {status.state === "onRequest" ? t.fetchFile : t.tryAgain}
          </button>
        )}
      </FileRow>
      {status?.state === "unavailable" && <p class="problem">{status.reason}</p>}
    </div>
  );
}
