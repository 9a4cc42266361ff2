import type { ByteWriter } from './byte-writer.js';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const SPACE = 0x20;

/**
 * Makes one line of the JSON that was written from `start` on. Values are stored as they came.
 * Their line breaks are only space between tokens, but would end the line or the event.
 */
export function makeOneLine(writer: ByteWriter, start: number): void {
  const bytes = writer.view();
  for (const lineBreak of [LINE_FEED, CARRIAGE_RETURN]) {
    for (let i = bytes.indexOf(lineBreak, start); i !== -1; i = bytes.indexOf(lineBreak, i + 1)) bytes[i] = SPACE;
  }
}
