export interface SmallRequest {
  readonly method: string;
  /** The path after `/api/v1`. */
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** The response never ends, so the client disconnects after the headers. */
  readonly isEndless?: boolean;
}

const get = (path: string): SmallRequest => ({ method: 'GET', path });
const post = (path: string, body: unknown): SmallRequest => ({ method: 'POST', path, body });
const put = (key: string): SmallRequest => ({ method: 'PUT', path: `/kv/${key}`, body: { value: { n: 0 } } });
const patch = (key: string, n: number): SmallRequest => ({
  method: 'PATCH',
  path: `/kv/${key}`,
  body: { n },
  headers: { 'content-type': 'application/merge-patch+json' },
});
const increments = (...keys: string[]): SmallRequest =>
  post('/kv/txn', { success: keys.map((key) => ({ op: 'increment', key })) });
const byId = (id: number): object => ({ prefix: 'user:', filter: { id }, index: true });

/** No key is a prefix of another key. */
export const userKey = (id: number): string => `user:${id}:`;

/** A small request for each data route. Connection `id` has the key `userKey(id)`, whose member `id` is indexed. */
export const REQUESTS: Readonly<Record<string, (id: number, round: number) => SmallRequest>> = {
  get: (id) => get(`/kv/${userKey(id)}`),
  'stale-get': (id) => get(`/kv/${userKey(id)}?consistency=stale`),
  head: (id) => ({ method: 'HEAD', path: `/kv/${userKey(id)}` }),
  versions: (id) => get(`/kv/${userKey(id)}?versions=true`),
  'batch-get': (id) => post('/kv/batch/get', { keys: [userKey(id), userKey(0), 'absent'] }),
  range: (id) => get(`/kv/range?prefix=${userKey(id)}`),
  export: (id) => ({ ...get(`/kv/range?prefix=${userKey(id)}`), headers: { accept: 'application/x-ndjson' } }),
  count: (id) => get(`/kv/range?prefix=${userKey(id)}&count=true`),
  'index-query': (id) => post('/query', byId(id)),
  'scan-query': (id) => post('/query', { prefix: userKey(id), index: false }),
  aggregate: (id) => post('/aggregate', byId(id)),
  indexes: () => get('/indexes'),
  index: () => get('/indexes/by-id'),
  schemas: () => get('/schemas'),
  plugin: (id) => get(`/plugins/lookup/keys/${userKey(id)}`),
  put: (id) => put(`put:${id}:`),
  'idempotent-put': (id, round) => ({ ...put(`once:${id}:`), headers: { 'idempotency-key': `${id}-${round}` } }),
  patch: (id, round) => patch(userKey(id), round),
  'hot-patch': (id) => patch(userKey(0), id),
  batch: (id) => post('/kv/batch', { [`a:${id}`]: 1, [`b:${id}`]: 2 }),
  'atomic-batch': (id) => post('/kv/batch?atomic=true', { [`a:${id}`]: 1, [`b:${id}`]: 2 }),
  txn: (id) => increments(`a:${id}`, `b:${id}`),
  'hot-txn': (id) => increments(`a:${id}`, 'total'),
  'filtered-patch': (id, n) => post('/query/patch', { ...byId(id), patch: { n } }),
  delete: (id) => ({ method: 'DELETE', path: `/kv/put:${id}:` }),
  'batch-delete': (id) => post('/kv/batch/delete', { keys: [`a:${id}`, `b:${id}`] }),
  'range-delete': (id) => post('/kv/range/delete', { prefix: `once:${id}:` }),
  'filtered-delete': (id) => post('/query/delete', byId(id)),
  watch: (id) => ({ ...get(`/watch?prefix=${userKey(id)}`), isEndless: true }),
};
