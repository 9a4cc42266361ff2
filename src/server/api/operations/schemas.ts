import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { mediaTypeOf } from '../../../base/media-type.ts';
import { successorOfPrefix } from '../../../base/key-ranges.ts';
import type { LogFields } from '../../../base/logger.ts';
import type { Identity } from '../../../database/access/identity.ts';
import type { Condition } from '../../../database/commands/condition.ts';
import { validateJson } from '../../../encoding/codec/json-scan.ts';
import { JsonText } from '../../../encoding/json/json-text.ts';
import { foreignSyntaxOfSchema } from '../../../encoding/json/schema/foreign-syntax.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import {
  MAX_SCHEMA_PREFIX_BYTES,
  requireSchemaCondition,
  SCHEMA_MODES,
  schemaOf as storedSchema,
  type PrefixSchema,
  type SchemaMode,
} from '../../../database/schemas/schema-set.ts';
import type { SchemaChange } from '../../../database/schemas/schemas.ts';
import type { Misfit } from '../../../database/schemas/trial.ts';
import type { CatalogFence } from '../../../database/schemas/catalog-fence.ts';
import { NO_BYTES } from '../binary/requests.ts';
import { answerLater, Exchange } from '../http/exchange.ts';
import { prefersNdjson } from '../http/request/accept.ts';
import { readBody } from '../http/request/body.ts';
import { writeCondition } from '../http/request/conditions.ts';
import { requireJson } from '../http/request/content-type.ts';
import { checkedKeyLength, decodePercent, keyBytes } from '../http/request/key.ts';
import { booleanParameter, type Query } from '../http/request/query.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import { streamLines } from '../http/response/line-stream.ts';
import { throwIf } from '../problem.ts';
import { changeOrConfirm } from './catalog-change.ts';
import { catalogRequest } from './catalog-request.ts';
import type { SchemaCalls, DataCalls } from './data-calls.ts';
import { callerOf } from './management/json-route.ts';
import {
  array,
  CONDITION_FAILED,
  ETAG_HEADER,
  IF_UNCHANGED,
  inPath,
  json,
  LIST_HEADERS,
  object,
  ok,
  parameter,
  problem,
  revision,
  string,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';

const PATH = '/api/v1/schemas';
/** A schema has at most 64 KiB, and there may be white space around it. */
const MAX_BODY_BYTES = 1 << 20;
/** An answer that is no stream names only the first keys. */
const MAX_LISTED = 100;

const versionNumber = { type: 'integer', minimum: 1 };
const violation = object({ path: string, message: string });
const warning = { ...string, description: 'a pattern that would be refused in a new schema' };
const prefixSchema = object(
  { prefix: string, version: revision, mode: string, schemaVersion: versionNumber, warning, schema: {} },
  ['prefix', 'version', 'mode', 'schema'],
);
const schemaChange = object(
  {
    prefix: string,
    version: revision,
    mode: string,
    schemaVersion: versionNumber,
    deleted: { type: 'boolean' },
    revision,
    unchecked: array(string),
    pending: array({ type: 'integer' }),
  },
  ['prefix'],
);
const invalidValues = array(
  object({ key: string, keyBase64: string, revision, violations: array(violation) }, ['revision', 'violations']),
);
const dryRun = object(
  {
    items: invalidValues,
    checked: { type: 'integer' },
    count: { type: 'integer' },
    revision,
    unchecked: array(string),
  },
  ['items', 'checked', 'count', 'revision'],
);

/** Lists, sets and removes the JSON Schemas that the values under a prefix must fit. */
export const SCHEMAS: Operation<'schemas'> = {
  label: 'schemas',
  traffic: 'other',
  routes: [
    {
      method: 'get',
      path: PATH,
      right: 'user',
      operationId: 'listSchemas',
      summary: 'List schemas',
      description: 'The schemas of all prefixes under which the caller may read or write a key. An admin gets all.',
      responses: { 200: ok('the schemas, sorted by prefix', object({ items: array(prefixSchema) }), LIST_HEADERS) },
      handle: (target, _request, _query, { schemas }) =>
        answerLater(target, async (exchange) => answerJson(exchange, 200, await listText(schemas, exchange.identity))),
    },
    {
      method: 'get',
      path: `${PATH}/{prefix}`,
      right: 'user',
      operationId: 'getSchema',
      summary: 'Get the schema of a prefix',
      responses: {
        200: ok('the schema of this prefix', prefixSchema, { ...LIST_HEADERS, ...ETAG_HEADER }),
        404: problem('key_not_found'),
      },
      pathParameter: inPath(
        'prefix',
        { ...string, minLength: 1 },
        'the schema applies to all keys with this prefix, unless a longer prefix has its own schema',
      ),
      handle: (target, request, _query, { schemas }) =>
        answerLater(target, async (exchange) => {
          const found = await visibleSchema(schemas, exchange.identity, prefixOf(request));
          answerJson(exchange, 200, schemaText(found), `\r\nETag: "${found.version}"`);
        }),
    },
    {
      method: 'put',
      path: `${PATH}/{prefix}`,
      right: 'user',
      operationId: 'setSchema',
      summary: 'Set or test the schema of a prefix',
      description:
        'Sets the JSON Schema that values under the prefix must fit. ' +
        'The call waits until all partitions have begun to validate writes against it. ' +
        'It needs the right admin, unless the user can see an identical schema or a higher schema version. ' +
        'A dry run always needs that right.',
      parameters: [
        parameter(
          'mode',
          '"enforce" rejects writes of values that do not fit the schema; "warn" stores these values, ' +
            'and counts them in a metric',
          {
            enum: ['enforce', 'warn'],
            default: 'enforce',
          },
        ),
        parameter(
          'schemaVersion',
          "the application's number for this schema; unless it is higher than the stored number, the call changes " +
            'nothing, and the response describes the stored schema',
          versionNumber,
        ),
        parameter('dryRun', 'only test the schema: list the stored values that do not fit it, and change nothing', {
          type: 'boolean',
        }),
        parameter(
          'restored',
          'the schema comes from a backup, so it may have patterns that a new schema may not have',
          {
            type: 'boolean',
          },
        ),
        ...IF_UNCHANGED,
      ],
      requestBody: {
        required: true,
        content: json({
          type: ['object', 'boolean'],
          description: 'JSON Schema 2020-12, or draft-07 where it means the same',
        }),
      },
      responses: {
        200: ok(
          'the schema is in effect; or the result of the dry run',
          { anyOf: [schemaChange, dryRun] },
          LIST_HEADERS,
        ),
        202: ok(
          'the schema is stored, but the partitions in `pending` have not yet confirmed that they apply it',
          schemaChange,
          LIST_HEADERS,
        ),
        400: problem('invalid_schema, with violations; invalid_request, invalid_json'),
        409: problem('read_only: this cluster is a mirror; send the request to its source cluster'),
        ...CONDITION_FAILED,
        413: problem('too_large'),
        503: problem('unavailable, overloaded; see Retry-After'),
      },
      handle: handlePut,
    },
    {
      method: 'delete',
      path: `${PATH}/{prefix}`,
      right: 'admin',
      operationId: 'deleteSchema',
      summary: 'Delete the schema of a prefix',
      parameters: IF_UNCHANGED,
      responses: {
        ...CONDITION_FAILED,
        200: ok('`deleted` says whether the schema existed', schemaChange, LIST_HEADERS),
        202: ok(
          'the schema is deleted, but some partitions have not confirmed the change yet',
          schemaChange,
          LIST_HEADERS,
        ),
        409: problem('read_only: this cluster is a mirror; send the request to its source cluster'),
        503: problem('unavailable, overloaded; see Retry-After'),
      },
      handle: (target, request, _query, { schemas }) =>
        answerLater(target, async (exchange) =>
          answerChange(exchange, await remove(schemas, prefixOf(request), callerOf(exchange), writeCondition(target))),
        ),
    },
  ],
  request: catalogRequest({
    nameOf: ({ prefix }) => prefix ?? '',
    async run(action, fields, { schemas }, identity, fence, caller) {
      if (action === 'list') return listText(schemas, identity);
      const prefix = checkedPrefix(fields.prefix ?? '');
      if (action === 'get') return schemaText(await visibleSchema(schemas, identity, prefix));
      if (action === 'delete') return JSON.stringify(await remove(schemas, prefix, caller));
      const wanted = { prefix, mode: modeOf(fields.mode || undefined), schema: schemaOf(fields.json ?? NO_BYTES) };
      const schemaVersion = schemaVersionOf(fields.schemaVersion?.toString());
      return JSON.stringify(await set(schemas, identity, { ...wanted, schemaVersion }, fence, caller));
    },
  }),
};

async function listText(schemas: SchemaCalls, identity: Identity | null): Promise<string> {
  return `{"items":[${(await visibleSchemas(schemas, identity)).map(schemaText).join()}]}`;
}

async function visibleSchema(schemas: SchemaCalls, identity: Identity | null, prefix: string): Promise<PrefixSchema> {
  const found = (await visibleSchemas(schemas, identity)).filter((each) => prefix.startsWith(each.prefix)).at(-1);
  if (found?.prefix !== prefix) throw noSchema(prefix, found);
  return found;
}

/** A schema reveals a prefix and the members of its values, so it is absent for users without a right there. */
async function visibleSchemas(schemas: SchemaCalls, identity: Identity | null): Promise<PrefixSchema[]> {
  const all = await schemas.list();
  // A token that has ended meanwhile must get its error, and not an empty list.
  throwIf(identity?.refusal() ?? null);
  return all.filter(({ prefix }) => maySee(identity, prefix));
}

function maySee(identity: Identity | null, prefix: string): boolean {
  return identity === null || identity.maySeeSchema(keyBytes(prefix));
}

function handlePut(target: AnswerTarget, request: HttpRequest, query: Query, calls: DataCalls): void {
  const prefix = prefixOf(request);
  const mode = modeOf(query.get('mode'));
  const schemaVersion = schemaVersionOf(query.get('schemaVersion'));
  const isDry = booleanParameter(query, 'dryRun');
  const isRestored = booleanParameter(query, 'restored');
  const condition = writeCondition(target);
  const isStream = prefersNdjson(request.getHeader('accept'));
  const { headers } = target.context;
  if (mediaTypeOf(headers.contentType) !== 'application/schema+json') requireJson(headers.contentType);
  const exchange = new Exchange(target);
  readBody(exchange, MAX_BODY_BYTES, (body) => {
    if (isDry) throwIf(exchange.context.admission.refusal(exchange.identity, { right: 'admin' }));
    const wanted = { prefix, mode, schemaVersion, schema: schemaOf(body) };
    const { schemas } = calls;
    if (isDry) exchange.failOn(tryOut(exchange, schemas, wanted, isStream, condition));
    else
      exchange.failOn(
        set(schemas, exchange.identity, wanted, null, callerOf(exchange), isRestored, condition).then((change) =>
          answerChange(exchange, change),
        ),
      );
  });
}

/** The text of a schema without the white space around it. */
function schemaOf(body: Uint8Array): string {
  if (body.length > MAX_BODY_BYTES) {
    throw new CairnError('too_large', `the schema: expected at most ${MAX_BODY_BYTES} bytes, found ${body.length}`);
  }
  validateJson(body, 0, body.length);
  const text = new JsonText(body);
  // Values are written as {"value": ...}, and a schema in there would check nothing.
  const isWrapped = text.isObject(0) && text.children(0).length === 1 && text.string(1) === 'value';
  if (isWrapped) throw new CairnError('invalid_schema', 'send the JSON Schema itself, not wrapped in {"value": ...}');
  return text.source(0);
}

async function set(
  schemas: SchemaCalls,
  identity: Identity | null,
  wanted: Omit<PrefixSchema, 'version'>,
  fence: CatalogFence | null,
  caller: LogFields,
  isRestored = false,
  condition: Condition | null = null,
): Promise<object> {
  const change = await changeOrConfirm(
    identity,
    () => schemas.set(wanted, fence, caller, isRestored, condition),
    async () => {
      const found = maySee(identity, wanted.prefix) ? await schemas.findIdentical(wanted) : null;
      if (found !== null) requireSchemaCondition(condition, wanted.prefix, found);
      return found;
    },
  );
  const { prefix } = wanted;
  const { version, mode, schemaVersion, unchecked } = change;
  return {
    prefix,
    version,
    mode,
    schemaVersion,
    ...(unchecked.length === 0 ? {} : { unchecked }),
    ...progressOf(change),
  };
}

async function remove(
  schemas: SchemaCalls,
  prefix: string,
  caller: LogFields,
  condition?: Condition | null,
): Promise<object> {
  const change = await schemas.remove(prefix, caller, condition);
  return { prefix, deleted: change.removed, version: change.version, ...progressOf(change) };
}

function progressOf({ revision, pending }: SchemaChange): object {
  if (pending.length > 0) return { pending };
  return revision === 0 ? {} : { revision };
}

/** 202 while some partitions don't know the change. */
function answerChange(exchange: Exchange, change: object): void {
  answerJson(exchange, 'pending' in change ? 202 : 200, JSON.stringify(change));
}

/** Counts the stored values that do not fit, and names their keys. Changes nothing. */
async function tryOut(
  exchange: Exchange,
  schemas: SchemaCalls,
  wanted: Omit<PrefixSchema, 'version'>,
  isStream: boolean,
  condition: Condition | null,
): Promise<void> {
  if (condition !== null)
    requireSchemaCondition(condition, wanted.prefix, storedSchema(await schemas.latest(), wanted.prefix));
  const { service } = exchange;
  const { writers } = exchange.context;
  const trial = await schemas.trial(wanted);
  const startKey = keyBytes(wanted.prefix);
  const scan = await service.openScan({
    startKey,
    endKey: successorOfPrefix(startKey),
    reverse: false,
    keysOnly: false,
    at: 0,
  });
  let count = 0;
  const unchecked = trial.unchecked.length === 0 ? '' : `,"unchecked":${JSON.stringify(trial.unchecked)}`;
  const summary = (): string => `"checked":${trial.checked},"count":${count},"revision":${scan.revision}${unchecked}}`;
  try {
    if (isStream) {
      await writers.use((writer) =>
        streamLines(exchange, writer, '', async (flush) => {
          while (!scan.done) {
            const found = await trial.next(scan);
            count += found.length;
            for (const misfit of found) writer.utf8(`${misfitText(misfit)}\n`);
            if (!(await flush())) return;
          }
          writer.utf8(`{"done":true,${summary()}\n`);
        }),
      );
      return;
    }
    const items: string[] = [];
    while (!scan.done && exchange.isOpen) {
      const found = await trial.next(scan);
      count += found.length;
      items.push(...found.slice(0, MAX_LISTED - items.length).map(misfitText));
    }
    answerJson(exchange, 200, `{"items":[${items.join()}],${summary()}`);
  } finally {
    scan.close();
  }
}

function misfitText({ key, revision, violations }: Misfit): string {
  const text = Buffer.from(key).toString('utf8');
  // A key that is not UTF-8 is given in base64, as in a range.
  const name = Buffer.from(text).equals(key) ? { key: text } : { keyBase64: Buffer.from(key).toString('base64') };
  return JSON.stringify({ ...name, revision, violations });
}

/** `above` is the schema of a shorter prefix, which applies instead. */
function noSchema(prefix: string, above: PrefixSchema | undefined): CairnError {
  const hint = above === undefined ? '' : `; the schema of ${JSON.stringify(above.prefix)} applies`;
  return new CairnError('key_not_found', `there is no schema for ${JSON.stringify(prefix)}${hint}`);
}

function schemaText({ prefix, version, mode, schemaVersion, schema }: PrefixSchema): string {
  const foreign = foreignSyntaxOfSchema(schema);
  const warning = foreign === null ? undefined : `${foreign.path}: ${foreign.message}`;
  return `${JSON.stringify({ prefix, version, mode, schemaVersion, warning }).slice(0, -1)},"schema":${schema}}`;
}

function answerJson(exchange: Exchange, status: number, body: string, headers = ''): void {
  exchange.answer(status, `application/json${exchange.context.dataHeaders(-1)}${headers}`, body);
}

function prefixOf(request: HttpRequest): string {
  return checkedPrefix(decodePercent(request.getUrl().slice(PATH.length + 1), 'the prefix', 'invalid_key'));
}

function checkedPrefix(prefix: string): string {
  const length = prefix === '' ? 0 : checkedKeyLength(prefix, 'the prefix');
  if (length > 0 && length <= MAX_SCHEMA_PREFIX_BYTES) return prefix;
  throw new CairnError('invalid_key', `the prefix: expected 1 to ${MAX_SCHEMA_PREFIX_BYTES} bytes, found ${length}`);
}

function schemaVersionOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw invalidRequest(`schemaVersion: expected a whole number from 1, found "${text.slice(0, 40)}"`);
}

function modeOf(text = 'enforce'): SchemaMode {
  const mode = SCHEMA_MODES.find((each) => each === text);
  if (mode !== undefined) return mode;
  throw invalidRequest(`mode: expected ${SCHEMA_MODES.join(' or ')}, found "${text}"`);
}
