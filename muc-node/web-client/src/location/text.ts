// Overwrites the coordinates and the names of places in XMP and IPTC data with spaces.
import { find, latin1, SPACE, viewOf } from "./bytes";

/** Drones have their own prefixes, and spell the names in their own way. */
const NAME =
  String.raw`[\w-]+:(?:GPS\w*|\w*(?:Latitude|Longt?itude|Altitude)|\w*Location(?:Created|Shown)?|` +
  String.raw`City|State|Country(?:Code)?)`;
/** UTF-8 has no byte 0xff, so a match cannot include the marker between two segments of a JPEG file. */
const PROPERTY = new RegExp(
  String.raw`(?<=\s)${NAME}\s*=\s*(?:"[^"<\xff]*"|'[^'<\xff]*')|<${NAME}\b[^<>\xff]*/>|<(${NAME})[\s>][^\xff]*?</\1\s*>`,
  "gi",
);
const MAX_XMP_BYTES = 16 << 20;
/** The datasets of IPTC's record 2 from "Content Location Code" to "Country Name". */
const PLACE_DATASETS = [26, 27, 90, 92, 95, 100, 101];

export function blankXmp(bytes: Uint8Array) {
  let end = 0;
  for (const start of find(bytes, "<rdf:RDF")) {
    if (start < end) continue;
    const rest = bytes.subarray(start, start + MAX_XMP_BYTES);
    const [length = rest.length] = find(rest, "</rdf:RDF");
    end = start + length;
    for (const match of latin1(rest.subarray(0, length)).matchAll(PROPERTY))
      rest.fill(SPACE, match.index, match.index + match[0].length);
  }
}

export function blankIptc(bytes: Uint8Array) {
  for (let at = 0; bytes[at] === 0x1c && at + 5 <= bytes.length;) {
    const end = at + 5 + viewOf(bytes).getUint16(at + 3);
    if (bytes[at + 1] === 2 && PLACE_DATASETS.includes(bytes[at + 2] ?? 0) && end <= bytes.length)
      bytes.fill(SPACE, at + 5, end);
    at = end;
  }
}

/** Finds IPTC data in the Photoshop resources of a JPEG file. */
export function blankResources(bytes: Uint8Array) {
  for (const start of find(bytes, "8BIM\x04\x04")) {
    // The resource's name has a length byte, and is padded to an even size.
    const data = start + 6 + (((bytes[start + 6] ?? 0) + 2) & ~1) + 4;
    if (data <= bytes.length) blankIptc(bytes.subarray(data, data + viewOf(bytes).getUint32(data - 4)));
  }
}
