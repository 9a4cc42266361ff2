// What the HTTP calls for many keys share: their bodies list keys, and each key has its own result.

import { CairnError, errorOrThrow, invalidRequest } from '../../../../base/errors.ts';
import { MAX_BATCH_KEYS, tooManyKeys } from '../../../../database/commands/write-limits.ts';
import type { JsonScanner } from '../../../../encoding/codec/json-scan.ts';
import { asCairnError, problemObject } from '../../problem.ts';
import type { HttpContext } from '../context.ts';
import type { Exchange } from '../exchange.ts';
import { reportUnexpected } from '../response/answer.ts';
import { checkedKeyLength } from './key.ts';

/** One key of a batch. A key with an `error` is not sent to the service. */
export interface RequestedKey {
  readonly key: string;
  readonly error: CairnError | null;
}

/**
 * Reads the body `{"keys":[...]}`. A key that is listed twice counts once, because the answer
 * has one member for each key.
 */
export function readKeyList(context: HttpContext, body: Uint8Array): RequestedKey[] {
  const { scanner } = context;
  const requested: RequestedKey[] = [];
  const seen = new Set<string>();
  let count = 0;
  let found = false;
  enterBody(scanner, body, '{"keys": ["key1", "key2"]}');
  while (scanner.nextMember()) {
    const name = scanner.name();
    if (found && name === 'keys') {
      throw invalidRequest('the body: "keys" appears twice');
    }
    if (name !== 'keys') {
      const remedy =
        name === 'fields' ? '; a batch get takes its fields in the URL, as in ?fields=title,owner.name' : '';
      throw invalidRequest(`the body: expected {"keys": [...]}, found ${JSON.stringify(name)}${remedy}`);
    }
    found = true;
    scanner.enterArray();
    while (scanner.nextElement()) {
      scanner.value();
      if (body[scanner.valueStart] !== 0x22) {
        throw invalidRequest(`keys[${count}]: expected a string, found another value`);
      }
      if (++count > MAX_BATCH_KEYS) throw tooManyKeys('more');
      const key = scanner.stringAt(scanner.valueStart, scanner.valueEnd);
      if (seen.has(key)) continue;
      seen.add(key);
      requested.push({ key, error: errorThrownBy(() => checkedKeyLength(key, 'the key')) });
    }
  }
  scanner.finish();
  scanner.release();
  if (!found) throw invalidRequest('the body: expected {"keys": [...]}, found no "keys"');
  return requested;
}

/** Begins to read a body that must be an object. The error for any other body, such as an array, shows `example`. */
export function enterBody(scanner: JsonScanner, body: Uint8Array, example: string): void {
  scanner.reset(body, 0, body.length);
  try {
    scanner.enterObject();
  } catch (error) {
    const { code, message, extra } = errorOrThrow(error);
    throw new CairnError(code, `${message}; send a body such as ${example}`, { cause: error, extra: extra ?? {} });
  }
}

export function errorThrownBy(check: () => void): CairnError | null {
  try {
    check();
    return null;
  } catch (error) {
    return asCairnError(error);
  }
}

export function errorText(exchange: Exchange, error: CairnError): string {
  reportUnexpected(exchange, error);
  return `{"error":${JSON.stringify(problemObject(error))}}`;
}
