// Recovers the exact text of a JSON value that encoding/codec/items/item-line.ts has escaped to fit it into a line.

const END_MARK = '\t \t  \t';
const [TAB, LINE_FEED, CARRIAGE_RETURN, SPACE] = [0x09, 0x0a, 0x0d, 0x20];

/** `text` ends with the white space that follows a value. */
export function isEscaped(text: string): boolean {
  return text.endsWith(END_MARK);
}

/** Takes a value with the white space around it, which ends with the end mark. Only white space changes. */
export function unescaped(text: Uint8Array): Uint8Array {
  const exact = new Uint8Array(text.length);
  let length = 0;
  for (let at = 0; at < text.length - END_MARK.length; at++) {
    let byte = text[at]!;
    // An editor may have left a tab that begins no escape.
    if (byte === TAB && text[at + 1]! <= SPACE) {
      if (text[++at] === SPACE) byte = LINE_FEED;
      else if (text[at + 1]! <= SPACE && text[++at] === TAB) byte = CARRIAGE_RETURN;
    }
    exact[length++] = byte;
  }
  return exact.subarray(0, length);
}

/** Takes a value without the white space around it. */
export function unescapedText(json: string): string {
  return new TextDecoder().decode(unescaped(new TextEncoder().encode(json + END_MARK)));
}
