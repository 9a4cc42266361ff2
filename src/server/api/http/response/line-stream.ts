import type { ByteWriter } from '../../../../encoding/codec/items/byte-writer.ts';
import { asCairnError, problemObject } from '../../problem.ts';
import type { Exchange } from '../exchange.ts';
import { commonHeaders, reportUnexpected } from './answer.ts';
import { BodyStream } from './body-stream.ts';

/** About how much is collected before it is sent. */
export const CHUNK_BYTES = 128 << 10;

/**
 * Sends JSON objects, one a line, as fast as the client reads. `write` puts them into the writer
 * and calls `flush` now and then; when that resolves with false, the client has gone. The last line
 * has `"done":true`. A stream without it is incomplete. `ReaderTimeout` disconnects a client that
 * has stopped reading, which ends its scan.
 */
export async function streamLines(
  exchange: Exchange,
  writer: ByteWriter,
  moreHeaders: string,
  write: (flush: () => Promise<boolean>) => Promise<void>,
  onProgress: () => void = () => undefined,
): Promise<void> {
  const stream = new BodyStream(exchange, {
    begin: () =>
      `application/x-ndjson${exchange.context.dataHeaders(-1)}${commonHeaders(exchange)}` +
      `\r\nX-Content-Type-Options: nosniff${moreHeaders}`,
    onProgress,
  });
  const flush = async (): Promise<boolean> => {
    if (writer.length >= CHUNK_BYTES / 2) {
      await stream.send(writer.view());
      writer.reset();
    }
    if (exchange.interruption !== null) throw exchange.interruption;
    return exchange.isOpen;
  };

  try {
    await write(flush);
  } catch (error) {
    // Before the first byte this is an ordinary error answer. After it, the last line is the error.
    if (!stream.hasBegun) throw error;
    reportUnexpected(exchange, error);
    if (!exchange.isOpen) return;
    const known = asCairnError(error);
    exchange.reportParts([known]);
    const problem = { ...problemObject(known), requestId: exchange.requestId };
    writer.utf8(`${JSON.stringify({ done: false, error: problem })}\n`);
  }
  await stream.end(writer.view());
}
