// Indexes and schemas. A request carries the JSON of the HTTP API, and so does its response.

import type { IndexDefinitionJson, IndexJson } from '../base/query-json.ts';
import { encodeRequestFrame, wire, type RequestFields } from '../encoding/codec/client-protocol.ts';
import { closedError, type Calls } from './calls.ts';
import { checkedCopy, checkMembers, CALL_OPTIONS } from './check-options.ts';
import { ConflictError, DeadlineError } from './errors.ts';
import { binaryOf, bytesOf, NO_BYTES, wanted } from './fields.ts';
import { found } from './found.ts';
import { jsonBytes, parseJson } from './json-value.ts';
import type { CallOptions, SchemaOptions } from './options.ts';
import type { SchemaChange, SchemaEntry } from './results.ts';
import { stepOptions } from './step-options.ts';
import type { UnaryRequest } from './unary-call.ts';

const { CATALOG_LIST, CATALOG_GET, CATALOG_SET, CATALOG_DELETE, CATALOG_EPOCH } = wire.CatalogAction;

type CatalogRequest = Pick<RequestFields, 'indexes' | 'schemas'>;

const FIRST_POLL_MS = 10;
const LONGEST_POLL_MS = 250;
/** Zod has `parse`, Yup and Joi have `validate`, and Valibot has `~run`. */
const VALIDATOR_METHODS = ['parse', 'validate', '~run'];

export function createIndex(
  calls: Calls,
  name: string,
  definition: IndexDefinitionJson,
  options: CallOptions,
): Promise<IndexJson> {
  const json = jsonBytes(definition, 'definition');
  return set(calls, 'indexes', { name: checkedText(name, 'name'), json }, options);
}

/** A build may take hours, so the client's default deadline applies only to each poll. */
export async function waitForIndex(calls: Calls, name: string, given: CallOptions): Promise<IndexJson> {
  const request = { indexes: { action: CATALOG_GET, name: checkedText(name, 'name') } };
  const options = checkedCopy(given, CALL_OPTIONS.call);
  const { clock } = calls.ports;
  const startMs = clock.monotonicMs();
  let poll = options;
  for (let pauseMs = FIRST_POLL_MS; ; pauseMs = Math.min(2 * pauseMs, LONGEST_POLL_MS)) {
    const index = await send<IndexJson>(calls, request, poll);
    if (index.state === 'ready') return index;
    if (options.deadlineMs !== undefined) {
      const deadlineMs = Math.floor(startMs + options.deadlineMs - clock.monotonicMs() - pauseMs);
      if (deadlineMs <= 0) throw notReady(index, options.deadlineMs);
      poll = stepOptions(calls.limitsOf(options), deadlineMs);
    }
    await calls.pool.sleep(pauseMs);
  }
}

function notReady({ name, readyPartitions, partitions }: IndexJson, deadlineMs: number): DeadlineError {
  const progress = `${readyPartitions} of ${partitions} partitions are done, and the build continues`;
  const message = `the index ${found(name)} is not ready within ${deadlineMs} ms; ${progress}`;
  return new DeadlineError('deadline_exceeded', message, 'not_executed');
}

export async function listIndexes(calls: Calls, options: CallOptions): Promise<IndexJson[]> {
  return (await send<{ items: IndexJson[] }>(calls, { indexes: { action: CATALOG_LIST } }, options)).items;
}

export function deleteIndex(calls: Calls, name: string, options: CallOptions): Promise<{ deleted: boolean }> {
  return send(calls, { indexes: { action: CATALOG_DELETE, name: checkedText(name, 'name') } }, options);
}

export function setSchema(
  calls: Calls,
  prefix: string,
  schema: object | boolean,
  options: SchemaOptions,
): Promise<SchemaChange> {
  checkMembers(options, CALL_OPTIONS.schema, 'options');
  const { mode = 'enforce', schemaVersion = null, ...call } = options;
  refuseValidator(prefix, schema);
  const json = binaryOf(schema) ?? jsonBytes(schema, 'schema');
  return set(calls, 'schemas', { prefix: checkedText(prefix, 'prefix'), json, mode, schemaVersion }, call);
}

/** The JSON of a validator is often a valid JSON Schema, but its rules are under keywords that nodes do not know. */
function refuseValidator(prefix: string, schema: unknown): void {
  const parts = new Set([schema]);
  for (const part of parts) {
    if (Object(part) !== part || ArrayBuffer.isView(part)) continue;
    const members = part as Readonly<Record<string, unknown>>;
    if (VALIDATOR_METHODS.some((name) => typeof members[name] === 'function')) {
      throw new TypeError(
        `the schema for ${found(prefix)} has an object of a validation library, whose rules Cairn does not check; ` +
          'convert it to JSON Schema, as with z.toJSONSchema(schema) in Zod 4 or zodToJsonSchema(schema) in Zod 3',
      );
    }
    for (const member of Object.values(members)) parts.add(member);
  }
}

export async function listSchemas(calls: Calls, options: CallOptions): Promise<SchemaEntry[]> {
  return (await send<{ items: SchemaEntry[] }>(calls, { schemas: { action: CATALOG_LIST } }, options)).items;
}

export function deleteSchema(
  calls: Calls,
  prefix: string,
  options: CallOptions,
): Promise<SchemaChange & { deleted: boolean }> {
  return send(calls, { schemas: { action: CATALOG_DELETE, prefix: checkedText(prefix, 'prefix') } }, options);
}

function checkedText(text: string, where: string): string {
  if (typeof text !== 'string') throw new TypeError(`${where}: expected a string, found ${found(text)}`);
  // Rejects half of a surrogate pair.
  bytesOf(text, where);
  return text;
}

/** Fences the change with the catalog's epoch, so that no attempt of it can undo a later change. */
function set<T, Kind extends keyof CatalogRequest>(
  calls: Calls,
  kind: Kind,
  fields: CatalogRequest[Kind],
  given: CallOptions,
): Promise<T> {
  const options = checkedCopy(given, CALL_OPTIONS.call);
  if (calls.isClosed) throw closedError();
  const { clock } = calls.ports;
  const limits = calls.limitsOf(options);
  const endMs = clock.monotonicMs() + limits.deadlineMs;
  const ask = <Result>(request: object): Promise<Result> => {
    const leftMs = Math.max(1, Math.ceil(endMs - clock.monotonicMs()));
    return send(calls, { [kind]: request }, stepOptions(limits, leftMs), true);
  };
  const attempt = async (): Promise<T> => {
    try {
      const { epoch } = await ask<{ epoch: number }>({ action: CATALOG_EPOCH });
      return await ask({ ...fields, action: CATALOG_SET, epoch });
    } catch (error) {
      // No attempt with that epoch was executed, and none can be any more.
      if (error instanceof ConflictError) return attempt();
      throw error;
    }
  };
  return calls.whileUnderWay(attempt());
}

function send<T>(calls: Calls, request: CatalogRequest, options: CallOptions, runsWhileClosing = false): Promise<T> {
  checkMembers(options, CALL_OPTIONS.call, 'options');
  const { action, epoch } = (request.indexes ?? request.schemas)!;
  const unary: UnaryRequest<T> = {
    isRead: action !== CATALOG_SET && action !== CATALOG_DELETE,
    isUnrepeatable: typeof epoch !== 'number',
    encode: (id, session) => encodeRequestFrame({ id, session, ...request }),
    decode: (response) => parseJson(wanted(response.query, response).json ?? NO_BYTES) as T,
  };
  return calls.unary(options, calls.pool, unary, runsWhileClosing);
}
