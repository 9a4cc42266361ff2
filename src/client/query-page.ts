// A page of a query is one JSON text. One `JSON.parse` of the whole page costs half as much as one for each value, and
// its results share no memory with the page. But it rounds large integers, and loses the stored text. So raw items, and
// the pages that have such an integer, are cut out of the text instead.

import { mayBeRounded } from '../base/bigint-json.ts';
import { decodeText } from '../base/decode-text.ts';
import { CairnError } from '../base/errors.ts';
import { parseJsonText } from '../base/parse-json.ts';
import { JsonScanner } from '../encoding/codec/json-scan.ts';
import { ClientError } from './errors.ts';
import { JSON_TYPE, namedItem, NO_BYTES } from './fields.ts';
import { keyedResult } from './keyed-result.ts';
import type { KeyItem } from './query-types.ts';
import type { Page, RangeItem, RawRangeItem } from './results.ts';

const SPACE = 0x20;

/** Throws `protocol_error`. */
export type PageReader<Item> = (json: Uint8Array) => Page<Item>;

interface ItemJson {
  readonly key?: unknown;
  readonly keyBase64?: unknown;
  /** Missing with `keysOnly`. */
  readonly value?: unknown;
  readonly revision: number;
  readonly expiresAt?: string;
}

export function parsedPage<T>(json: Uint8Array): Page<RangeItem<T> | KeyItem> {
  let page: Partial<Page<ItemJson>> | null;
  try {
    page = parseJsonText(decodeText(json, 'utf8')) as typeof page;
  } catch (error) {
    throw error instanceof SyntaxError ? noPage(`invalid JSON (${error.message})`) : error;
  }
  const { items, revision = 0, cursor = null } = page ?? {};
  if (!Array.isArray(items)) throw noPage('no items');
  if (cursor !== null && typeof cursor !== 'string') throw noPage('a cursor that is no string');
  let raw: Page<RawRangeItem> | undefined;
  const itemOf = (item: ItemJson, i: number): RangeItem<T> | KeyItem =>
    mayBeRounded(item?.value) ? namedItem((raw ??= rawPage(json)).items[i]!) : parsedItem(item);
  return { items: items.map(itemOf), revision, cursor };
}

function parsedItem<T>(json: ItemJson): RangeItem<T> | KeyItem {
  const text = json?.key ?? json?.keyBase64;
  if (typeof text !== 'string' || !(json.revision > 0)) throw noPage('an item without a key or a revision');
  const { value, revision, expiresAt } = json;
  const isText = text === json.key;
  const keyBytes = new Uint8Array(Buffer.from(text, isText ? 'utf8' : 'base64'));
  const key = isText ? text : decodeText(keyBytes, 'utf8');
  const item = value === undefined ? { key, keyBytes, revision } : { key, keyBytes, value, revision };
  return keyedResult(expiresAt === undefined ? item : Object.assign(item, { expiresAt: new Date(expiresAt) }));
}

/** With `keysOnly`, the `bytes` of the items are empty. */
export function rawPage(json: Uint8Array): Page<RawRangeItem> {
  const scanner = new JsonScanner();
  let items: RawRangeItem[] | null = null;
  let cursor: string | null = null;
  let revision = 0;
  try {
    scanner.reset(json, 0, json.length);
    for (scanner.enterObject(); scanner.nextMember();) {
      const name = scanner.name();
      if (name === 'items') {
        items = [];
        for (scanner.enterArray(); scanner.nextElement();) items.push(readItem(scanner, json));
      } else if (name === 'cursor') cursor = readString(scanner);
      else {
        scanner.value();
        if (name === 'revision') revision = Number(scanner.valueText());
      }
    }
    scanner.finish();
  } catch (error) {
    throw error instanceof CairnError ? noPage(error.message) : error;
  }
  if (items === null) throw noPage('no items');
  return { items, revision, cursor };
}

function readItem(scanner: JsonScanner, json: Uint8Array): RawRangeItem {
  let keyBytes: Uint8Array | null = null;
  let bytes = NO_BYTES;
  let revision = 0;
  let expiresAt: Date | null = null;
  for (scanner.enterObject(); scanner.nextMember();) {
    const name = scanner.name();
    if (name === 'key') keyBytes = new Uint8Array(Buffer.from(readString(scanner), 'utf8'));
    else if (name === 'keyBase64') keyBytes = new Uint8Array(Buffer.from(readString(scanner), 'base64'));
    else if (name === 'expiresAt') expiresAt = new Date(readString(scanner));
    else {
      scanner.value();
      if (name === 'value') bytes = storedText(json, scanner);
      else if (name === 'revision') revision = Number(scanner.valueText());
    }
  }
  if (keyBytes === null || !(revision > 0)) throw noPage('an item without a key or a revision');
  return { keyBytes, bytes, contentType: JSON_TYPE, revision, ...(expiresAt && { expiresAt }) };
}

/** A node adds no white space to a page, so any space around the value is stored. A view would keep the page in memory. */
function storedText(json: Uint8Array, { valueStart: start, valueEnd: end }: JsonScanner): Uint8Array {
  while (json[start - 1]! <= SPACE) start--;
  while (json[end]! <= SPACE) end++;
  return Uint8Array.prototype.slice.call(json, start, end);
}

function readString(scanner: JsonScanner): string {
  scanner.value();
  const value: unknown = JSON.parse(scanner.valueText());
  if (typeof value !== 'string') throw noPage(`${scanner.valueText().slice(0, 40)} in place of a string`);
  return value;
}

function noPage(what: string): ClientError {
  return new ClientError(
    'protocol_error',
    `the node's response to the query is invalid: found ${what}`,
    'not_executed',
  );
}
