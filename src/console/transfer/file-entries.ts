// The formats that the console imports, which it tells apart by their content:
//   {"key": "a", "value": 1} {"key": "b", "value": 2}     an export, or lines made by hand
//   [{"key": "a", "value": 1}, {"key": "b", "value": 2}]
//   {"a": 1, "b": 2}
// The first and the last one both begin with an object. Its first members decide.

import { isEscaped, unescapedText } from '../../encoding/import/escaped-json.ts';
import { END, OPEN_BRACE, OPEN_BRACKET } from '../../encoding/import/json-splitter.ts';
import { members } from '../json/text.ts';
import { entryOf, OTHER_FORMATS, remedyFor, type Entry, type Members } from './entry.ts';
import { FileError } from './file-text.ts';
import { JsonReader } from './json-reader.ts';

interface Member {
  readonly line: number;
  readonly name: string;
  readonly value: string;
}

interface Item {
  readonly line: number;
  readonly members: Members;
}

/** A line of an export has at most this many members. */
const DECIDING_MEMBERS = 8;

/**
 * The keys of a file, one after the other. Throws a FileError, also at the end of an export that
 * was cut off.
 */
export async function* fileEntries(text: AsyncGenerator<Uint8Array>): AsyncGenerator<Entry> {
  const reader = new JsonReader(text);
  try {
    const first = await reader.peek();
    if (first === END) throw new FileError(null, 'The file is empty.');
    if (first === OPEN_BRACKET) yield* entriesOfItems(elementsOf(reader), false);
    else if (first === OPEN_BRACE) yield* entriesOfObjects(reader);
    else throw new FileError(reader.line, `expected JSON that begins with { or [. ${OTHER_FORMATS}`);
    await expectEnd(reader, OTHER_FORMATS);
  } finally {
    await text.return(undefined);
  }
}

async function* entriesOfObjects(reader: JsonReader): AsyncGenerator<Entry> {
  const { line } = reader;
  const rest = membersOf(reader);
  const first: Member[] = [];
  for (let next = await rest.next(); next.done !== true; next = await rest.next()) {
    if (next.value.name === 'header' && next.value.value.includes('"cluster_id"')) {
      throw new FileError(
        null,
        'This file is an export from etcd, which the console cannot import. Use “cairn import”.',
      );
    }
    if (first.push(next.value) > DECIDING_MEMBERS) break;
  }
  const found = new Map(first.map(({ name, value }) => [name, value]));
  if (first.length <= DECIDING_MEMBERS && isLine(found)) {
    yield* entriesOfItems(linesOf(reader, { line, members: found }), true);
    return;
  }
  yield* first.map(entryOfMember);
  for await (const member of rest) yield entryOfMember(member);
  await expectEnd(reader, remedyFor(found));
}

async function expectEnd(reader: JsonReader, remedy: string): Promise<void> {
  if ((await reader.peek()) === END) return;
  throw new FileError(
    reader.line,
    `found more data after the first JSON value; a file with several objects needs "key" in every line. ${remedy}`,
  );
}

function isLine(found: Members): boolean {
  const hasKey = ['key', 'keyBase64', 'delete'].some((name) => found.get(name)?.startsWith('"'));
  const isEnd = found.has('done') && (found.has('count') || found.has('error'));
  return hasKey || isEnd || (found.has('key') && found.has('value'));
}

function entryOfMember({ line, name, value }: Member): Entry {
  return { line, key: name, value, contentType: '', ttlSeconds: null, expiresAtMs: null };
}

/** `needsEnd`: lines with a `revision` come from an export, whose last line counts them. */
async function* entriesOfItems(items: AsyncIterable<Item>, needsEnd: boolean): AsyncGenerator<Entry> {
  let count = 0;
  let lastOfExport: number | null = null;
  for await (const { line, members: found } of items) {
    if (found.has('done')) {
      checkEnd(line, found, count);
      count = 0;
      lastOfExport = null;
      continue;
    }
    count++;
    if (found.has('revision')) lastOfExport = line;
    yield entryOf(line, found);
  }
  if (needsEnd && lastOfExport !== null) {
    const remedy = 'Export again, or write this part with “cairn import --partial”.';
    throw new FileError(lastOfExport, `the export was cut off here: its last line {"done":true} is missing. ${remedy}`);
  }
}

function checkEnd(line: number, end: Members, count: number): void {
  if (end.get('done') !== 'true') throw new FileError(line, 'the export was cut off here by an error. Export again.');
  if (end.get('count') === String(count)) return;
  throw new FileError(
    line,
    `the export's closing line counts ${end.get('count') ?? 'no'} keys, but the file has ${count}.`,
  );
}

async function* linesOf(reader: JsonReader, first: Item): AsyncGenerator<Item> {
  yield first;
  while ((await reader.peek()) !== END) yield await itemOf(reader);
}

async function* elementsOf(reader: JsonReader): AsyncGenerator<Item> {
  for await (const _ of reader.elements()) yield await itemOf(reader);
}

async function itemOf(reader: JsonReader): Promise<Item> {
  await reader.expect((byte) => byte === OPEN_BRACE, '{"key": …, "value": …}');
  const { line } = reader;
  const text = await reader.value();
  const found = members(text);
  const value = found.get('value');
  if (value !== undefined && isEscaped(text.slice(0, text.lastIndexOf(',"revision":'))))
    found.set('value', unescapedText(value));
  return { line, members: found };
}

async function* membersOf(reader: JsonReader): AsyncGenerator<Member> {
  for await (const { number, name } of reader.members()) {
    const value = await reader.value();
    const isPlain = !isEscaped(new TextDecoder().decode(await reader.blanks()));
    yield { line: number, name, value: isPlain ? value : unescapedText(value) };
  }
}
