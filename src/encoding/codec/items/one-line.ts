import { CARRIAGE_RETURN, LINE_FEED, SPACE } from '../json-scan.ts';
import type { ByteWriter } from './byte-writer.ts';

/**
 * Puts the JSON written since `start` on one line. Values are stored verbatim, so they can contain line breaks between
 * tokens, which would end a server-sent event.
 */
export function makeOneLine(writer: ByteWriter, start: number): void {
  const bytes = writer.view();
  for (const lineBreak of [LINE_FEED, CARRIAGE_RETURN]) {
    for (let i = bytes.indexOf(lineBreak, start); i !== -1; i = bytes.indexOf(lineBreak, i + 1)) bytes[i] = SPACE;
  }
}
