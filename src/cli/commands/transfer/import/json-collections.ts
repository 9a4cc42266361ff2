/**
 * A file that is one JSON array of items, or one object of keys. Neither is ever in memory as a
 * whole.
 */
import { END } from '../../../../encoding/import/json-splitter.ts';
import { UsageError } from '../../../exit-code.ts';
import type { Item, ReadOptions, Source } from './format.ts';
import { itemOf, itemParser, jsonPut } from './json-items.ts';
import { checked, inPiece, JsonStream, mistakeIn } from './json-stream.ts';
import { listsAt, recordIn } from './record-lists.ts';

export async function* readArray(source: Source, options: ReadOptions): AsyncGenerator<Item> {
  const json = new JsonStream(source.chunks);
  const parse = itemParser(source, options);
  for await (const innerPath of listsAt(json, options.records ?? '')) {
    let count = 0;
    for await (const ordinal of json.elements()) {
      const piece = recordIn(await json.piece(ordinal), innerPath);
      const parsed = parse(piece);
      if ('operation' in parsed) {
        count++;
        yield itemOf(piece, parsed);
        continue;
      }
      // `jq --slurp` makes an array of an export.
      if (parsed.count !== count) {
        throw mistakeIn(
          piece,
          new UsageError(`the export should have ${parsed.count} items before this closing item, but has ${count}`),
        );
      }
      count = 0;
    }
  }
}

export async function* readObject(source: Source, { format }: ReadOptions): AsyncGenerator<Item> {
  const json = new JsonStream(source.chunks);
  for (;;) {
    for await (const { name, number, ordinal } of json.members()) {
      const piece = await json.piece(ordinal);
      const value = checked(piece);
      const operation = inPiece(piece, () => jsonPut(name, value));
      yield { ...itemOf(piece, { operation }), number, bytes: name.length + value.length };
    }
    if ((await json.peek()) === END) return;
    if (format === undefined) throw severalObjects(json.line);
  }
}

export function severalObjects(line: number): UsageError {
  return new UsageError(
    `line ${line}: expected objects with "key" and "value", found several without. ` +
      `If these are records, name their key: --key 'user:{id}', or '{_id}' for MongoDB. If the member names are keys, use --format object`,
  );
}
