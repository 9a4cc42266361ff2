import { CairnError } from '../../base/errors.js';
import { JsonText } from '../../json/json-text.js';
import { successorOfPrefix } from '../../reads/user-keys.js';
import { MAX_PREFIX_BYTES, SCHEMA_MODES, type PrefixSchema, type SchemaMode } from '../../schemas/schema-set.js';
import type { Schemas } from '../../schemas/schemas.js';
import type { Misfit } from '../../schemas/trial.js';
import { ROUTE_SCHEMAS } from '../../observability/metrics.js';
import type { AnswerTarget } from '../http/response/answer.js';
import { readBody } from '../http/request/body.js';
import { mediaTypeOf, requireJson } from '../http/request/content-type.js';
import { Exchange } from '../http/exchange.js';
import { checkedKeyLength, decodePercent, keyBytes } from '../http/request/key.js';
import { streamLines } from '../http/response/line-stream.js';
import { booleanParameter, type Query } from '../http/request/query.js';
import { acceptsNdjson } from './range.js';
import type { Route, Routes } from '../http/routes.js';
import type { HttpRequest } from '../../ports/http.js';

export type SchemaCalls = Pick<Schemas, 'list' | 'set' | 'remove' | 'trial'>;

const PATH = '/api/v1/schemas';
const metric = ROUTE_SCHEMAS;
/** A schema has at most 64 KiB, and there may be white space around it. */
const MAX_BODY_BYTES = 1 << 20;
/** An answer that is no stream names only the first keys. */
const MAX_LISTED = 100;

export function addSchemaRoutes(routes: Routes, schemas: SchemaCalls): void {
  const later = (target: AnswerTarget, answer: (exchange: Exchange) => Promise<void>): void => {
    const exchange = new Exchange(target);
    answer(exchange).catch((error: unknown) => exchange.fail(error));
  };
  routes.read(PATH, {
    metric,
    right: 'user',
    handle: (target) =>
      later(target, async (exchange) => {
        const items = (await schemas.list()).map(schemaText);
        answerJson(exchange, 200, `{"items":[${items.join()}]}`);
      }),
  });
  const path = `${PATH}/*`;
  routes.read(path, {
    metric,
    right: 'user',
    handle: (target, request) => {
      const prefix = prefixOf(request);
      later(target, async (exchange) => {
        const found = (await schemas.list()).filter((each) => prefix.startsWith(each.prefix)).at(-1);
        if (found?.prefix !== prefix) throw noSchema(prefix, found);
        answerJson(exchange, 200, schemaText(found));
      });
    },
  });
  routes.write('put', path, putRoute(schemas));
  routes.write('delete', path, {
    metric,
    right: 'admin',
    handle: (target, request) => {
      const prefix = prefixOf(request);
      later(target, async (exchange) => {
        const change = await schemas.remove(prefix);
        answerChange(exchange, { prefix, deleted: change.removed, version: change.version }, change);
      });
    },
  });
}

function putRoute(schemas: SchemaCalls): Route {
  return {
    metric,
    right: 'admin',
    parameters: new Set(['mode', 'dryRun']),
    takesBody: true,
    handle(target, request, query) {
      const prefix = prefixOf(request);
      const mode = modeOf(query);
      const isDry = booleanParameter(query, 'dryRun');
      const isStream = acceptsNdjson(request.getHeader('accept'));
      const { headers, scanner } = target.context;
      if (mediaTypeOf(headers.contentType) !== 'application/schema+json') requireJson(headers.contentType);
      const exchange = new Exchange(target);
      readBody(exchange, MAX_BODY_BYTES, (body) => {
        scanner.reset(body, 0, body.length);
        scanner.value();
        const [start, end] = [scanner.valueStart, scanner.valueEnd];
        scanner.finish();
        scanner.release();
        refuseWrapped(body.subarray(start, end));
        const wanted = { prefix, mode, schema: Buffer.from(body.subarray(start, end)).toString('utf8') };
        const run = isDry ? tryOut(exchange, schemas, wanted, isStream) : set(exchange, schemas, wanted);
        run.catch((error: unknown) => exchange.fail(error));
      });
    },
  };
}

/** Values are written as {"value": ...}, and a schema in there would check nothing. */
function refuseWrapped(schema: Uint8Array): void {
  const text = new JsonText(schema);
  const isWrapped = text.isObject(0) && text.children(0).length === 1 && text.string(1) === 'value';
  if (isWrapped) throw new CairnError('invalid_schema', 'expected a JSON Schema, found one within {"value": ...}');
}

async function set(exchange: Exchange, schemas: SchemaCalls, wanted: Omit<PrefixSchema, 'version'>): Promise<void> {
  const change = await schemas.set(wanted);
  const { prefix, mode } = wanted;
  const { version, unchecked } = change;
  answerChange(exchange, { prefix, version, mode, ...(unchecked.length === 0 ? {} : { unchecked }) }, change);
}

/** 202 while some partitions don't know the change. */
function answerChange(
  exchange: Exchange,
  fields: object,
  { revision, pending }: { readonly revision: number; readonly pending: readonly number[] },
): void {
  if (pending.length === 0) answerJson(exchange, 200, JSON.stringify({ ...fields, revision }));
  else answerJson(exchange, 202, JSON.stringify({ ...fields, pending }));
}

/** Counts the stored values that do not fit, and names their keys. Changes nothing. */
async function tryOut(
  exchange: Exchange,
  schemas: SchemaCalls,
  wanted: Omit<PrefixSchema, 'version'>,
  isStream: boolean,
): Promise<void> {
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
  const writer = writers.take();
  let count = 0;
  const unchecked = trial.unchecked.length === 0 ? '' : `,"unchecked":${JSON.stringify(trial.unchecked)}`;
  const summary = (): string => `"checked":${trial.checked},"count":${count},"revision":${scan.revision}${unchecked}}`;
  try {
    if (isStream) {
      await streamLines(exchange, writer, '', async (flush) => {
        while (!scan.done) {
          const found = await trial.next(scan);
          count += found.length;
          for (const misfit of found) writer.utf8(`${misfitText(misfit)}\n`);
          if (!(await flush())) return;
        }
        writer.utf8(`{"done":true,${summary()}\n`);
      });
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
    writers.giveBack(writer);
  }
}

function misfitText({ key, revision, violations }: Misfit): string {
  const text = Buffer.from(key).toString('utf8');
  // As in lists: a key that is not UTF-8 is told in base64.
  const name = Buffer.from(text).equals(key) ? { key: text } : { keyBase64: Buffer.from(key).toString('base64') };
  return JSON.stringify({ ...name, revision, violations });
}

/** `above`: the schema that counts for keys with the prefix. */
function noSchema(prefix: string, above: PrefixSchema | undefined): CairnError {
  const hint = above === undefined ? '' : `; that of ${JSON.stringify(above.prefix)} counts`;
  return new CairnError('key_not_found', `there is no schema for ${JSON.stringify(prefix)}${hint}`);
}

function schemaText({ prefix, version, mode, schema }: PrefixSchema): string {
  return `{"prefix":${JSON.stringify(prefix)},"version":${version},"mode":"${mode}","schema":${schema}}`;
}

function answerJson(exchange: Exchange, status: number, body: string): void {
  exchange.answer(status, `application/json${exchange.context.dataHeaders(-1)}`, body);
}

function prefixOf(request: HttpRequest): string {
  const prefix = decodePercent(request.getUrl().slice(PATH.length + 1), 'the prefix', 'invalid_key');
  const length = prefix === '' ? 0 : checkedKeyLength(prefix, 'the prefix');
  if (length > 0 && length <= MAX_PREFIX_BYTES) return prefix;
  throw new CairnError('invalid_key', `the prefix: expected 1 to ${MAX_PREFIX_BYTES} bytes, found ${length}`);
}

function modeOf(query: Query): SchemaMode {
  const text = query.get('mode') ?? 'enforce';
  const mode = SCHEMA_MODES.find((each) => each === text);
  if (mode !== undefined) return mode;
  throw new CairnError('invalid_request', `mode: expected ${SCHEMA_MODES.join(' or ')}, found "${text}"`);
}
