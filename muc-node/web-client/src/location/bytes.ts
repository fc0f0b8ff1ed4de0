// Searches in binary data.

/** One character for each byte, so that the offsets of both agree. */
export const latin1 = (bytes: Uint8Array) => new TextDecoder("latin1").decode(bytes);

export const viewOf = (bytes: Uint8Array) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

const codesOf = (text: string) => [...text].map((character) => character.charCodeAt(0));

export const hasAt = (bytes: Uint8Array, at: number, text: string) =>
  codesOf(text).every((code, index) => bytes[at + index] === code);

/** The offsets at which `text` occurs. */
export function* find(bytes: Uint8Array, text: string) {
  const [first = 0, second] = codesOf(text);
  for (let at = bytes.indexOf(first); at >= 0; at = bytes.indexOf(first, at + 1)) {
    if (bytes[at + 1] === second && hasAt(bytes, at, text)) yield at;
  }
}

export const SPACE = 0x20;
