// Shows a picture at the size of the window, and leads to the room's other loaded pictures.
import { useEffect, useState } from "preact/hooks";
import { isPictureName } from "../../state/files";
import { labelOf } from "../../state/people";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { formatDate } from "../../text/format";
import { type Attachment, displayName } from "../../xmpp/files";
import { describeState, useWatch } from "../file-watch";
import { useShell, useWindowEvent } from "../hooks";
import { Icon, IconButton } from "../icon";
import { useModal } from "./dialog";

function Slide({ room, file, byline }: { room: Room; file: Attachment; byline: string }) {
  const { client } = useShell();
  const { ref, watch } = useWatch(room, file);
  const [zoomed, setZoomed] = useState(false);
  const [loaded, setLoaded] = useState(false);
  const name = displayName(watch.status?.name || file.name);
  const original = watch.source("original");
  const smaller = watch.source("reduced") ?? watch.source("preview");
  const best = watch.isPicture ? (original ?? smaller) : undefined;
  return (
    <>
      <div class="grow">
        <h2>{name}</h2>
        <small>{[byline, describeState(watch, client.connected).detail].filter(Boolean).join(" · ")}</small>
      </div>
      {original && (
        <a class="icon" href={original} title={t.download} aria-label={t.download} download={name}>
          <Icon name="download" />
        </a>
      )}
      <div ref={ref} class="stage">
        {best && (
          <button aria-label={t.actualSize} aria-pressed={zoomed} onClick={() => setZoomed(!zoomed)}>
            {/* The smaller version is in the browser's cache, and bridges the wait for the original. */}
            {!loaded && smaller && <img class="preview" src={smaller} alt="" />}
            <img src={best} alt={name} onLoad={() => setLoaded(true)} />
          </button>
        )}
      </div>
    </>
  );
}

export function PictureViewer({ room, first }: { room: Room; first: Attachment }) {
  const { showDialog } = useShell();
  const [id, setId] = useState(first.id);
  const pictures = room.history.messages.flatMap((message) =>
    (message.files ?? [])
      .filter((file) => file.id === first.id || isPictureName(file.name))
      .map((file) => ({ file, message })),
  );
  // Several messages can link to one file.
  const unique = [...new Map(pictures.map((picture) => [picture.file.id, picture])).values()];
  const index = unique.findIndex(({ file }) => file.id === id);
  const current = unique[index];
  const step = (by: number) => setId(unique.at((index + by) % unique.length)?.file.id ?? id);
  const modal = useModal(true);
  // The picture's message has been deleted.
  useEffect(() => void (index < 0 && showDialog()), [index, showDialog]);
  useWindowEvent("keydown", ({ key, altKey }) => {
    const isPanning = document.querySelector(".stage [aria-pressed=true]");
    if (!altKey && !isPanning) step(Number(key === "ArrowRight") - Number(key === "ArrowLeft"));
  });
  return (
    <dialog {...modal} class="viewer" aria-label={t.pictures}>
      <IconButton icon="close" label={t.close} onClick={() => showDialog()} />
      {current && (
        <Slide
          key={id}
          room={room}
          file={current.file}
          byline={`${labelOf(room.authorOf(current.message))} · ${formatDate(current.message.writtenAt ?? current.message.at)}`}
        />
      )}
      {unique.length > 1 && (
        <footer>
          <IconButton icon="back" label={t.previousPicture} onClick={() => step(-1)} />
          <span role="status">
            {index + 1} / {unique.length}
          </span>
          <IconButton icon="forward" label={t.nextPicture} onClick={() => step(1)} />
        </footer>
      )}
    </dialog>
  );
}
