export type TextEncoding = 'UTF-8' | 'UTF-16LE' | 'UTF-16BE' | 'UTF-32';

/** `encodingOf` looks at this many bytes. */
export const ENCODING_HEAD_BYTES = 4;

/**
 * The encoding of a text by its first bytes, and the length of its byte order mark. Without a mark,
 * the zero bytes of the first characters give UTF-16 and UTF-32 away (RFC 4627, section 3).
 */
export function encodingOf(head: Uint8Array): { readonly encoding: TextEncoding; readonly markBytes: number } {
  const [a, b, c, d] = head;
  if (a === 0xef && b === 0xbb && c === 0xbf) return { encoding: 'UTF-8', markBytes: 3 };
  if (a === 0xff && b === 0xfe && c === 0 && d === 0) return { encoding: 'UTF-32', markBytes: 4 };
  if (a === 0 && b === 0 && c === 0xfe && d === 0xff) return { encoding: 'UTF-32', markBytes: 4 };
  if (a === 0xff && b === 0xfe) return { encoding: 'UTF-16LE', markBytes: 2 };
  if (a === 0xfe && b === 0xff) return { encoding: 'UTF-16BE', markBytes: 2 };
  if (b === 0 && c === 0 && (a === 0) !== (d === 0) && d !== undefined) return { encoding: 'UTF-32', markBytes: 0 };
  if (isAscii(a) && b === 0 && (d ?? 0) === 0) return { encoding: 'UTF-16LE', markBytes: 0 };
  if (a === 0 && isAscii(b) && (c ?? 0) === 0) return { encoding: 'UTF-16BE', markBytes: 0 };
  return { encoding: 'UTF-8', markBytes: 0 };
}

function isAscii(byte = 0): boolean {
  return byte > 0 && byte < 0x80;
}
