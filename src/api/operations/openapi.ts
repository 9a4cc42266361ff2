/** The OpenAPI 3.1 description of both ports. A test compares it with the routes. */
import { ACCESS_PATHS } from '../management/openapi-access.js';
import { BACKUP_PATHS } from '../management/openapi-backup.js';
import {
  array,
  boolean,
  duration,
  header,
  integer,
  json,
  object,
  parameter,
  problem,
  revision,
  string,
  type Schema,
} from './openapi-parts.js';
import { PORTS_PATHS } from '../management/openapi-ports.js';

const LIST_HEADERS: Schema = {
  'X-Cairn-Node': { schema: string, description: 'the node that answered' },
  'X-Request-Id': { schema: string, description: 'the id that the client has sent, else a new one' },
};

const DATA_HEADERS: Schema = {
  ...LIST_HEADERS,
  'X-Cairn-Partition': { schema: { type: 'integer' }, description: 'the partition of the key' },
  ETag: { schema: string, description: 'the revision in double quotes' },
};

function ok(description: string, schema: Schema, headers: Schema = DATA_HEADERS): Schema {
  return { description, headers, content: json(schema) };
}

const KEY_PARAMETER: Schema = {
  name: 'key',
  in: 'path',
  required: true,
  description: '1 to 4,096 bytes of percent-encoded UTF-8; slashes may stand as they are',
  schema: { type: 'string', minLength: 1 },
};
const clusterNode = object(
  {
    id: string,
    state: { enum: ['serving', 'not_ready', 'connected', 'not_reached'] },
    partitionsLed: integer,
    highestVersion: { ...integer, description: 'the highest cluster version that it can run; absent if not reached' },
    roundTripMs: { type: 'number', description: 'between this node and the node that answers, smoothed' },
    version: { ...string, description: 'this and the next fields: only for the node that answers' },
    startedAt: { ...string, format: 'date-time' },
    sizeBytes: integer,
    storage: { type: 'object' },
  },
  ['id', 'state', 'partitionsLed'],
);
const clusterPartition = object(
  {
    partition: integer,
    leader: { type: ['string', 'null'], description: 'null: the node that answers knows no leader' },
    replicas: array(string),
    voters: { ...array(string), description: 'replicas that vote; empty while the members change' },
    role: {
      ...string,
      description: 'this and the next fields: of the replica on the node that answers; none: it has no replica',
    },
    term: integer,
    commitIndex: integer,
    appliedIndex: integer,
    lag: { ...integer, description: 'committed entries that the replica has not applied' },
    elections: object({ stood: integer, won: integer }),
    followers: array(
      object({
        id: string,
        state: string,
        lag: { ...integer, description: "entries of the leader's log that are not on the follower's disk" },
      }),
    ),
  },
  ['partition', 'leader', 'replicas', 'voters', 'role', 'term', 'commitIndex', 'appliedIndex', 'lag', 'elections'],
);
const memberProperties = {
  id: string,
  state: { enum: ['active', 'draining', 'leaving', 'lost'] },
  weight: { type: 'integer', minimum: 1, description: 'share of the data, relative to the other nodes' },
  address: { ...string, description: 'address at which the other nodes reach it' },
};
const memberNode = object(memberProperties);
const memberStatus = object({
  ...memberProperties,
  toCome: { ...integer, description: 'replicas that still have to come to the node' },
  toGo: { ...integer, description: 'replicas that still have to leave the node' },
});
const clusterStatus = object(
  {
    nodeId: { ...string, description: 'the node that answers' },
    clusterId: string,
    clusterVersion: {
      ...integer,
      description: 'what nodes may write and send; absent from a node that can only run 5',
    },
    revision,
    nodes: array(clusterNode),
    partitions: array(clusterPartition),
    members: {
      ...object({
        epoch: integer,
        waiting: { ...integer, description: 'partitions that have to move and have not started' },
        moving: { ...integer, description: 'partitions that are moving' },
        nodes: array(memberStatus),
      }),
      type: ['object', 'null'],
      description: 'null: the first nodes of a new cluster have not all met yet',
    },
  },
  ['nodeId', 'clusterId', 'revision', 'nodes', 'partitions', 'members'],
);
const measured: Schema = { type: ['number', 'null'], description: 'null: there was nothing to measure' };
const rate: Schema = { type: 'number', minimum: 0, description: 'in a second' };
const samples = array(
  object({
    at: { ...string, format: 'date-time', description: 'the end of the step' },
    requests: object({ reads: rate, writes: rate }),
    latencyMs: object({ readP50: measured, readP99: measured, writeP50: measured, writeP99: measured }),
    errors: { ...rate, description: 'in a second: requests that the node could not carry out' },
    logBytes: integer,
    tableBytes: integer,
    freeBytes: { type: ['integer', 'null'], description: 'of the disk with the data; null: it did not answer' },
    memoryBytes: integer,
    loopDelayP99Ms: measured,
    compactedBytes: { ...rate, description: 'in a second: what compactions have written' },
  }),
);
const nodeHistory = object({ stepSeconds: integer, samples });
const unreachable = array(object({ id: string, reason: string }));
const clusterHistory = object({
  stepSeconds: integer,
  items: { ...array(object({ nodeId: string, samples })), description: 'the node that answers comes first' },
  unreachable,
});
const slowRequests = object({
  thresholdMs: { type: ['number', 'null'], description: 'from here on a request is slow; null: none is' },
  items: array(
    object({
      at: { ...string, format: 'date-time', description: 'when it was answered' },
      protocol: { enum: ['http', 'tcp'] },
      kind: { ...string, description: 'as the metrics name it' },
      durationMs: integer,
      status: { type: ['integer', 'string'], description: 'of HTTP the status; else ok, an error code or aborted' },
      partition: { type: ['integer', 'null'], description: 'null: no key, or several' },
      requestId: string,
    }),
  ),
});
const MEMBER_PROBLEMS: Schema = {
  400: problem('invalid_request, invalid_json'),
  404: problem('node_not_found'),
  409: problem('membership_refused'),
  503: problem('unavailable: the cluster map has no leader'),
};
const AT = parameter('at', 'read the past: a revision (digits) or an RFC 3339 time', string);
const CONSISTENCY = parameter('consistency', 'a stale answer has the header X-Cairn-Staleness-Ms', {
  enum: ['linearizable', 'stale'],
  default: 'linearizable',
});
const LIMIT = parameter('limit', 'items of a page', { type: 'integer', minimum: 1, maximum: 10_000, default: 100 });
const CURSOR = parameter('cursor', 'cursor of the page before; the other parameters must be the same', string);
const VERSIONS = parameter('versions', 'list the versions of the key, newest first, with limit and cursor', {
  ...boolean,
  default: false,
});
const RAW = parameter('raw', 'the value alone, without key and revision; not with versions', {
  ...boolean,
  default: false,
});
const PREFER = header('Prefer', 'with return=representation the answer has the new value too');
const IDEMPOTENCY_KEY = header('Idempotency-Key', 'makes repetitions of the request safe for 24 hours');
const IF_MATCH = header('If-Match', 'a list of revisions in double quotes, or * for "exists"; "0" never holds');
const IF_NONE_MATCH = header(
  'If-None-Match',
  'on a write *: only when the key is absent; on a read of a key a revision: 304 when unchanged',
);

const WRITE_PROBLEMS: Schema = {
  400: problem('invalid_request, invalid_key, invalid_json'),
  412: problem('precondition_failed, with currentRevision (0: absent)'),
  413: problem('too_large'),
  429: problem('rate_limited; see Retry-After'),
  503: problem('overloaded, unavailable, shutting_down; see Retry-After'),
  504: problem('deadline_exceeded: the outcome is unknown'),
  507: problem('disk_full'),
};
const REUSED = 'idempotency_key_reused: the Idempotency-Key was used for another request';
const KEY_REUSED = problem(REUSED);
const VIOLATION = problem(
  `schema_violation: violations lists where the value does not fit the schema of its prefix; ${REUSED}`,
);
const READ_PROBLEMS: Schema = {
  400: problem('invalid_request, invalid_key'),
  404: problem('key_not_found'),
  410: problem('history_gone, with minRevision'),
};

const violation = object({ path: string, message: string });
const prefixSchema = object({ prefix: string, version: revision, mode: string, schema: {} });
const schemaChange = object(
  {
    prefix: string,
    version: revision,
    mode: string,
    deleted: { type: 'boolean' },
    revision,
    unchecked: array(string),
    pending: array({ type: 'integer' }),
  },
  ['prefix'],
);
const dryRun = object({
  items: array(
    object({ key: string, keyBase64: string, revision, violations: array(violation) }, ['revision', 'violations']),
  ),
  checked: { type: 'integer' },
  count: { type: 'integer' },
  revision,
});

const item = object(
  { key: string, keyBase64: string, value: {}, valueBase64: string, contentType: string, revision, expiresAt: string },
  ['revision'],
);
const groupPrefixes: Schema = {
  ...array({ oneOf: [string, object({ prefixBase64: string })] }),
  description: 'with delimiter: what the keys of each group begin with; an object if it is not UTF-8',
};
const written = object(
  {
    key: string,
    revision,
    value: {},
    valueBase64: string,
    contentType: string,
    expiresAt: string,
    hint: { ...string, description: 'of a PUT: a body like {"value": ...} came as text, and was stored as bytes' },
  },
  ['key', 'revision'],
);
const pastVersion = object(
  {
    value: {},
    valueBase64: string,
    contentType: string,
    revision,
    expiresAt: string,
    expired: { ...boolean, description: 'the value expired before the next version was written, or has expired' },
    deleted: { ...boolean, description: 'the key was deleted; there is no value' },
  },
  ['revision'],
);
const versionsPage = object(
  {
    key: string,
    versions: { ...array(pastVersion), description: 'newest first' },
    minRevision: { ...revision, description: 'the history begins here: the least revision that "at" takes' },
    cursor: string,
  },
  ['key', 'versions', 'minRevision'],
);
const ATOMIC = parameter('atomic', 'all keys in one transaction: one revision, and one wrong key refuses them all', {
  ...boolean,
  default: false,
});
const operator: Schema = { enum: ['=', '!=', '<', '<=', '>', '>='] };
const ttl: Schema = { ...duration, minimum: 0.001, maximum: 1e9, description: 'seconds, or a duration such as "10m"' };
/** One kind of operation in a transaction. */
const txnOperation = (op: string, members: Record<string, Schema> = {}, optional: string[] = []): Schema => {
  const properties = { op: { const: op }, key: string, ...members };
  return object(
    properties,
    Object.keys(properties).filter((name) => !optional.includes(name)),
  );
};
const txnOperations: Schema = {
  type: 'array',
  maxItems: 1000,
  items: {
    oneOf: [
      txnOperation('put', { value: {}, ttl }, ['ttl']),
      txnOperation('delete'),
      txnOperation('get'),
      txnOperation('patch', { patch: { description: 'an object is a merge patch, an array a JSON patch' } }),
      txnOperation('increment', { path: string, by: { type: 'integer', default: 1 } }, ['path', 'by']),
      txnOperation('touch', {
        ttl: { ...ttl, minimum: 0, description: 'seconds, or a duration such as "10m"; 0: never expires' },
      }),
    ],
  },
};
const txnCompares: Schema = {
  type: 'array',
  maxItems: 1000,
  items: {
    oneOf: [
      object({ key: string, revision: { ...integer, description: '0: there is no such key' } }),
      object({ key: string, exists: boolean }),
      object(
        {
          key: string,
          target: { enum: ['revision', 'value', 'exists', 'path'] },
          path: { ...string, description: 'with the target path: a JSON pointer' },
          op: operator,
          value: {},
        },
        ['key', 'target', 'op', 'value'],
      ),
    ],
  },
};
const txn: Schema = {
  ...object({ compare: txnCompares, success: txnOperations, failure: txnOperations }, []),
  examples: [
    {
      compare: [{ key: 'a', exists: false }],
      success: [{ op: 'put', key: 'a', value: 1 }],
      failure: [{ op: 'get', key: 'a' }],
    },
  ],
};
const txnResult = object({ revision, deleted: boolean, value: {}, valueBase64: string, contentType: string }, [
  'revision',
]);
const rangeDeletion: Schema = {
  ...object(
    {
      prefix: { ...string, description: 'or startKey and endKey; "" for all keys' },
      startKey: string,
      endKey: { ...string, description: 'first key after the range; "" for the end' },
      revision: { ...revision, description: 'delete what has not changed since; without it: now' },
      dryRun: { ...boolean, description: 'only count', default: false },
      cursor: { ...string, description: 'of the answer before; the other members must be the same' },
    },
    [],
  ),
  examples: [{ prefix: 'tmp:', dryRun: true }],
};
const rangeDeleted = object(
  {
    deleted: { ...integer, description: 'keys that this call has deleted' },
    revision: { ...revision, description: 'keys that have changed since are still there' },
    cursor: string,
  },
  ['deleted', 'revision'],
);
const keyList: Schema = { required: true, content: json(object({ keys: array(string) })) };
const results = (member: Schema): Schema => object({ results: { type: 'object', additionalProperties: member } });
const status = (name: string): Schema => object({ status: { const: name } });

export const OPENAPI: Schema = {
  openapi: '3.1.0',
  info: {
    title: 'Cairn',
    version: '1',
    description:
      'A distributed JSON key/value store. The management port has all calls, the public port those for data. ' +
      'Every call takes the header X-Request-Id, and every answer has it.',
    license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
  },
  tags: [
    { name: 'data', description: 'both ports' },
    { name: 'management', description: 'management port only' },
  ],
  // Without authentication, requests need no token.
  security: [{}, { token: [] }],
  paths: {
    '/api/v1/kv/{key}': {
      parameters: [KEY_PARAMETER],
      get: {
        tags: ['data'],
        operationId: 'get',
        parameters: [AT, CONSISTENCY, VERSIONS, LIMIT, CURSOR, RAW, IF_NONE_MATCH],
        responses: {
          200: {
            description:
              'the value; a raw value comes back raw with its content type. With versions=true a page of at most 4 MiB with the versions that the history still has',
            headers: { ...DATA_HEADERS, Link: { schema: string, description: 'with versions: rel="next"' } },
            content: {
              ...json({
                oneOf: [
                  object({ key: string, value: {}, revision, expiresAt: string }, ['key', 'value', 'revision']),
                  versionsPage,
                ],
              }),
              '*/*': {},
            },
          },
          304: { description: 'unchanged', headers: DATA_HEADERS },
          ...READ_PROBLEMS,
        },
      },
      head: {
        tags: ['data'],
        operationId: 'head',
        parameters: [AT, CONSISTENCY, VERSIONS, LIMIT, CURSOR, RAW, IF_NONE_MATCH],
        responses: {
          200: { description: 'as GET, without the body', headers: DATA_HEADERS },
          404: { description: 'absent' },
        },
      },
      put: {
        tags: ['data'],
        operationId: 'put',
        parameters: [IF_MATCH, IF_NONE_MATCH, IDEMPOTENCY_KEY, PREFER],
        requestBody: {
          required: true,
          content: {
            ...json(object({ value: {}, ttl }, ['value'])),
            '*/*': { schema: { description: 'any other content type: raw bytes' } },
          },
        },
        responses: {
          200: ok('stored', written),
          415: problem('unsupported_media_type'),
          422: VIOLATION,
          ...WRITE_PROBLEMS,
        },
      },
      patch: {
        tags: ['data'],
        operationId: 'patch',
        parameters: [
          parameter(
            'ttl',
            'seconds until the key expires, or a duration such as 10m; 0: never; missing: its expiry stays',
            {
              ...duration,
              minimum: 0,
              maximum: 1e9,
            },
          ),
          IF_MATCH,
          IF_NONE_MATCH,
          IDEMPOTENCY_KEY,
          PREFER,
        ],
        requestBody: {
          required: true,
          content: {
            'application/merge-patch+json': {
              schema: { description: 'RFC 7396, at most 10,000 members; creates the key when it is absent' },
            },
            'application/json-patch+json': { schema: { type: 'array', description: 'RFC 6902', maxItems: 1000 } },
          },
        },
        responses: {
          200: ok('changed', written),
          404: problem('key_not_found: a JSON patch needs a value, as does an empty patch with a ttl'),
          415: problem('unsupported_media_type'),
          422: problem(`patch_failed, with the path; schema_violation; ${REUSED}`),
          ...WRITE_PROBLEMS,
        },
      },
      delete: {
        tags: ['data'],
        operationId: 'delete',
        parameters: [IF_MATCH, IF_NONE_MATCH, IDEMPOTENCY_KEY],
        responses: {
          200: ok('key absent', object({ key: string, deleted: boolean, revision })),
          422: KEY_REUSED,
          ...WRITE_PROBLEMS,
        },
      },
    },
    '/api/v1/kv/batch': {
      post: {
        tags: ['data'],
        operationId: 'batchPut',
        parameters: [ATOMIC, IDEMPOTENCY_KEY],
        requestBody: { required: true, content: json({ type: 'object', maxProperties: 10_000 }) },
        responses: {
          200: ok('all stored', results(object({ revision })), LIST_HEADERS),
          207: ok(
            'some keys failed',
            results(object({ revision, error: { $ref: '#/components/schemas/Problem' } }, [])),
            LIST_HEADERS,
          ),
          422: KEY_REUSED,
          ...WRITE_PROBLEMS,
        },
      },
    },
    '/api/v1/kv/batch/get': {
      post: {
        tags: ['data'],
        operationId: 'batchGet',
        parameters: [AT, CONSISTENCY],
        requestBody: keyList,
        responses: {
          200: ok('all read at one instant', results({ oneOf: [item, { type: 'null' }] }), LIST_HEADERS),
          ...READ_PROBLEMS,
        },
      },
    },
    '/api/v1/kv/batch/delete': {
      post: {
        tags: ['data'],
        operationId: 'batchDelete',
        parameters: [ATOMIC, IDEMPOTENCY_KEY],
        requestBody: keyList,
        responses: {
          200: ok('keys absent', results(object({ deleted: boolean, revision })), LIST_HEADERS),
          207: ok(
            'some keys failed',
            results(object({ deleted: boolean, revision, error: { $ref: '#/components/schemas/Problem' } }, [])),
            LIST_HEADERS,
          ),
          422: KEY_REUSED,
          ...WRITE_PROBLEMS,
        },
      },
    },
    '/api/v1/kv/txn': {
      post: {
        tags: ['data'],
        operationId: 'txn',
        description:
          'Compares keys, then carries out "success" if all comparisons hold, else "failure". All changes have one revision and take effect together, or none does.',
        parameters: [IDEMPOTENCY_KEY],
        requestBody: { required: true, content: json(txn) },
        responses: {
          200: ok(
            'one of the lists was carried out; results has one member for each of its operations',
            object({ succeeded: boolean, revision, results: array({ oneOf: [txnResult, { type: 'null' }] }) }),
          ),
          404: problem('key_not_found: a JSON patch or a touch of an absent key'),
          422: problem(
            `patch_failed, with the path; also for an increment of what is no whole number; schema_violation; ${REUSED}`,
          ),
          ...WRITE_PROBLEMS,
        },
      },
    },
    '/api/v1/kv/range': {
      get: {
        tags: ['data'],
        operationId: 'range',
        description:
          '[startKey, endKey) in byte order at one instant. Without a parameter, or with "at" and "consistency" alone, this is the key "range".',
        parameters: [
          parameter('startKey', 'first key', string),
          parameter('endKey', 'first key after the range', string),
          parameter('prefix', 'only keys that begin with this', string),
          LIMIT,
          CURSOR,
          parameter('reverse', 'from the last key to the first', boolean),
          parameter('keysOnly', 'without values', boolean),
          AT,
          CONSISTENCY,
          parameter('download', 'as Accept: application/x-ndjson, and a browser saves it as a file', boolean),
          parameter('count', 'only count the keys; not with limit, cursor, reverse, keysOnly, delimiter and download', {
            ...boolean,
            default: false,
          }),
          parameter('delimiter', 'list keys that are the same up to the first delimiter behind the prefix as one', {
            ...string,
            minLength: 1,
          }),
        ],
        responses: {
          200: {
            description:
              'a page of at most 4 MiB; with Accept: application/x-ndjson a stream of all items, the last line {"done":true,"count","revision"}',
            headers: { ...LIST_HEADERS, Link: { schema: string, description: 'rel="next"' } },
            content: {
              ...json({
                oneOf: [
                  object({ items: array(item), prefixes: groupPrefixes, revision, cursor: string }, [
                    'items',
                    'revision',
                  ]),
                  { ...object({ count: integer, revision }), description: 'with count=true' },
                ],
              }),
              'application/x-ndjson': {},
            },
          },
          400: problem('invalid_request, invalid_cursor'),
          410: problem('history_gone, with minRevision'),
        },
      },
    },
    '/api/v1/kv/range/delete': {
      post: {
        tags: ['data'],
        operationId: 'rangeDelete',
        description:
          'Deletes the keys with a prefix, or in [startKey, endKey), that have not changed since an instant. At most some 10,000 in a call: go on with the cursor.',
        requestBody: { required: true, content: json(rangeDeletion) },
        responses: {
          200: ok('deleted; with a cursor there are more', rangeDeleted, LIST_HEADERS),
          400: problem('invalid_request, invalid_json, invalid_cursor'),
          503: problem('overloaded, unavailable, shutting_down; see Retry-After'),
          504: problem('deadline_exceeded: some keys may be deleted'),
          507: problem('disk_full'),
        },
      },
    },
    '/api/v1/schemas': {
      get: {
        tags: ['data'],
        operationId: 'listSchemas',
        description: 'All schemas for the values under a prefix.',
        responses: { 200: ok('by prefix', object({ items: array(prefixSchema) }), LIST_HEADERS) },
      },
    },
    '/api/v1/schemas/{prefix}': {
      parameters: [
        {
          name: 'prefix',
          in: 'path',
          required: true,
          description: 'the schema counts for all keys that begin with this and with no longer prefix that has one',
          schema: { type: 'string', minLength: 1 },
        },
      ],
      get: {
        tags: ['data'],
        operationId: 'getSchema',
        responses: { 200: ok('found', prefixSchema, LIST_HEADERS), 404: problem('key_not_found') },
      },
      put: {
        tags: ['data'],
        operationId: 'setSchema',
        description: 'Answers when all partitions check their writes with it.',
        parameters: [
          parameter('mode', 'enforce refuses values that do not fit, warn only counts them', {
            enum: ['enforce', 'warn'],
            default: 'enforce',
          }),
          parameter('dryRun', 'changes nothing, and lists the stored values that do not fit', { type: 'boolean' }),
        ],
        requestBody: {
          required: true,
          content: json({ type: ['object', 'boolean'], description: 'JSON Schema 2020-12' }),
        },
        responses: {
          200: ok('in force; or the result of the dry run', { anyOf: [schemaChange, dryRun] }, LIST_HEADERS),
          202: ok('stored, and some partitions do not answer: pending lists them', schemaChange, LIST_HEADERS),
          400: problem('invalid_schema, with violations; invalid_request, invalid_json'),
          413: problem('too_large'),
          503: problem('unavailable, overloaded; see Retry-After'),
        },
      },
      delete: {
        tags: ['data'],
        operationId: 'deleteSchema',
        responses: {
          200: ok('deleted says whether there was one', schemaChange, LIST_HEADERS),
          202: ok('deleted, and some partitions do not answer', schemaChange, LIST_HEADERS),
          503: problem('unavailable, overloaded; see Retry-After'),
        },
      },
    },
    '/api/v1/watch': {
      get: {
        tags: ['data'],
        operationId: 'watch',
        description:
          'Changes of all partitions in one order, as server-sent events. One of key, prefix, or startKey and endKey is needed.',
        parameters: [
          parameter('key', 'this key', string),
          parameter('prefix', 'keys that begin with this; may come several times, and empty for all keys', string),
          parameter('startKey', 'keys from this one on', string),
          parameter('endKey', 'keys before this one', string),
          parameter('since', 'begin behind a revision (digits) or an RFC 3339 time; without it: now', string),
          parameter('initial', 'begin with the state of the keys', boolean),
          parameter('prev', 'with what each key had before', boolean),
          parameter('keysOnly', 'without values', boolean),
          header('Last-Event-ID', 'the last id that came; counts more than since and initial'),
        ],
        responses: {
          200: {
            description:
              'events put, delete and expire; state and one live with initial; progress once a second; stalled, lagging',
            content: { 'text/event-stream': {} },
          },
          400: problem('invalid_request, also for a revision in the future'),
          410: problem('history_gone, with minRevision'),
          503: problem('overloaded, unavailable; see Retry-After'),
        },
      },
    },
    ...ACCESS_PATHS,
    '/': {
      get: {
        tags: ['management'],
        operationId: 'console',
        description: 'The console, a page for browsers.',
        responses: { 200: { description: 'the page', content: { 'text/html': {} } } },
      },
    },
    '/console/{file}': {
      get: {
        tags: ['management'],
        operationId: 'consoleFile',
        parameters: [{ name: 'file', in: 'path', required: true, schema: string }],
        responses: {
          200: { description: 'a script or a style sheet of the page', content: { '*/*': {} } },
          404: problem('route_not_found'),
        },
      },
    },
    ...BACKUP_PATHS,
    ...PORTS_PATHS,
    '/livez': {
      get: {
        tags: ['management'],
        operationId: 'livez',
        responses: { 200: { description: 'the process is alive', content: json(status('live')) } },
      },
    },
    '/readyz': {
      get: {
        tags: ['management'],
        operationId: 'readyz',
        parameters: [{ ...parameter('verbose', 'list every check', string), allowEmptyValue: true }],
        responses: {
          200: { description: 'can serve', content: json(status('ready')) },
          503: { description: 'draining or unable to serve', content: json(status('not ready')) },
        },
      },
    },
    '/metrics': {
      get: {
        tags: ['management'],
        operationId: 'metrics',
        responses: { 200: { description: 'Prometheus text format', content: { 'text/plain': {} } } },
      },
    },
    '/api/v1/cluster': {
      get: {
        tags: ['management'],
        operationId: 'cluster',
        responses: { 200: { description: 'nodes, partitions, leaders, lag, sizes', content: json(clusterStatus) } },
      },
    },
    '/api/v1/cluster/nodes': {
      get: {
        tags: ['management'],
        operationId: 'nodes',
        responses: {
          200: {
            description: 'the cluster as each of its nodes knows it',
            content: json(
              object({
                items: { ...array(clusterStatus), description: 'the node that answers comes first' },
                unreachable,
              }),
            ),
          },
        },
      },
      post: {
        tags: ['management'],
        operationId: 'changeNode',
        requestBody: {
          required: true,
          content: json(
            object({ id: string, weight: { type: 'integer', minimum: 1 }, state: { enum: ['active', 'draining'] } }, [
              'id',
            ]),
          ),
        },
        responses: {
          200: { description: 'changed', content: json(object({ epoch: integer, nodes: array(memberNode) })) },
          ...MEMBER_PROBLEMS,
        },
      },
    },
    '/api/v1/cluster/nodes/{id}': {
      delete: {
        tags: ['management'],
        operationId: 'removeNode',
        parameters: [{ name: 'id', in: 'path', required: true, schema: string }],
        responses: {
          202: {
            description: 'the node gives its replicas away, then leaves the cluster',
            content: json(object({ epoch: integer, nodes: array(memberNode) })),
          },
          ...MEMBER_PROBLEMS,
        },
      },
    },
    '/api/v1/cluster/partitions/{partition}/leader': {
      post: {
        tags: ['management'],
        operationId: 'changeLeader',
        description:
          'The node stays leader for 10 minutes. It loses the partition earlier when it stops, when its disk is full or when another node is elected.',
        parameters: [{ name: 'partition', in: 'path', required: true, schema: integer }],
        requestBody: {
          required: true,
          content: json(object({ node: { ...string, description: 'one of the voters' } })),
        },
        responses: {
          200: {
            description: 'the node leads now',
            content: json(object({ partition: integer, leader: string })),
          },
          400: problem('invalid_request, invalid_json'),
          404: problem('node_not_found'),
          409: problem('leadership_refused: the node has no vote there, is not connected or has not caught up'),
          503: problem('unavailable, not_leader, not_ready: the partition has no leader, or the node did not take it'),
        },
      },
    },
    '/api/v1/cluster/upgrade': {
      post: {
        tags: ['management'],
        operationId: 'upgradeCluster',
        description:
          'Raises the cluster version to the highest one that every node can run. After that no node can go back to a release that lacks this version. It is safe to repeat.',
        responses: {
          200: {
            description: 'the cluster version; the same as before if a node can run no higher one',
            content: json(object({ version: integer })),
          },
          409: problem('upgrade_refused: `nodes` names the nodes that are silent, or whose disk is full'),
          503: problem('unavailable, not_leader, not_ready: the cluster map has no leader, or its members change'),
        },
      },
    },
    '/api/v1/compact': {
      post: {
        tags: ['management'],
        operationId: 'compact',
        responses: {
          200: {
            description: 'done',
            content: json(object({ compacted: { const: true }, durationMs: { type: 'integer' } })),
          },
          507: problem('disk_full: too little space to write all tables again'),
        },
      },
    },
    '/api/v1/cluster/history': {
      get: {
        tags: ['management'],
        operationId: 'clusterHistory',
        description: 'What each node has measured in the last hour. The node that is called asks the others.',
        responses: { 200: { description: 'the samples of each node', content: json(clusterHistory) } },
      },
    },
    '/api/v1/history': {
      get: {
        tags: ['management'],
        operationId: 'nodeHistory',
        description:
          'What this node has measured in the last hour. Rates are in a second. The oldest sample comes first.',
        responses: {
          200: { description: 'one sample for each step', content: json(nodeHistory) },
        },
      },
    },
    '/api/v1/slow-requests': {
      get: {
        tags: ['management'],
        operationId: 'slowRequests',
        description: 'The last 100 slow requests of this node. The newest comes first.',
        responses: { 200: { description: 'without keys and values', content: json(slowRequests) } },
      },
    },
    '/openapi.json': {
      get: {
        tags: ['management'],
        operationId: 'openapi',
        responses: { 200: { description: 'this document', content: json({ type: 'object' }) } },
      },
    },
  },
  components: {
    securitySchemes: {
      token: { type: 'http', scheme: 'bearer', description: 'of a login, or of POST /api/v1/auth/tokens' },
    },
    schemas: {
      Revision: {
        type: 'integer',
        minimum: 1,
        maximum: Number.MAX_SAFE_INTEGER,
        description: 'number of a write; the ETag is the same in double quotes',
      },
      Problem: {
        type: 'object',
        description: 'RFC 9457, with a stable code',
        properties: {
          type: string,
          title: string,
          status: { type: 'integer' },
          detail: string,
          code: string,
          requestId: {
            ...string,
            description: 'as in X-Request-Id; not in the problem of a single key of a batch',
          },
        },
        required: ['type', 'title', 'status', 'detail', 'code'],
        additionalProperties: true,
      },
    },
  },
};
