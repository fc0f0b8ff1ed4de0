// Takes files by picker, paste and drop, and lists them in the message box.
import { useEffect, useRef, useState } from "preact/hooks";
import { t } from "../text/catalogue";
import { formatSize } from "../text/format";
import { displayName } from "../xmpp/files";
import { FileRow } from "./file";
import { useWindowEvent } from "./hooks";
import { Icon, IconButton } from "./icon";

const hasFiles = (data: DataTransfer | null): data is DataTransfer =>
  !!data?.types.includes("Files") && !document.querySelector("dialog");

/** A folder looks like a file, but cannot be read. It counts as an empty one. */
function filesIn(data: DataTransfer) {
  return [...data.items].flatMap((item) => {
    const entry = item.webkitGetAsEntry();
    return entry?.isDirectory ? new File([], entry.name) : (item.getAsFile() ?? []);
  });
}

export function Attach({ maxBytes, onChoose }: { maxBytes: number; onChoose: (files: File[]) => void }) {
  const picker = useRef<HTMLInputElement>(null);
  const [dragging, setDragging] = useState(false);
  useWindowEvent("paste", (event) => {
    const data = event.clipboardData;
    // Office programs copy a picture of the selection along with its text.
    if (!hasFiles(data) || (data.types.includes("text/html") && data.types.includes("text/plain"))) return;
    event.preventDefault();
    onChoose(filesIn(data));
  });
  useWindowEvent("dragover", (event) => {
    if (!hasFiles(event.dataTransfer)) return;
    event.preventDefault();
    setDragging(true);
  });
  useWindowEvent("dragleave", (event) => {
    if (!event.relatedTarget) setDragging(false);
  });
  useWindowEvent("drop", (event) => {
    setDragging(false);
    if (!hasFiles(event.dataTransfer)) return;
    event.preventDefault();
    onChoose(filesIn(event.dataTransfer));
  });
  return (
    <>
      <IconButton icon="attach" label={t.attach} onClick={() => picker.current?.click()} />
      <input
        ref={picker}
        type="file"
        multiple
        hidden
        onChange={({ currentTarget }) => {
          onChoose([...(currentTarget.files ?? [])]);
          // Otherwise, choosing the same file again would not be a change.
          currentTarget.value = "";
        }}
      />
      {dragging && (
        <div class="drop">
          <Icon name="attach" />
          <b>{t.dropFiles}</b>
          <small>{t.sizeLimit(formatSize(maxBytes))}</small>
        </div>
      )}
    </>
  );
}

/** A blob URL has the page's origin, so an SVG file, which can hold a script, must not get one. */
export function useThumbnail(file: File) {
  const [thumbnail, setThumbnail] = useState<string>();
  useEffect(() => {
    if (!/^image\/(jpeg|png|gif|webp)$/.test(file.type)) return;
    const url = URL.createObjectURL(file);
    setThumbnail(url);
    return () => URL.revokeObjectURL(url);
  }, [file]);
  return thumbnail;
}

export function ChosenFile({ file, onRemove }: { file: File; onRemove: () => void }) {
  const name = displayName(file.name);
  return (
    <div class="file">
      <FileRow name={name} detail={formatSize(file.size)} thumbnail={useThumbnail(file)}>
        <IconButton icon="close" label={t.removeFile(name)} onClick={onRemove} />
      </FileRow>
    </div>
  );
}
