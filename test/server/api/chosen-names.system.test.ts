import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { parseJsonString } from '../../../src/base/chosen-names.ts';
import { encodeRequestFrame } from '../../../src/encoding/codec/client-protocol.ts';
import { problemOf } from '../../../src/database/commands/command-table.ts';
import { merged } from '../../encoding/json/text.ts';
import { deletionOf } from '../../../sim/writing.ts';
import { decodedCommand } from './binary/decoded-command.ts';
import { startFixture } from './http/http-fixture.ts';

// V8 may hash a string of digits to its number (src/base/chosen-names.ts). No test measures time,
// so these look at what is hashed.

const NAMES = ['65536', '131072', '196608'];
const LIMITS = { maxValueBytes: 100, maxEntryBytes: 1000 };

/** Those of NAMES that V8 has to hash while `run` runs: keys of maps and sets, and parsed strings. */
async function hashedDuring(run: () => unknown): Promise<string[]> {
  const { parse } = JSON;
  const { has, add } = Set.prototype;
  const { get, set } = Map.prototype;
  const hashed: string[] = [];
  const note = (value: unknown): void => {
    if (NAMES.includes(value as string)) hashed.push(value as string);
  };
  Set.prototype.has = function (value) {
    note(value);
    return has.call(this, value);
  };
  Set.prototype.add = function (value) {
    note(value);
    return add.call(this, value);
  };
  Map.prototype.get = function (key) {
    note(key);
    return get.call(this, key) as unknown;
  };
  Map.prototype.set = function (key, value) {
    note(key);
    return set.call(this, key, value);
  };
  JSON.parse = (text) => {
    const value = parse(text) as unknown;
    note(value);
    return value;
  };
  try {
    await run();
  } finally {
    JSON.parse = parse;
    Object.assign(Set.prototype, { has, add });
    Object.assign(Map.prototype, { get, set });
  }
  return hashed;
}

test('names of digits are not hashed as they are: members that a patch names', async () => {
  // A name with an escape makes the finder use a map.
  const object = `{"\\n":1,"\\u00365536":1,${NAMES.slice(1)
    .map((name) => `"${name}":1`)
    .join()}}`;
  assert.deepEqual(await hashedDuring(() => merged(object, object)), []);
});

test('names of digits are not hashed as they are: keys of a batch', async (t) => {
  const operations = NAMES.map((name) => deletionOf(1, name));
  assert.deepEqual(await hashedDuring(() => problemOf({ kind: 'batch', operations }, LIMITS)), []);
  const fields = NAMES.map((name) => ({ delete: { key: Buffer.from(name) } }));
  const frame = encodeRequestFrame({ id: 1, batch: { operations: fields } });
  assert.deepEqual(await hashedDuring(() => decodedCommand(frame)), []);
  const { fetch, service } = await startFixture(t);
  // What the service of the test does with keys does not count.
  service.write = (_command, done) => done({ revision: 1, results: NAMES.map(() => ({ revision: 1 })) });
  const headers = { 'content-type': 'application/json' };
  const post = (path: string, body: string): Promise<Response> => fetch(path, { method: 'POST', headers, body });
  const puts = `{"\\u00365536":1,${NAMES.slice(1)
    .map((name) => `"${name}":1`)
    .join()}}`;
  const keys = `{"keys":${JSON.stringify(NAMES)}}`;
  assert.deepEqual(await hashedDuring(() => post('/api/v1/kv/batch', puts)), []);
  assert.deepEqual(await hashedDuring(() => post('/api/v1/kv/batch/delete', keys)), []);
});

test('a JSON string is parsed to what it stands for', async () => {
  await fc.assert(fc.property(fc.string({ unit: 'binary' }), (text) => parseJsonString(JSON.stringify(text)) === text));
  assert.equal(parseJsonString('"\\ud83d\\ude00\\n\\u0036"'), '😀\n6');
  assert.equal(parseJsonString('"\\ude00"'), '\ude00');
});
