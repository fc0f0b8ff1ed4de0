// The ISO base media file format, which HEIF, AVIF, CR3, JPEG XL, MP4 and QuickTime share.
import { find, latin1, SPACE, viewOf } from "./bytes";

/** The types of the boxes with a location, and the compressed metadata of JPEG XL, which cannot be edited. */
const LOCATION_BOXES = ["\xa9xyz", "loci", "brobExif", "brobxml "];
/** A small size before the type tells a box from the same bytes in compressed data. */
const MAX_LOCATION_BYTES = 1 << 10;
const MAX_METADATA_BYTES = 1 << 20;
const ISO_6709 = /^[+-]\d{2,6}(\.\d+)?[+-]\d{3,7}(\.\d+)?[^/]*\/$/;
const MAX_TOP_LEVEL_BOXES = 10_000;

/** The box whose type is at `at`, unless its size is implausible. */
function boxAt(bytes: Uint8Array, at: number, maxBytes: number) {
  const size = at >= 4 ? viewOf(bytes).getUint32(at - 4) : 0;
  return size > 8 && size <= maxBytes && at - 4 + size <= bytes.length ? bytes.subarray(at - 4, at - 4 + size) : null;
}

export function blankBoxes(bytes: Uint8Array) {
  for (const type of LOCATION_BOXES) {
    for (const at of find(bytes, type)) {
      const box = boxAt(bytes, at, type.length > 4 ? MAX_METADATA_BYTES : MAX_LOCATION_BYTES);
      box?.fill(0, 8).set(new TextEncoder().encode("free"), 4);
    }
  }
  // Apple's devices write a text value, after its type and its language.
  for (const at of find(bytes, "data\0\0\0\x01")) {
    const value = boxAt(bytes, at, MAX_LOCATION_BYTES)?.subarray(16);
    if (value && ISO_6709.test(latin1(value))) value.fill(SPACE);
  }
}

/** Splits a file into its top-level boxes, without reading their content. */
export async function topLevelBoxes(file: Blob) {
  const boxes: { type: string; data: Blob }[] = [];
  for (let at = 0; at < file.size;) {
    const head = new Uint8Array(16);
    head.set(new Uint8Array(await file.slice(at, at + 16).arrayBuffer()));
    const stated = viewOf(head).getUint32(0);
    const size = stated === 1 ? Number(viewOf(head).getBigUint64(8)) : stated;
    const end = size < 8 || boxes.length >= MAX_TOP_LEVEL_BOXES ? file.size : at + size;
    boxes.push({ type: latin1(head.subarray(4, 8)), data: file.slice(at, end) });
    at = end;
  }
  return boxes;
}
