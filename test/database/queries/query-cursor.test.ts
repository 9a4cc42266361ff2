import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueryJson } from '../../../sim/checkers/queries/request-json.ts';
import { parseQuery } from '../../../src/encoding/json/query/parse-request.ts';
import type { QueryRequest } from '../../../src/encoding/json/query/request.ts';
import {
  decodeQueryCursor,
  encodeQueryCursor,
  wrapQueryCursor,
  type QueryCursor,
} from '../../../src/database/queries/query-cursor.ts';
import { keysOf, orderKey, orders, query, QueryWorld } from './query-world.ts';

const JSON_OF_REQUEST = { prefix: 'order:', filter: { kind: { $gte: 0 } } };
const INVALID = { code: 'invalid_cursor' };

function requestWith(members: Partial<QueryJson> = {}): QueryRequest {
  return parseQuery(Buffer.from(JSON.stringify({ ...JSON_OF_REQUEST, ...members })));
}

const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));

const CURSOR: QueryCursor = {
  revision: 7,
  order: requestWith({ sort: ['-a.b', '/-é', ''] }).sort.map(({ path, isDescending }) => ({ path, isDescending })),
  after: { fields: bytesOf('fields'), key: bytesOf('order:1') },
};

test('a cursor keeps the order that its plan chose, and is bound to what selects and sorts the keys', () => {
  const text = encodeQueryCursor(CURSOR, requestWith());
  const changed = requestWith({ limit: 3, timeout: 1, keysOnly: true, index: false, at: 7 });
  assert.deepEqual(decodeQueryCursor(text, changed), CURSOR);
  for (const other of [{ prefix: 'order' }, { filter: { kind: { $gte: 1 } } }, { sort: ['n'] }, { at: 8 }]) {
    assert.throws(() => decodeQueryCursor(text, requestWith(other)), INVALID);
  }
});

test('after needs only the same sort and a complete cursor, but a bare cursor needs its request', () => {
  const request = requestWith({ sort: ['n'] });
  const bare = encodeQueryCursor(CURSOR, request);
  const wrapped = wrapQueryCursor(bare, request);
  const other = requestWith({ sort: ['n'], prefix: '', filter: {} });
  const rankOf = (text: string, next: QueryRequest): unknown =>
    decodeQueryCursor(text, { ...next, usesAfter: true }).after;
  assert.deepEqual([rankOf(wrapped, other), rankOf(bare, request)], [CURSOR.after, CURSOR.after]);
  assert.throws(() => rankOf(bare, other), INVALID);
  assert.throws(() => decodeQueryCursor(wrapped, other), INVALID);
  assert.throws(() => rankOf(wrapped, requestWith({ sort: ['-n'] })), /the sort must be the same/);
  for (let i = 0; i < wrapped.length; i++) assert.throws(() => rankOf(wrapped.slice(0, i), other), INVALID);
});

test('the error for an invalid cursor names the member that held the cursor', () => {
  for (const name of ['cursor', 'after']) {
    const request = requestWith({ [name]: 'garbage' });
    assert.throws(() => decodeQueryCursor('garbage', request), { message: new RegExp(`^${name}: not a valid`) });
  }
});

test('a cursor that is cut or altered, or has impossible parts, is refused', () => {
  const request = requestWith();
  const text = encodeQueryCursor(CURSOR, request);
  for (let i = 0; i < text.length; i++) {
    const altered = text.slice(0, i) + (text[i] === 'A' ? 'B' : 'A') + text.slice(i + 1);
    for (const bad of [altered, text.slice(0, i)]) assert.throws(() => decodeQueryCursor(bad, request), INVALID);
  }
  const impossible: Partial<QueryCursor>[] = [
    { revision: 0 },
    { revision: 2 ** 60 },
    { order: [] },
    { order: [...CURSOR.order, ...CURSOR.order] },
    { after: { fields: new Uint8Array(0), key: new Uint8Array(0) } },
    { after: { fields: new Uint8Array(0), key: new Uint8Array(5000) } },
  ];
  for (const parts of impossible) {
    assert.throws(() => decodeQueryCursor(encodeQueryCursor({ ...CURSOR, ...parts }, request), request), INVALID);
  }
});

test('a cursor with a key outside of the prefix reads nothing outside of it', async () => {
  const world = await QueryWorld.start(1);
  await world.fill(orders(2));
  const { revision } = await world.run(query(world.service, { prefix: 'order:' }));
  const keysBehind = async (key: string): Promise<unknown> => {
    const after = { fields: new Uint8Array(0), key: bytesOf(key) };
    const cursor = encodeQueryCursor({ revision, order: [], after }, requestWith({ filter: {} }));
    const page = await world.run(query(world.service, { prefix: 'order:', cursor }));
    return [keysOf(page), page.plan.examined];
  };
  assert.deepEqual(await keysBehind('a'), [[orderKey(0), orderKey(1)], 2]);
  assert.deepEqual(await keysBehind('order:z'), [[], 0]);
  assert.deepEqual(await keysBehind('z'), [[], 0]);
});
