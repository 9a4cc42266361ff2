
import { CairnError } from '../base/errors.js';
import { JsonScanner } from '../encoding/codec/json-scan.js';
import { ClientError } from './errors.js';
import { JSON_TYPE, NO_BYTES } from './fields.js';
import type { RawRangeItem } from './results.js';

export interface QueryPage {
  /** With `keysOnly` their `bytes` are empty. */
  readonly items: readonly RawRangeItem[];
  /** Null on the last page. */
  readonly cursor: string | null;
}

/** Reads the JSON of a page without JSON.parse, which would round the numbers in values. Throws `protocol_error`. */
export function readQueryPage(json: Uint8Array): QueryPage {
  const scanner = new JsonScanner();
  let items: RawRangeItem[] | null = null;
  let cursor: string | null = null;
  try {
    scanner.reset(json, 0, json.length);
    for (scanner.enterObject(); scanner.nextMember();) {
      const name = scanner.name();
      if (name === 'items') {
        items = [];
        for (scanner.enterArray(); scanner.nextElement();) items.push(readItem(scanner, json));
      } else if (name === 'cursor') cursor = readString(scanner);
      else scanner.value();
    }
    scanner.finish();
  } catch (error) {
    throw error instanceof CairnError ? noPage(error.message) : error;
  }
  if (items === null) throw noPage('no items');
  return { items, cursor };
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
      // A view would keep the whole page in memory.
      if (name === 'value') bytes = Uint8Array.prototype.slice.call(json, scanner.valueStart, scanner.valueEnd);
      else if (name === 'revision') revision = Number(scanner.valueText());
    }
  }
  if (keyBytes === null || !(revision > 0)) throw noPage('an item without a key or a revision');
  return { keyBytes, bytes, contentType: JSON_TYPE, revision, ...(expiresAt && { expiresAt }) };
}

function readString(scanner: JsonScanner): string {
  scanner.value();
  const value: unknown = JSON.parse(scanner.valueText());
  if (typeof value !== 'string') throw noPage(`${scanner.valueText().slice(0, 40)} in place of a string`);
  return value;
}

function noPage(what: string): ClientError {
  return new ClientError('protocol_error', `expected a page of a query in the answer, found ${what}`, 'not_executed');
}
