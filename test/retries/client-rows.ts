// The calls of the TypeScript client, and of its adapters for Keyv and unstorage.
import assert from 'node:assert/strict';
import type { CairnClient } from '../../src/client/index.ts';
import { KeyvCairn } from '../../src/client/keyv.ts';
import { cairnDriver, type CairnDriver } from '../../src/client/unstorage.ts';
import { afterwards } from '../integration/data-directory.ts';
import { arrivesLate, isNotRepeated, KEY, KEYS, SELECTION, type RealTrial, type Steps } from './real-stage.ts';
import { consisting, fenced, once, reads, type Rows } from './row.ts';

const INDEX = { prefix: 'a:', fields: ['n'] };
const [OBJECTS, SHOPS] = [{ type: 'object' }, { required: ['shop'] }];
const WRITES = KEYS.map((put) => ({ put, value: 2 }));

function client(call: (client: CairnClient) => Promise<unknown>, steps?: Steps): RealTrial {
  return arrivesLate((stage) => call(stage.client), steps);
}

function keyv(call: (store: KeyvCairn) => Promise<unknown>): RealTrial {
  return client((own) => call(Object.assign(new KeyvCairn(own), { namespace: 'a' })));
}

function unstorage(call: (driver: CairnDriver) => Promise<unknown>): RealTrial {
  return arrivesLate(async ({ t, endpoints }) => {
    const driver = cairnDriver({ endpoints, base: 'a' });
    afterwards(t, () => driver.dispose());
    await call(driver);
  });
}

export const CLIENT_ROWS: Rows<RealTrial> = {
  ...reads('client.', [
    ...['get', 'getRaw', 'getMany', 'getManyRaw', 'versions', 'versionsRaw', 'watch', 'watchRaw'],
    ...['range', 'rangeRaw', 'rangeKeys', 'rangePage', 'list', 'count'],
    ...['query', 'queryPage', 'queryRaw', 'aggregate', 'aggregateRaw', 'explain'],
    ...['listIndexes', 'waitForIndex', 'listSchemas', 'leader', 'leaders', 'rights', 'timeOf', 'ping', 'connect'],
  ]),
  'client.put': once(client((c) => c.put(KEY, 2))),
  // The retry changes nothing, but the first attempt would succeed after the later deletion.
  'client.put (rejected retry)': once(
    client((c) => c.put(KEY, 2, { ifAbsent: true }).catch(() => null), { later: ({ client: c }) => c.delete(KEY) }),
  ),
  'client.putRaw': once(client((c) => c.putRaw(KEY, Uint8Array.of(2)))),
  'client.patch': once(client((c) => c.patch(KEY, { n: 2 }))),
  'client.update': once(client((c) => c.update(KEY, { $inc: { n: 1 } }))),
  'client.append': once(client((c) => c.append('{a}:', 2, { counter: '{a}' }))),
  'client.touch': once(client((c) => c.touch(KEY, { ttlSeconds: 3600 }))),
  'client.increment': once(client((c) => c.increment(KEY, { path: 'n' }))),
  'client.delete': once(client((c) => c.delete(KEY))),
  'client.delete (absent key)': once(client((c) => c.delete(KEY), { before: ({ client: c }) => c.delete(KEY) })),
  'client.batch': once(client((c) => c.batch(WRITES))),
  'client.batch (updates)': once(
    client((c) => c.batch(KEYS.map((key) => ({ update: key, changes: { $inc: { n: 1 } }, upsert: true })))),
  ),
  'client.batch (atomic)': once(client((c) => c.batch(WRITES, { atomic: true }))),
  'client.txn': once(client((c) => c.txn({ success: WRITES }))),
  'client.txn (failed comparison)': once(
    client((c) => c.txn({ compare: [{ key: KEY, path: '/n', value: 100 }], success: WRITES })),
  ),
  'client.txnRaw': once(client((c) => c.txnRaw({ success: WRITES }))),
  'client.transaction': once(client((c) => c.transaction((tx) => KEYS.forEach((key) => tx.delete(key))))),
  'client.transaction (append)': once(
    client(async (c) => {
      const { number } = await c.transaction((tx) => {
        for (const key of KEYS) tx.delete(key);
        return tx.append('{a}:', 2, { counter: '{a}' });
      });
      assert.equal(number, 1);
    }),
  ),
  'client.lock': once(client((c) => c.lock('job', {}, () => {}))),
  'client.elect': once(
    client(async (c) => {
      const terms = c.elect('job', 'me');
      await terms.next();
      await terms.return();
    }),
  ),
  // It releases the client's locks.
  'client.close': consisting('exactly once', 'client.lock'),
  'client.deleteRange': fenced(client((c) => c.deleteRange({ prefix: 'a:' }))),
  'client.deleteMany': once(client((c) => c.deleteMany(SELECTION))),
  'client.patchMany': once(client((c) => c.patchMany({ ...SELECTION, patch: { n: 2 } }))),
  'client.patchMany (JSON patch)': once(
    client((c) => c.patchMany({ ...SELECTION, patch: [{ op: 'replace', path: '/n', value: 2 }] })),
  ),
  'client.updateMany': once(client((c) => c.updateMany({ ...SELECTION, update: { $inc: { n: 1 } } }))),
  'client.updateOne': once(client((c) => c.updateOne({ ...SELECTION, sort: ['n'], update: { $inc: { n: 1 } } }))),
  'client.setSchema': fenced(
    client((c) => c.setSchema('a:', OBJECTS), { later: ({ client: c }) => c.setSchema('a:', SHOPS) }),
    'peer SCHEMAS (set)',
  ),
  'client.deleteSchema': once(
    isNotRepeated(
      ({ client: c }) => c.deleteSchema('a:'),
      ({ client: c }) => c.setSchema('a:', OBJECTS),
    ),
    'peer SCHEMAS (remove)',
  ),
  'client.createIndex': fenced(
    client((c) => c.createIndex('by-n', INDEX), { later: ({ client: c }) => c.deleteIndex('by-n') }),
    'peer SETTING',
  ),
  'client.deleteIndex': once(
    isNotRepeated(
      ({ client: c }) => c.deleteIndex('by-n'),
      ({ client: c }) => c.createIndex('by-n', INDEX),
    ),
    'peer SETTING',
  ),

  ...reads('keyv.', ['on', 'get', 'getMany', 'has', 'hasMany', 'iterator']),
  'keyv.set': once(keyv((store) => store.set(KEY, '2'))),
  'keyv.setMany': once(keyv((store) => store.setMany(KEYS.map((key) => ({ key, value: '2' }))))),
  'keyv.delete': once(keyv((store) => store.delete(KEY))),
  'keyv.deleteMany': once(keyv((store) => store.deleteMany(KEYS))),
  'keyv.clear': fenced(keyv((store) => store.clear())),
  'keyv.disconnect': consisting('exactly once', 'client.close'),

  ...reads('unstorage.', ['getInstance', 'hasItem', 'getItem', 'getItemRaw', 'getMeta', 'getKeys', 'watch']),
  'unstorage.setItem': once(unstorage((driver) => driver.setItem('1', '2', {}))),
  'unstorage.setItemRaw': once(unstorage((driver) => driver.setItemRaw('1', Uint8Array.of(2), {}))),
  'unstorage.removeItem': once(unstorage((driver) => driver.removeItem('1'))),
  'unstorage.clear': fenced(unstorage((driver) => driver.clear(''))),
  'unstorage.dispose': consisting('exactly once', 'client.close'),
};
