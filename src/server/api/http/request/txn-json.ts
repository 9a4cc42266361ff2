import { BACKSLASH, OPEN_BRACE, OPEN_BRACKET } from '../../../../encoding/codec/json-scan.ts';
import { invalidRequest, CairnError, errorOrThrow } from '../../../../base/errors.ts';
import type { Revision } from '../../../../base/times.ts';
import type { JsonScanner } from '../../../../encoding/codec/json-scan.ts';
import {
  NEVER,
  type Compare,
  type CompareOperator,
  type Expiry,
  type Patch,
  type Put,
  type Txn,
  type TxnOperation,
} from '../../../../database/commands/command.ts';
import { inList } from '../../../../database/commands/evaluate-txn.ts';
import { hashKey, type Key } from '../../../../database/commands/key.ts';
import { upsertProblem } from '../../../../database/commands/patch.ts';
import { rangeCompareOf } from '../../../../database/commands/range-compare.ts';
import { lengthProblem } from '../../../../database/commands/txn.ts';
import { prefixed, throwIf } from '../../problem.ts';
import { JsonMembers, quoted } from './json-members.ts';
import { checkedKeyLength, keyBytes } from './key.ts';
import { RANGE_MEMBERS, rangeOf } from './range-members.ts';
import { parseTtl, secondsOfJson } from './ttl.ts';

const EXPECTED = 'expected {"compare": [...], "success": [...], "failure": [...]}';
const OPERATORS: readonly CompareOperator[] = ['=', '!=', '<', '<=', '>', '>='];
/** A transaction that is not rejected is scanned twice, and the scan does not limit the length of the lists. */
const MAX_SKIMMED_BYTES = 16 << 10;
const NO_PATCH = Buffer.from('{}');

/**
 * Reads a transaction as POST /api/v1/kv/txn and `cairn txn` take it. Values are views of `body`,
 * with the text that came. Throws errors that name the entry, such as `success[2]`.
 */
export function parseTxn(scanner: JsonScanner, body: Uint8Array, partitionCount: number): Txn {
  const compares: Compare[] = [];
  const success: TxnOperation[] = [];
  const failure: TxnOperation[] = [];
  const seen = new Set<string>();
  scanner.reset(body, 0, body.length);
  inEnvelope(() => scanner.enterObject());
  while (scanner.nextMember()) {
    const name = scanner.name();
    if (name !== 'compare' && name !== 'success' && name !== 'failure') {
      throw invalidRequest(`${EXPECTED}, found a member ${quoted(name)}`);
    }
    if (seen.has(name)) throw invalidRequest(`the member "${name}" appears twice`);
    seen.add(name);
    inEnvelope(() => scanner.enterArray());
    eachElement(scanner, name, () => {
      const members = new Members(partitionCount).read(scanner, body, NAMES);
      if (name === 'compare') compares.push(compareOf(members));
      else (name === 'success' ? success : failure).push(operationOf(members));
    });
  }
  scanner.finish();
  scanner.release();
  throwIf(lengthProblem(compares.length, success.length, failure.length));
  return { kind: 'txn', compares, success, failure };
}

/**
 * Finds the keys of a transaction, in the order of `keysOf`, at a fraction of the cost of `parseTxn`. Returns no keys
 * if the transaction only reads, if an append decides its route, or if it needs the parser. In a valid transaction without
 * escapes, the first letter identifies each list, the members "key" and "op", and the operations "get" and "append".
 */
export function skimWritingTxn(scanner: JsonScanner, body: Uint8Array, partitionCount: number): Key[] {
  if (body.length > MAX_SKIMMED_BYTES || body.includes(BACKSLASH)) return [];
  const letterAt = (at: number): string => String.fromCharCode(body[at]!);
  const [compare, success, failure]: [Key[], Key[], Key[]] = [[], [], []];
  let writes = false;
  scanner.reset(body, 0, body.length);
  try {
    for (scanner.enterObject(); scanner.nextMember();) {
      const list = letterAt(scanner.nameStart);
      const keys = list === 'c' ? compare : list === 's' ? success : failure;
      for (scanner.enterArray(); scanner.nextElement();) {
        for (scanner.enterObject(); scanner.nextMember();) {
          const member = letterAt(scanner.nameStart);
          scanner.value();
          const start = scanner.valueStart + 1;
          if (member === 'k') keys.push(hashKey(body.subarray(start, scanner.valueEnd - 1), partitionCount));
          else if (member === 'o' && letterAt(start) === 'a') return [];
          else if (member === 'o' && keys !== compare) writes ||= letterAt(start) !== 'g';
        }
      }
    }
  } catch {
    // The parser reports the error with its position.
    writes = false;
  }
  scanner.release();
  return writes ? [...compare, ...success, ...failure] : [];
}

/** Adds the expected form of the whole to an error. */
function inEnvelope(enter: () => void): void {
  try {
    enter();
  } catch (error) {
    throw prefixed(`${EXPECTED}; `, errorOrThrow(error));
  }
}

/** Reads a list, and adds the position of an element to its error. */
function eachElement(scanner: JsonScanner, name: string, read: () => void): void {
  for (let position = 0; scanner.nextElement(); position++) {
    throwIf(lengthProblem(position + 1));
    try {
      read();
    } catch (error) {
      throw error instanceof CairnError ? inList(error, name, position) : error;
    }
  }
}

function compareOf(members: Members): Compare {
  if (members.has('unchangedSince') || RANGE_MEMBERS.some((name) => members.has(name))) {
    members.check('a compare of a range', ['unchangedSince'], RANGE_MEMBERS);
    return members.range(members.wholeNumber('unchangedSince', 1));
  }
  if (members.has('revision')) {
    members.check('a compare', ['key', 'revision']);
    return { target: 'revision', key: members.key(), operator: '=', revision: members.revision('revision') };
  }
  if (members.has('exists')) {
    members.check('a compare', ['key', 'exists']);
    return { target: 'exists', key: members.key(), exists: members.flag('exists') };
  }
  if (members.has('filter')) {
    members.check('a compare', ['key', 'filter']);
    return { target: 'filter', key: members.key(), filter: members.source('filter') };
  }
  if (!members.has('key')) throw invalidRequest('the member "key" is missing');
  const target = members.oneOf('target', ['revision', 'value', 'exists', 'path']);
  const hasPath = target === 'path';
  members.check(`a compare of the target ${target}`, ['key', 'target', ...(hasPath ? ['path'] : []), 'op', 'value']);
  const key = members.key();
  if (target === 'exists') {
    const isEqual = members.oneOf('op', ['=', '!=']) === '=';
    return { target, key, exists: members.flag('value') === isEqual };
  }
  const operator = members.oneOf('op', OPERATORS);
  if (target === 'revision') return { target, key, operator, revision: members.revision('value') };
  return { target: 'value', key, operator, value: members.json('value'), path: hasPath ? members.text('path') : '' };
}

function operationOf(members: Members): TxnOperation {
  const op = members.oneOf('op', ['put', 'delete', 'get', 'patch', 'update', 'increment', 'append', 'touch']);
  switch (op) {
    case 'put':
      members.check('a put', ['op', 'key', 'value'], ['ttl']);
      return putOfMembers(members, members.key());
    case 'append':
      members.check('an append', ['op', 'prefix', 'counter', 'value'], ['ttl']);
      return { kind: op, key: members.key('counter'), put: putOfMembers(members, members.key('prefix')) };
    case 'delete':
      members.check('a delete', ['op', 'key']);
      return { kind: op, key: members.key(), condition: null };
    case 'get':
      members.check('a get', ['op', 'key']);
      return { kind: op, key: members.key() };
    case 'patch':
    case 'update': {
      members.check(op === 'patch' ? 'a patch' : 'an update', ['op', 'key', op], ['upsert', 'ttl']);
      const patch = {
        kind: 'patch',
        key: members.key(),
        format: op === 'update' ? op : patchFormat(members),
        patch: members.json(op),
        ...(members.has('upsert') && { upsert: members.flag('upsert') }),
        expiry: members.has('ttl') ? renewalOf(members) : null,
        condition: null,
      } as const;
      throwIf(upsertProblem(patch));
      return patch;
    }
    case 'increment': {
      members.check('an increment', ['op', 'key'], ['path', 'by', 'createParents', 'ttl']);
      const by = members.has('by') ? members.wholeNumber('by', -Number.MAX_SAFE_INTEGER) : 1;
      const key = members.key();
      const createParents = members.has('createParents') && members.flag('createParents');
      const increment = {
        kind: op,
        key,
        path: members.optionalText('path') ?? '',
        by,
        ...(createParents && { createParents }),
      };
      return members.has('ttl') ? { ...increment, ttlSeconds: parseTtl(members.source('ttl')) } : increment;
    }
    case 'touch':
      members.check('a touch', ['op', 'key', 'ttl']);
      return {
        kind: 'patch',
        key: members.key(),
        format: 'merge',
        patch: NO_PATCH,
        expiry: renewalOf(members),
        condition: null,
      };
  }
}

/** With a ttl of 0 the key never expires, as with PATCH. */
function renewalOf(members: Members): Expiry {
  const ttl = members.source('ttl');
  return expiryOf(secondsOfJson(ttl) === 0 ? 0 : parseTtl(ttl));
}

function putOfMembers(members: Members, key: Key): Put & { readonly condition: null } {
  const expiry = members.has('ttl') ? expiryOf(parseTtl(members.source('ttl'))) : NEVER;
  return { kind: 'put', key, value: members.json('value'), contentType: '', expiry, condition: null };
}

function patchFormat(members: Members): Patch['format'] {
  const [first] = members.json('patch');
  if (first === OPEN_BRACE) return 'merge';
  if (first === OPEN_BRACKET) return 'json';
  throw members.wrong('patch', 'an object (merge patch) or an array (JSON patch)');
}

function expiryOf(ttlSeconds: number): Expiry {
  return { ttlSeconds, expiresAtMs: 0 };
}

/** All names that some entry has. */
const NAMES: ReadonlySet<string> = new Set([
  ...['key', 'target', 'path', 'op', 'value', 'revision', 'exists', 'filter', 'ttl', 'patch', 'update', 'upsert'],
  ...['by', 'createParents', 'counter', 'prefix', 'startKey', 'endKey', 'unchangedSince'],
]);

/** The members of one entry. */
class Members extends JsonMembers {
  readonly #partitionCount: number;

  constructor(partitionCount: number) {
    super();
    this.#partitionCount = partitionCount;
  }

  range(since: Revision): Compare {
    return rangeCompareOf(rangeOf(this), since, this.#partitionCount);
  }

  key(name = 'key'): Key {
    const text = this.text(name);
    checkedKeyLength(text, `the ${name}`);
    return hashKey(keyBytes(text), this.#partitionCount);
  }
}
