// Removes the location from a photograph or a video. The build makes this a script of its own, which an upload loads.
//
// The metadata is overwritten in place. No offset moves and nothing is encoded again, so the picture keeps its quality,
// orientation and colours. Metadata is found by its own signatures, whatever the container. That also covers what a
// camera embeds in a photograph: further pictures, and the video of a motion photo.
import { blankBoxes, topLevelBoxes } from "./boxes";
import { hasAt } from "./bytes";
import { blankExif, TIFF_SIGNATURES } from "./exif";
import { blankPng, PNG_SIGNATURE } from "./png";
import { blankResources, blankXmp } from "./text";

/** JPEG, GIF, Fujifilm's RAF, and TIFF with the raw formats that are built on it. */
const PICTURE_SIGNATURES = ["\xff\xd8\xff", "GIF8", "FUJIFILMCCD-RAW", ...TIFF_SIGNATURES];

const read = async (blob: Blob) => new Uint8Array(await blob.arrayBuffer());

function blank<Bytes extends Uint8Array>(bytes: Bytes) {
  for (const blankKind of [blankExif, blankXmp, blankResources, blankBoxes]) blankKind(bytes);
  return bytes;
}

async function partsOf(file: File): Promise<BlobPart[] | undefined> {
  const head = await read(file.slice(0, 16));
  if (hasAt(head, 0, PNG_SIGNATURE)) return blankPng(await read(file), blank);
  if (hasAt(head, 8, "WEBP") || PICTURE_SIGNATURES.some((signature) => hasAt(head, 0, signature)))
    return [blank(await read(file))];
  if (!["ftyp", "JXL ", "moov", "wide"].some((type) => hasAt(head, 4, type))) return;
  const boxes = await topLevelBoxes(file);
  // A picture has its metadata among the media data. A video has not, and may not fit in memory.
  const isPicture = boxes.some(({ type }) => type === "meta");
  return Promise.all(
    boxes.map(async ({ type, data }) => (type === "mdat" && !isPicture ? data : blank(await read(data)))),
  );
}

/** The content decides, and not the name. Any other file stays as it is. */
export async function removeLocation(file: File) {
  const parts = await partsOf(file);
  return parts ? new File(parts, file.name, { type: file.type }) : file;
}
