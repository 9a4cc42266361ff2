// Many APIs return their records in a list inside an object, such as {"total_rows":2,"rows":[{"doc":{...}},...]}.
// `--records rows.doc` is the path to these records. The path leads through objects to the list, which is streamed, and
// may continue within each element of the list.

import { END, OPEN_BRACE, OPEN_BRACKET } from '../../../../encoding/import/json-splitter.ts';
import { UsageError } from '../../../exit-code.ts';
import type { RecordPiece } from './json-items.ts';
import { excerpt, MAX_NAMED_MEMBERS, membersOf, onlyFields } from './json-members.ts';
import { checked, inPiece, type JsonStream, type Piece } from './json-stream.ts';
import { fieldOf } from './record-key.ts';

/** How many objects may be around a list that is detected, or that is skipped without a limit on its size. */
export const MAX_LIST_DEPTH = 4;

/**
 * Stops before each list of the file, which the caller must read, and yields the rest of the path. Several lists or
 * objects may follow each other, as the pages of an API do.
 */
export async function* listsAt(json: JsonStream, path: string): AsyncGenerator<string> {
  do yield* listsInValue(json, path);
  while ((await json.peek()) !== END);
}

async function* listsInValue(json: JsonStream, path: string): AsyncGenerator<string> {
  if (path === '' || (await json.peek()) === OPEN_BRACKET) {
    yield path;
    return;
  }
  const { line } = json;
  const others: string[] = [];
  let isFound = false;
  for await (const { name } of json.members()) {
    // The path is not split, because a name may contain dots, as that of a DynamoDB table does.
    if (`${path}.`.startsWith(`${name}.`)) {
      isFound = true;
      const rest = path.slice(name.length + 1);
      if (rest === '') await json.expect((byte) => byte === OPEN_BRACKET, `an array in ${JSON.stringify(name)}`);
      yield* listsInValue(json, rest);
    } else {
      if (others.length <= MAX_NAMED_MEMBERS) others.push(name);
      await skipValue(json, 1);
    }
  }
  if (isFound) return;
  throw new UsageError(
    `line ${line}: --records needs the field ${JSON.stringify(path)}, but the object has ${onlyFields(others)}`,
  );
}

/** Validates a value in parts, because another list of the file may not fit into memory either. */
async function skipValue(json: JsonStream, depth: number): Promise<void> {
  const first = await json.peek();
  if (first === OPEN_BRACKET) {
    for await (const ordinal of json.elements()) checked(await json.piece(ordinal));
  } else if (first === OPEN_BRACE && depth < MAX_LIST_DEPTH) {
    for await (const _ of json.members()) await skipValue(json, depth + 1);
  } else checked(await json.piece());
}

/** The record at `path` within an element of the list. */
export function recordIn(element: Piece, path: string): RecordPiece {
  if (path === '') return element;
  return inPiece(element, () => {
    const members = membersOf(element.text);
    const text = fieldOf(members, { name: path, path: path.split('.') }, '--records');
    if (text[0] !== OPEN_BRACE) {
      throw new UsageError(`--records expected an object in ${JSON.stringify(path)}, found ${excerpt(text)}`);
    }
    return { ...element, text, outerId: members.get('_id') };
  });
}
