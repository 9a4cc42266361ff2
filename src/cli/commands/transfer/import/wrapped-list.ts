// A file that is one object around a list of records is also a valid object of keys, or a single record. The import
// would store the whole list as one value, which is seldom meant. So it warns, and suggests a path for `--records`.

import { CairnError } from '../../../../base/errors.ts';
import { shellWord } from '../../../../encoding/text/shell-word.ts';
import { JsonScanner } from '../../../../encoding/codec/json-scan.ts';
import { printable } from '../../../terminal/output.ts';
import type { ReadOptions } from './format.ts';
import type { FormatName } from './formats.ts';
import { KeyTemplate } from './key-template.ts';
import { firstObject } from './json-members.ts';
import { HEAD_BYTES, KEY_MEMBERS } from './recognise.ts';
import { MAX_LIST_DEPTH } from './record-lists.ts';

interface List {
  readonly path: string;
  readonly start: number;
  end: number;
}

/** A smaller list is taken for one value among others. */
const MIN_SHARE = 1 / 4;
/** Matches from the end of a member's name to the first brace of an object, or of a list of objects. */
const OBJECT_OR_LIST = /"\s*:\s*(\[\s*)?\{/y;
/** The start of a list shows where CouchDB, Elasticsearch and DynamoDB have their records and ids. */
const KNOWN_LISTS = [
  { pattern: /"rev"\s*:[^]*"doc"\s*:\s*\{/, inner: '.doc', id: '_id' },
  { pattern: /"_source"\s*:\s*\{/, inner: '._source', id: '_id' },
  { pattern: /"PutRequest"\s*:\s*\{/, inner: '.PutRequest.Item', id: 'id.S' },
  { pattern: /\{\s*"[SN]"\s*:\s*"/, inner: '', id: 'id.S' },
];
const SAMPLE_BYTES = 2000;

/** `head`: the first HEAD_BYTES of the text, or all of it. `format` is the detected format. */
export function wrappedListWarning(head: Buffer, format: FormatName, { key }: ReadOptions): string | null {
  if (format !== 'object' && format !== 'lines') return null;
  const { names, rest } = firstObject(head);
  const isOneObject = rest === null ? head.length >= HEAD_BYTES : rest.toString().trim() === '';
  // An object that has its own key is a record, such as an order with a list of articles.
  const keyNames = key === undefined ? KEY_MEMBERS : new KeyTemplate(key).members.map(({ path }) => path[0]);
  if (!isOneObject || names.some((name) => keyNames.includes(name))) return null;
  const text = head.toString('latin1');
  const list = listsOf(head, text).toSorted((a, b) => b.end - b.start - (a.end - a.start))[0];
  if (list === undefined || list.end - list.start < MIN_SHARE * text.trimEnd().length) return null;
  const sample = text.slice(list.start, Math.min(list.end, list.start + SAMPLE_BYTES));
  const { inner, id } = KNOWN_LISTS.find(({ pattern }) => pattern.test(sample)) ?? { inner: '', id: 'id' };
  const keyExample = key === undefined ? ` and a key such as --key 'record:{${id}}'` : '';
  return (
    `the file is one object around a list of records, ${JSON.stringify(list.path)}, which is not split into keys. ` +
    `To import each record, pass --records ${printable(shellWord(list.path + inner))}${keyExample}. ` +
    `--format ${format} silences this warning`
  );
}

/** Finds the lists of objects in the first object. `text` has a character for each byte of `head`. */
function listsOf(head: Buffer, text: string): List[] {
  const scanner = new JsonScanner();
  const lists: List[] = [];
  const visitObject = (parents: readonly string[]): void => {
    scanner.enterObject();
    while (scanner.nextMember()) {
      OBJECT_OR_LIST.lastIndex = scanner.nameEnd;
      const match = OBJECT_OR_LIST.exec(text);
      const path = [...parents, scanner.name()];
      if (match?.[1] !== undefined) {
        // The list keeps this end if the head cuts it off.
        const list = { path: path.join('.'), start: scanner.nameEnd, end: head.length };
        lists.push(list);
        scanner.value();
        list.end = scanner.valueEnd;
      } else if (match !== null && path.length < MAX_LIST_DEPTH) visitObject(path);
      else scanner.value();
    }
  };
  try {
    scanner.reset(head, 0, head.length);
    visitObject([]);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
  }
  return lists;
}
