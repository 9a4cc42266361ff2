// Programs that use a generated client in `./api.ts`. They are texts, because that file exists only during the test.

export const OPENAPI_TYPESCRIPT_PROGRAM = `
import assert from 'node:assert/strict';
import createClient from 'openapi-fetch';
import type { operations, paths } from './api.js';

const client = createClient<paths>({ baseUrl: process.argv[2] });
async function ok<Data>(call: Promise<{ data?: Data; error?: unknown }>): Promise<Data> {
  const { data, error } = await call;
  assert.ok(data, JSON.stringify(error));
  return data;
}
const KEY = '/api/v1/kv/{key}';
const key = 'user:a/ü ?';
const params = { path: { key } };

const first = await ok(client.PUT(KEY, { params, body: { value: 1, ttl: '10m' } }));
const ifUnchanged = { ...params, header: { 'If-Match': '"' + first.revision + '"' } };
const second = await ok(client.PUT(KEY, { params: ifUnchanged, body: { value: { name: 'Ann', tags: [] } } }));
const { error } = await client.PUT(KEY, { params: ifUnchanged, body: { value: 2 } });
const currentRevision: number | undefined = error?.currentRevision;
assert.deepEqual([error?.code, currentRevision], ['precondition_failed', second.revision]);

await ok(client.PATCH(KEY, { params, headers: { 'Content-Type': 'application/merge-patch+json' }, body: { age: 30 } }));
await ok(client.PATCH(KEY, {
  params,
  headers: { 'Content-Type': 'application/json-patch+json' },
  body: [{ op: 'add', path: '/tags/-', value: 'new' }],
}));
type PatchBodies = operations['patch']['requestBody']['content'];
// @ts-expect-error A JSON patch is not a merge patch.
const mistake: PatchBodies['application/merge-patch+json'] = [{ op: 'remove', path: '/age' }];
const found = await ok(client.GET(KEY, { params }));
assert.ok(typeof found === 'object' && 'value' in found);
assert.deepEqual(found.value, { name: 'Ann', tags: ['new'], age: 30 });

const batch = await ok(client.POST('/api/v1/kv/batch', { body: { 'user:b': { age: 3 }, visits: 1 } }));
assert.deepEqual(Object.keys(batch.results), ['user:b', 'visits']);
const adults = await ok(client.POST('/api/v1/query', { body: { prefix: 'user:', filter: { age: { $gt: 17 } } } }));
assert.ok('items' in adults);
assert.deepEqual(adults.items.map((item) => item.key), [key]);

const txn = await ok(client.POST('/api/v1/kv/txn', {
  body: {
    compare: [{ key, revision: found.revision }],
    success: [
      { op: 'increment', key: 'visits' },
      { op: 'patch', key: 'user:b', patch: [{ op: 'move', from: '/age', path: '/years' }] },
      { op: 'get', key: 'user:b' },
    ],
  },
}));
assert.deepEqual(txn.results.map((result) => result?.value), [2, undefined, { years: 3 }]);

const step = await ok(client.POST('/api/v1/query/patch', {
  body: { prefix: 'user:', filter: { years: 3 }, patch: { years: 4 } },
}));
assert.equal(step.changed, 1);
`;

export const OAZAPFTS_PROGRAM = `
import assert from 'node:assert/strict';
import { ok } from '@oazapfts/runtime';
import * as api from './api.js';

api.defaults.baseUrl = process.argv[2];
const key = 'user:a/ü ?';

const first = await ok(api.put(key, { value: 1, ttl: '10m' }));
const ifUnchanged = { ifMatch: '"' + first.revision + '"' };
const second = await ok(api.put(key, { value: { name: 'Ann', tags: [] } }, ifUnchanged));
const rejected = await api.put(key, { value: 2 }, ifUnchanged);
assert.ok(rejected.status === 412);
assert.equal(rejected.data.currentRevision, second.revision);

await ok(api.patch(key, { age: 30 }, {}, { headers: { 'Content-Type': 'application/merge-patch+json' } }));
const addTag: api.JsonPatch = [{ op: 'add', path: '/tags/-', value: 'new' }];
await ok(api.patch(key, addTag, {}, { headers: { 'Content-Type': 'application/json-patch+json' } }));
const found = await ok(api.getApiV1KvByKey(key));
assert.ok('value' in found);
assert.deepEqual(found.value, { name: 'Ann', tags: ['new'], age: 30 });

const batch = await ok(api.batchPut({ 'user:b': { age: 3 }, visits: 1 }));
assert.deepEqual(Object.keys(batch.results), ['user:b', 'visits']);
const page = await ok(api.range({ prefix: 'user:', limit: 1, reverse: true }));
assert.ok('items' in page);
assert.deepEqual(page.items.map((item) => item.key), ['user:b']);
const adults = await ok(api.query({ prefix: 'user:', filter: { age: { $gt: 17 } } }));
assert.ok('items' in adults);
assert.deepEqual(adults.items.map((item) => item.key), [key]);

const txn = await ok(api.txn({
  compare: [{ key, revision: found.revision }],
  success: [
    { op: 'increment', key: 'visits' },
    { op: 'patch', key: 'user:b', patch: [{ op: 'move', from: '/age', path: '/years' }] },
    { op: 'get', key: 'user:b' },
  ],
}));
assert.deepEqual(txn.results.map((result) => result?.value), [2, undefined, { years: 3 }]);

await ok(api.deleteApiV1KvByKey(key));
assert.equal((await api.getApiV1KvByKey(key)).status, 404);
`;
