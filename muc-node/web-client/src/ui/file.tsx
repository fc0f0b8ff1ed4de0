// A file in the transcript. Its height does not depend on how much of it has arrived.
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { FileWatch } from "../state/files";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { type Attachment, displayName } from "../xmpp/files";
import { Problem } from "./controls";
import { PictureViewer } from "./dialogs/picture-viewer";
import { describeState, useWatch } from "./file-watch";
import { useAction, useShell } from "./hooks";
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

interface PictureProps {
  watch: FileWatch;
  name: string;
  tabIndex: number;
  onOpen: () => void;
}

function Picture({ watch, name, tabIndex, onOpen }: PictureProps) {
  const { connected } = useShell().client;
  const [outcome, setOutcome] = useState<"loaded" | "failed">();
  useEffect(() => {
    if (connected) setOutcome((previous) => (previous === "failed" ? undefined : previous));
  }, [connected]);
  const preview = watch.source("preview");
  const sharp = watch.inlineSource;
  const original = watch.source("original");
  const href = original ?? sharp;
  const open = (event: MouseEvent) => {
    // With a modifier, the browser opens the link in a new tab or window.
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    onOpen();
  };
  return (
    <a class="picture" {...(href && { href, tabIndex, title: t.viewPicture, onClick: open })}>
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

export function FileCard({ room, file, tabIndex }: { room: Room; file: Attachment; tabIndex: number }) {
  const { client, showDialog } = useShell();
  const { error, run } = useAction();
  const { ref, watch } = useWatch(room, file);
  const { status, path, isPicture } = watch;
  // The author can alter the name in the link, but a download has the name in the manifest.
  const name = displayName(status?.name || file.name);
  const ratio = status?.width && status.height ? status.width / status.height : undefined;
  const fetchFile = () => {
    // The button is about to disappear.
    ref.current?.closest("article")?.focus({ preventScroll: true });
    run(() => watch.fetch());
  };
  return (
    <div ref={ref} class="file" role="group" aria-label={name} data-state={status?.state} style={{ "--ratio": ratio }}>
      {isPicture && (
        <Picture
          watch={watch}
          name={name}
          tabIndex={tabIndex}
          onOpen={() => showDialog(<PictureViewer room={room} first={file} />)}
        />
      )}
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
      <Problem error={error} />
    </div>
  );
}
