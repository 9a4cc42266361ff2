import { asCairnError, problemObject } from '../problem.js';
import { nameKey } from '../../base/chosen-names.js';
import { CairnError } from '../../base/errors.js';
import { ROUTE_BATCH, ROUTE_BATCH_DELETE, ROUTE_BATCH_GET } from '../../observability/metrics.js';
import type { Answer, Command, Outcome } from '../../commands/command.js';
import type { BatchOperation } from '../../commands/batch.js';
import { plainPut } from '../../commands/put.js';
import { hashKey } from '../../commands/key.js';
import type { StoredVersion } from '../../codec/versions.js';
import { reportUnexpected, type AnswerTarget } from '../http/response/answer.js';
import { readBody } from '../http/request/body.js';
import { requireJson } from '../http/request/content-type.js';
import type { HttpContext } from '../http/context.js';
import { Exchange } from '../http/exchange.js';
import { ByteWriter } from '../../codec/items/byte-writer.js';
import { checkedKeyLength, keyBytes } from '../http/request/key.js';
import { writeVersionMembers } from '../../codec/items/list-item.js';
import { checkValueSize } from './put.js';
import { booleanParameter, instantParameter, isStaleRead, stalenessHeader } from '../http/request/query.js';
import type { Route } from '../http/routes.js';
import { viewOf } from '../../codec/versions.js';

/** Bounds how long one request can hold the event loop. */
export const MAX_BATCH_KEYS = 10_000;
/** Keys that are read at once. This bounds the memory for a batch of large values. */
const READ_CHUNK_KEYS = 64;

/** One key of a batch. A key with an `error` is not sent to the service. */
interface RequestedKey {
  readonly key: string;
  readonly error: CairnError | null;
}

const HONOURED_ON_WRITES: ReadonlySet<string> = new Set(['idempotency-key']);
const WRITE_PARAMETERS: ReadonlySet<string> = new Set(['atomic']);

/** `{"key1": value1, "key2": value2}`. */
export const BATCH_PUT: Route = {
  metric: ROUTE_BATCH,
  right: 'keys',
  parameters: WRITE_PARAMETERS,
  honouredHeaders: HONOURED_ON_WRITES,
  takesBody: true,
  handle(target, _request, query) {
    const isAtomic = booleanParameter(query, 'atomic');
    receiveJson(target, (exchange, body) => {
      const { context } = exchange;
      const { scanner, limits } = context;
      const requested: RequestedKey[] = [];
      const operations: BatchOperation[] = [];
      const seen = new Set<string>();
      scanner.reset(body, 0, body.length);
      scanner.enterObject();
      while (scanner.nextMember()) {
        const key = scanner.name();
        const id = nameKey(key);
        if (seen.has(id)) {
          throw new CairnError('invalid_request', `expected each key once, found ${JSON.stringify(key)} twice`);
        }
        seen.add(id);
        checkCount(seen.size);
        scanner.value();
        const { valueStart, valueEnd } = scanner;
        const error = failureOf(() => {
          checkedKeyLength(key, 'the key');
          checkValueSize(valueEnd - valueStart, limits.maxValueBytes);
        });
        requested.push({ key, error });
        if (error === null) {
          const placed = hashKey(keyBytes(key), context.partitionCount);
          operations.push(plainPut(placed, body.subarray(valueStart, valueEnd)));
        }
      }
      scanner.finish();
      scanner.release();
      const command = commandOf(requested, operations, isAtomic);
      write(exchange, requested, command, (result) => `{"revision":${result.revision}}`);
    });
  },
};

export const BATCH_DELETE: Route = {
  metric: ROUTE_BATCH_DELETE,
  right: 'keys',
  parameters: WRITE_PARAMETERS,
  honouredHeaders: HONOURED_ON_WRITES,
  takesBody: true,
  handle(target, _request, query) {
    const isAtomic = booleanParameter(query, 'atomic');
    receiveJson(target, (exchange, body) => {
      const requested = readKeys(exchange.context, body);
      const operations: BatchOperation[] = [];
      const { partitionCount } = exchange.context;
      for (const { key, error } of requested) {
        if (error !== null) continue;
        operations.push({ kind: 'delete', key: hashKey(keyBytes(key), partitionCount), condition: null });
      }
      const command = commandOf(requested, operations, isAtomic);
      write(exchange, requested, command, ({ deleted, revision }) => `{"deleted":${deleted},"revision":${revision}}`);
    });
  },
};

export const BATCH_GET: Route = {
  metric: ROUTE_BATCH_GET,
  right: 'keys',
  parameters: new Set(['at', 'consistency']),
  isRead: true,
  takesBody: true,
  handle(target, _request, query) {
    const at = instantParameter(query, target.context.storeBegin());
    const isStale = isStaleRead(query);
    receiveJson(target, (exchange, body) => {
      read(exchange, readKeys(exchange.context, body), at, isStale).catch((error: unknown) => exchange.fail(error));
    });
  },
};

/** Passes the body of a request to `use`. An error that `use` throws becomes the answer. */
export function receiveJson(
  target: AnswerTarget,
  use: (exchange: Exchange, body: Uint8Array) => void,
  limitBytes = target.context.limits.maxBodyBytes,
): void {
  const exchange = new Exchange(target);
  const { headers } = target.context;
  try {
    requireJson(headers.contentType);
    readBody(exchange, limitBytes, (body) => use(exchange, body));
  } catch (error) {
    exchange.fail(error);
  }
}

/** An atomic batch is a transaction. Throws if it has a key that can't be written. */
function commandOf(
  requested: readonly RequestedKey[],
  operations: readonly BatchOperation[],
  isAtomic: boolean,
): Command {
  // A transaction has at least one key.
  if (!isAtomic || requested.length === 0) return { kind: 'batch', operations };
  for (const { key, error } of requested) {
    if (error === null) continue;
    const name = JSON.stringify(key.length > 60 ? `${key.slice(0, 60)}...` : key);
    throw new CairnError(error.code, `${name}: ${error.message}`, { extra: error.extra ?? {}, cause: error });
  }
  return { kind: 'txn', compares: [], success: operations, failure: [] };
}

/** Writes the keys. Answers 207 when one of them failed, else 200. */
function write(
  exchange: Exchange,
  requested: readonly RequestedKey[],
  command: Command,
  format: (answer: Answer) => string,
): void {
  const isAtomic = command.kind === 'txn';
  exchange.allowance?.charge(requested.length);
  exchange.write(command, (outcome) => {
    if (outcome instanceof CairnError) {
      exchange.fail(outcome);
      return;
    }
    let next = 0;
    let hasFailed = false;
    const parts = requested.map(({ key, error }) => {
      const result: Outcome = error ?? outcome.results![next++]!;
      const isFailure = result instanceof CairnError;
      hasFailed ||= isFailure;
      return `${JSON.stringify(key)}:${isFailure ? errorText(exchange, result) : format(result)}`;
    });
    const { context } = exchange;
    const headers = isAtomic
      ? `${context.jsonHead(-1)}${outcome.revision}"`
      : `application/json${context.dataHeaders(-1)}`;
    exchange.answer(hasFailed ? 207 : 200, headers, `{"results":{${parts.join(',')}}}`);
  });
}

/** Reads all keys at one instant. They are read in chunks; the first chunk fixes the instant. */
async function read(
  exchange: Exchange,
  requested: readonly RequestedKey[],
  at: number,
  isStale: boolean,
): Promise<void> {
  const { context } = exchange;
  exchange.allowance?.charge(requested.length);
  const keys = requested.filter(({ error }) => error === null).map(({ key }) => keyBytes(key));
  const writer = new ByteWriter(4096);
  writer.ascii('{"results":{');
  const options = isStale ? ({ consistency: 'stale' } as const) : {};
  let stalenessMs: number | undefined;
  let instant = at;
  let versions: readonly (StoredVersion | null)[] = [];
  let asked = 0;
  let next = 0;
  let failed = false;
  for (const [index, { key, error }] of requested.entries()) {
    if (index > 0) writer.ascii(',');
    writer.utf8(JSON.stringify(key));
    writer.ascii(':');
    if (error !== null) {
      failed = true;
      writer.utf8(errorText(exchange, error));
      continue;
    }
    if (next === versions.length) {
      const result = await exchange.service.multiGet(keys.slice(asked, asked + READ_CHUNK_KEYS), {
        ...options,
        at: instant,
        // The first chunk chooses the instant, also for the partitions of the others.
        everywhere: keys.length > READ_CHUNK_KEYS,
      });
      if (!exchange.isOpen) return;
      if (asked === 0) stalenessMs = result.stalenessMs;
      asked += READ_CHUNK_KEYS;
      next = 0;
      versions = result.versions;
      instant = result.revision;
    }
    const version = versions[next++]!;
    if (version === null) {
      writer.ascii('null');
    } else {
      writer.ascii('{');
      writeVersionMembers(writer, viewOf(version));
      writer.ascii('}');
    }
    if (writer.length > context.limits.maxBodyBytes) {
      throw new CairnError('too_large', `the answer exceeds ${context.limits.maxBodyBytes} bytes; ask for fewer keys`, {
        extra: { limitBytes: context.limits.maxBodyBytes },
      });
    }
  }
  writer.ascii('}}');
  const staleness = stalenessHeader(isStale, stalenessMs);
  const headers = `application/json${context.dataHeaders(-1)}${staleness}`;
  exchange.answerValues(headers, writer.view(), 'overloaded', failed ? 207 : 200);
}

/**
 * Reads the body `{"keys":[...]}`. A key that is listed twice counts once, because the answer
 * has one member for each key.
 */
function readKeys(context: HttpContext, body: Uint8Array): RequestedKey[] {
  const { scanner } = context;
  const requested: RequestedKey[] = [];
  const seen = new Set<string>();
  let count = 0;
  let found = false;
  scanner.reset(body, 0, body.length);
  scanner.enterObject();
  while (scanner.nextMember()) {
    const name = scanner.name();
    if (found && name === 'keys') {
      throw new CairnError('invalid_request', 'the body: expected "keys" once, found it twice');
    }
    if (name !== 'keys') {
      throw new CairnError('invalid_request', `the body: expected {"keys": [...]}, found ${JSON.stringify(name)}`);
    }
    found = true;
    scanner.enterArray();
    while (scanner.nextElement()) {
      scanner.value();
      if (body[scanner.valueStart] !== 0x22) {
        throw new CairnError('invalid_request', `keys[${count}]: expected a string, found another value`);
      }
      checkCount(++count);
      const key = scanner.stringAt(scanner.valueStart, scanner.valueEnd);
      const id = nameKey(key);
      if (seen.has(id)) continue;
      seen.add(id);
      requested.push({ key, error: failureOf(() => checkedKeyLength(key, 'the key')) });
    }
  }
  scanner.finish();
  scanner.release();
  if (!found) throw new CairnError('invalid_request', 'the body: expected {"keys": [...]}, found no "keys"');
  return requested;
}

function checkCount(keys: number): void {
  if (keys > MAX_BATCH_KEYS) {
    throw new CairnError('too_large', `expected at most ${MAX_BATCH_KEYS} keys in a batch, found more`, {
      extra: { limitKeys: MAX_BATCH_KEYS },
    });
  }
}

function failureOf(check: () => void): CairnError | null {
  try {
    check();
    return null;
  } catch (error) {
    return asCairnError(error);
  }
}

function errorText(exchange: Exchange, error: CairnError): string {
  reportUnexpected(exchange, error);
  return `{"error":${JSON.stringify(problemObject(error))}}`;
}
