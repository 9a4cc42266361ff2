// The JSON schemas, parameters and responses that several operations share in /openapi.json.

export type Schema = Readonly<Record<string, unknown>>;

export type ObjectSchema = Schema & { readonly properties: Schema; readonly required: readonly string[] };
export type Parameter = Schema & { readonly name: string; readonly in: 'query' | 'header' | 'path' };

export const string: Schema = { type: 'string' };
export const boolean: Schema = { type: 'boolean' };
export const integer: Schema = { type: 'integer', minimum: 0 };
export const revision: Schema = { $ref: '#/components/schemas/Revision' };

export const mergePatch: Schema = { type: 'object', description: 'a merge patch (RFC 7396) of at most 10,000 members' };
export const jsonPatch: Schema = { $ref: '#/components/schemas/JsonPatch' };
export const anyPatch: Schema = { oneOf: [mergePatch, jsonPatch] };
export const update: Schema = {
  type: 'object',
  description:
    'an update with the operators of MongoDB, such as {"$inc":{"n":1}}. ' +
    'The member $arrayFilters lists a filter for each $[name] in its paths',
};
export const UPSERT = 'the update creates the key if it is absent';
/** A body of any content type. Without this schema, a generated client loses the type of the JSON alternative too. */
export const rawBody: Schema = {
  ...string,
  format: 'binary',
  description: 'a value that is not JSON: the body is the value itself, as raw bytes of any Content-Type',
};

/** A number of seconds, or a string with a unit. */
export const durationSchema: Schema = { type: ['number', 'string'], pattern: '^\\d+(\\.\\d+)?(ms|s|m|h|d)?$' };

export function object(properties: Record<string, Schema>, required = Object.keys(properties)): ObjectSchema {
  return { type: 'object', properties, required };
}

export function array(items: Schema): Schema {
  return { type: 'array', items };
}

export function json(schema: Schema): Schema {
  return { 'application/json': { schema } };
}

export const problem = (description: string): Schema => ({
  description,
  content: { 'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } } },
});

/** A problem that also has the members of `outcome`, which tell what was written. */
export function problemWith(description: string, outcome: Schema): Schema {
  const members = { type: string, title: string, status: integer, detail: string, code: string, requestId: string };
  const schema = { type: 'object', properties: { ...members, ...outcome }, required: Object.keys(members) };
  return { description, content: { 'application/problem+json': { schema } } };
}

export function parameter(name: string, description: string, schema: Schema): Parameter {
  return { name, in: 'query', required: false, description, schema };
}

export function header(name: string, description: string): Parameter {
  return { name, in: 'header', required: false, description, schema: string };
}

export function inPath(name: string, schema = string, description?: string): Parameter {
  return { name, in: 'path', required: true, description, schema };
}

export function jsonBody(schema: Schema): Schema {
  return { required: true, content: json(schema) };
}

/** A JSON response of the management API. */
export function described(description: string, schema: Schema): Schema {
  return { description, content: json(schema) };
}

/** A JSON response of the data API. */
export function ok(description: string, schema: Schema, headers: Schema = DATA_HEADERS): Schema {
  return { description, headers, content: json(schema) };
}

export const LIST_HEADERS: Schema = {
  'X-Cairn-Node': { schema: string, description: 'the node that answered' },
  'X-Request-Id': { schema: string, description: 'the request id that the client sent, or a generated id' },
};
export const DATA_HEADERS: Schema = {
  ...LIST_HEADERS,
  'X-Cairn-Partition': { schema: { type: 'integer' }, description: 'the partition of the key' },
  ETag: { schema: string, description: "the key's revision, in double quotes" },
};

export const AT = parameter('at', 'read as of this revision (digits) or RFC 3339 time', string);
export const CONSISTENCY = parameter(
  'consistency',
  '"linearizable" returns the latest data; "stale" allows an outdated result, ' +
    'whose age is in the header X-Cairn-Staleness-Ms',
  {
    enum: ['linearizable', 'stale'],
    default: 'linearizable',
  },
);
export const MIN_REVISION = parameter(
  'minRevision',
  'with consistency=stale: the result must include all changes up to this revision, ' +
    'for example your own last write. A mirror waits until it has these changes; ' +
    'any other cluster reads the latest data',
  revision,
);
export const FIELDS = parameter(
  'fields',
  'return only these members of each JSON value: up to 100 paths with commas between them, such as title,owner.name; ' +
    'raw values are returned whole',
  string,
);
export const LIMIT = parameter('limit', 'the maximum number of items in a page', {
  type: 'integer',
  minimum: 1,
  maximum: 10_000,
  default: 100,
});
export const CURSOR = parameter(
  'cursor',
  'the cursor of the previous page; the other parameters must be the same',
  string,
);
export const IDEMPOTENCY_KEY = header(
  'Idempotency-Key',
  'a unique id for this write; a retry with the same id within 24 hours returns the first response and writes nothing',
);
export const IF_MATCH = header(
  'If-Match',
  "run the request only if the key's current revision is in this list (each revision in double quotes); " +
    '* requires only that the key exists',
);
export const IF_NONE_MATCH = header(
  'If-None-Match',
  'on a write, * requires that the key is absent; on a read, a revision returns 304 if the key is unchanged',
);
/** The conditions on a change of a user, a role or a schema. */
export const IF_UNCHANGED: Parameter[] = [
  header('If-Match', 'make the change only if the ETag is still one of these; * requires only that the target exists'),
  header('If-None-Match', '* requires that the target does not exist'),
];
export const CONDITION_FAILED: Schema = { 412: problem('precondition_failed: the condition was false') };
export const ETAG_HEADER: Schema = { ETag: { schema: string, description: 'the value for If-Match' } };

export const NOT_MIRRORED = problem(
  'not_mirrored: this node is an edge mirror that does not copy these keys; send the request to its source cluster',
);
export const WRITE_PROBLEMS: Schema = {
  400: problem('invalid_request, invalid_key, invalid_json'),
  412: problem(
    "precondition_failed: a condition was false; `currentRevision` is the key's revision, or 0 if the key is absent",
  ),
  413: problem('too_large'),
  421: NOT_MIRRORED,
  429: problem(
    'rate_limited: the caller has exceeded its request rate; retry after the seconds in the header Retry-After',
  ),
  503: problem(
    'overloaded, unavailable, shutting_down: the node cannot serve the request now; ' +
      'retry after the seconds in the header Retry-After',
  ),
  504: problem('deadline_exceeded: the request timed out, and may or may not have taken effect'),
  507: problem('disk_full'),
};
export const REUSED = 'idempotency_key_reused: the Idempotency-Key was used for another request';
export const KEY_REUSED = problem(REUSED);
export const READ_PROBLEMS: Schema = {
  400: problem('invalid_request, invalid_key; for fields: invalid_query'),
  404: problem('key_not_found'),
  410: problem('history_gone: the revision is no longer retained; `minRevision` is the oldest available revision'),
  421: NOT_MIRRORED,
};

export const time: Schema = { ...string, format: 'date-time' };
export const ttl: Schema = {
  ...durationSchema,
  minimum: 0.001,
  maximum: 1e9,
  description: 'the time until the key expires: seconds, or a duration such as "10m"',
};
export const item = object(
  { key: string, keyBase64: string, value: {}, valueBase64: string, contentType: string, revision, expiresAt: string },
  ['revision'],
);
export const written = object(
  { key: string, revision, value: {}, valueBase64: string, contentType: string, expiresAt: string },
  ['key', 'revision'],
);

export const keyList: Schema = jsonBody(object({ keys: array(string) }));
export const results = (member: Schema, optional: Record<string, Schema> = {}): Schema =>
  object({ results: { type: 'object', additionalProperties: member }, ...optional }, ['results']);

export const clockSteps: Schema = {
  type: 'array',
  description: 'the steps of the wall clock, which showed `wallMs` at `revision`; absent if the clock never stepped',
  items: object({ after: revision, revision, wallMs: integer }),
};
