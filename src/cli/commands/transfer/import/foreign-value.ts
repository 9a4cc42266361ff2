/** etcd and Consul store bytes without a content type, and print them in base64. */
import { fromBase64 } from '../../../../encoding/codec/base64.ts';
import { jsonProblem } from '../../../../encoding/codec/json-scan.ts';
import { UsageError } from '../../../exit-code.ts';
import { positionText, type Item, type Source } from './format.ts';
import { excerpt, membersOf, stringOf } from './json-members.ts';
import { inPiece, type JsonStream } from './json-stream.ts';

/** Returns the key and the value of an entry, or null for one that is left out. */
export type ReadEntry = (
  members: ReadonlyMap<string, Buffer>,
  warn: Source['warn'],
) => [string | Uint8Array, Buffer] | null;

/** Reads the array of entries that comes next. A value is stored as JSON if its bytes are JSON. */
export async function* foreignItems(json: JsonStream, source: Source, read: ReadEntry): AsyncGenerator<Item> {
  for await (const ordinal of json.elements()) {
    const piece = await json.piece(ordinal);
    const warn: Source['warn'] = (kind, text) => source.warn(kind, `${positionText(piece)}: ${text}`);
    const entry = inPiece(piece, () => read(membersOf(piece.text), warn));
    if (entry === null) continue;
    const [put, bytes] = entry;
    const isJson = bytes.length > 0 && jsonProblem(bytes, 0, bytes.length) === null;
    const operation = { put, bytes, contentType: isJson ? 'application/json' : 'application/octet-stream' };
    yield { number: piece.number, ordinal, bytes: piece.text.length, operation };
  }
}

export function base64Member(members: ReadonlyMap<string, Buffer>, name: string): Buffer {
  const text = stringOf(members.get(name));
  const bytes = text === null ? null : fromBase64(text);
  if (bytes !== null) return bytes;
  throw new UsageError(`expected base64 in "${name}", found ${excerpt(members.get(name))}`);
}
