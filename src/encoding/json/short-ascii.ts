/** Holds the last text of `encodeShortAscii`. */
export const SHORT_ASCII: Buffer = Buffer.allocUnsafeSlow(32);

/** Returns the length, or -1 for any other text. For a name or a number, `Buffer.from` takes several times as long. */
export function encodeShortAscii(text: string): number {
  if (text.length > SHORT_ASCII.length) return -1;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return -1;
    SHORT_ASCII[i] = code;
  }
  return text.length;
}
