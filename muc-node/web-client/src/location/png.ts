// The metadata of a PNG file, whose chunks have checksums and may be compressed.
import { latin1, viewOf } from "./bytes";

export const PNG_SIGNATURE = "\x89PNG\r\n\x1a\n";
const METADATA_CHUNK = /^(eXIf|[tzi][ET]Xt)/;
/** The chunks that can hold a location in a form that cannot be edited in place. */
const ENCODED_CHUNK = /^.{4}(Raw profile type (exif|APP1|xmp|iptc|8bim)|exif:GPS)|^.{4}XML:com.adobe.xmp/;

function crc32(bytes: Uint8Array) {
  let crc = ~0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc >>> 0;
}

/** Returns the parts of the new file. */
export function blankPng(bytes: Uint8Array<ArrayBuffer>, blank: (metadata: Uint8Array) => void) {
  const parts = [];
  let kept = 0;
  for (let at = PNG_SIGNATURE.length; at + 12 <= bytes.length;) {
    const end = at + 12 + viewOf(bytes).getUint32(at);
    if (end > bytes.length) break;
    const chunk = bytes.subarray(at + 4, end - 4);
    const head = latin1(chunk.subarray(0, 32));
    if (ENCODED_CHUNK.test(head) && !head.startsWith("iTXtXML:com.adobe.xmp\0\0")) {
      parts.push(bytes.subarray(kept, at));
      kept = end;
    } else if (METADATA_CHUNK.test(head)) {
      blank(chunk);
      viewOf(bytes).setUint32(end - 4, crc32(chunk));
    }
    at = end;
  }
  return [...parts, bytes.subarray(kept)];
}
