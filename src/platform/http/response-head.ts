// The text of a response's head. Each character stands for one byte, so the text is written as Latin-1.

const PLAIN_LINES = /^[\t -~]*(?:\r\n[\w-]+: [\t -~]*)*$/;
/** Control characters, and line breaks that do not begin a header. */
const FORBIDDEN = /\r\n(?![\w!#$%&'*+.^`|~-]+: )|\r(?!\n)|(?<!\r)\n|[^\t\r\n -~\x80-\xff]/g;

/** Encodes lines that are separated by CRLF as UTF-8. No content of `lines` can end the head. */
export function headLines(lines: string): string {
  return PLAIN_LINES.test(lines) ? lines : Buffer.from(lines).toString('latin1').replace(FORBIDDEN, ' ');
}

let dateSecond = 0;
let dateAndEmptyLine = Buffer.alloc(0);

/** A line break, the Date header and the empty line. The date is formatted once a second. */
export function endOfHead(): Uint8Array {
  const second = Math.floor(Date.now() / 1000);
  if (second !== dateSecond) {
    dateSecond = second;
    dateAndEmptyLine = Buffer.from(`\r\nDate: ${new Date(second * 1000).toUTCString()}\r\n\r\n`);
  }
  return dateAndEmptyLine;
}
