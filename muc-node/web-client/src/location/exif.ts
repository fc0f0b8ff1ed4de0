// Removes the GPS directory from Exif data, which has the structure of a TIFF file.
import { find, hasAt, viewOf } from "./bytes";
import { blankIptc } from "./text";

const GPS_TAG = 0x8825;
const EXIF_TAG = 0x8769;
const IPTC_TAG = 0x83bb;
const HEADER_BYTES = 8;
const ENTRY_BYTES = 12;
const MAX_ENTRIES = 1000;
/** The size of one value, by the number of its type. */
const TYPE_BYTES = [0, 1, 1, 2, 4, 8, 1, 1, 2, 4, 8, 4, 8, 4];

class Tiff {
  readonly #view: DataView;

  constructor(private readonly bytes: Uint8Array) {
    this.#view = viewOf(bytes);
  }

  get #isLittleEndian() {
    return hasAt(this.bytes, 0, "II");
  }

  #short(at: number) {
    return at + 2 <= this.bytes.length ? this.#view.getUint16(at, this.#isLittleEndian) : 0;
  }

  #long(at: number) {
    return at + 4 <= this.bytes.length ? this.#view.getUint32(at, this.#isLittleEndian) : 0;
  }

  get firstDirectory() {
    return this.#long(4);
  }

  /** The offsets of a directory's entries. An offset that leads to no directory has none. */
  #entries(directory: number) {
    const count = this.#short(directory);
    if (directory < HEADER_BYTES || count > MAX_ENTRIES) return [];
    const entries = Array.from({ length: count }, (_, index) => directory + 2 + index * ENTRY_BYTES);
    return entries.filter((entry) => entry + ENTRY_BYTES <= this.bytes.length);
  }

  /** The values that do not fit in the entry itself. */
  #values(entry: number) {
    const size = (TYPE_BYTES[this.#short(entry + 2)] ?? 0) * this.#long(entry + 4);
    const start = this.#long(entry + 8);
    const isOutside = size > 4 && start >= HEADER_BYTES && start + size <= this.bytes.length;
    return this.bytes.subarray(start, isOutside ? start + size : start);
  }

  #isPointer(entry: number, tag: number) {
    return this.#short(entry) === tag && TYPE_BYTES[this.#short(entry + 2)] === 4 && this.#long(entry + 4) === 1;
  }

  blankDirectory(directory: number) {
    const entries = this.#entries(directory);
    for (const entry of entries) this.#values(entry).fill(0);
    if (entries.length > 0) this.bytes.fill(0, directory, directory + 2 + entries.length * ENTRY_BYTES);
  }

  removeLocation() {
    const directories = new Set([this.firstDirectory]);
    for (const directory of directories) {
      const entries = this.#entries(directory);
      if (entries.length === 0) continue;
      const end = directory + 2 + entries.length * ENTRY_BYTES + 4;
      directories.add(this.#long(end - 4));
      for (const entry of entries.reverse()) {
        if (this.#isPointer(entry, EXIF_TAG)) directories.add(this.#long(entry + 8));
        if (this.#short(entry) === IPTC_TAG) blankIptc(this.#values(entry));
        if (!this.#isPointer(entry, GPS_TAG)) continue;
        this.blankDirectory(this.#long(entry + 8));
        this.bytes.copyWithin(entry, entry + ENTRY_BYTES, end).fill(0, end - ENTRY_BYTES, end);
        this.#view.setUint16(directory, this.#short(directory) - 1, this.#isLittleEndian);
      }
    }
  }
}

/** The raw formats of Olympus and Panasonic differ from TIFF only in their signature. */
export const TIFF_SIGNATURES = ["II*\0", "MM\0*", "IIRO", "IIRS", "MMOR", "IIU\0"];

/** In a JPEG file, a wrong offset must not lead out of the segment and into the picture. */
function endOf(bytes: Uint8Array, start: number) {
  const isSegment = hasAt(bytes, start - 10, "\xff\xe1") && hasAt(bytes, start - 6, "Exif");
  return isSegment ? start - 8 + viewOf(bytes).getUint16(start - 8) : bytes.length;
}

export function blankExif(bytes: Uint8Array) {
  for (const signature of TIFF_SIGNATURES) {
    for (const start of find(bytes, signature)) {
      const tiff = new Tiff(bytes.subarray(start, endOf(bytes, start)));
      // Canon's CR3 has the GPS directory in a box of its own.
      if (hasAt(bytes, start - 4, "CMT4")) tiff.blankDirectory(tiff.firstDirectory);
      else tiff.removeLocation();
    }
  }
}
