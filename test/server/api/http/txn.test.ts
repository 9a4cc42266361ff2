import assert from 'node:assert/strict';
import test from 'node:test';
import { problemOf, startFixture, type Fixture } from './http-fixture.ts';

interface TxnAnswer {
  readonly succeeded: boolean;
  readonly revision: number;
  readonly results: readonly (Record<string, unknown> | null)[];
}

function send({ fetch }: Fixture, body: unknown, headers: Record<string, string> = {}): Promise<Response> {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return fetch('/api/v1/kv/txn', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', ...headers },
    body: text,
  });
}

async function txn(fixture: Fixture, body: unknown): Promise<TxnAnswer> {
  const response = await send(fixture, body);
  const text = await response.text();
  assert.equal(response.status, 200, text);
  const answer = JSON.parse(text) as TxnAnswer;
  assert.equal(response.headers.get('etag'), `"${answer.revision}"`);
  return answer;
}

async function textOf({ fetch }: Fixture, key: string): Promise<string> {
  return (await fetch(`/api/v1/kv/${key}`)).text();
}

test('a transaction answers each operation, and all its changes have its revision', async (t) => {
  const fixture = await startFixture(t);
  const before = await fixture.put('old', { n: 1 });
  const { succeeded, revision, results } = await txn(fixture, {
    compare: [{ key: 'new', exists: false }],
    success: [
      { op: 'get', key: 'old' },
      { op: 'put', key: 'new', value: [1] },
      { op: 'patch', key: 'old', patch: { m: 2 } },
      { op: 'patch', key: 'old', patch: [{ op: 'remove', path: '/n' }] },
      { op: 'increment', key: 'count' },
      { op: 'increment', key: 'old', path: '/m', by: -5 },
      { op: 'delete', key: 'none' },
      { op: 'get', key: 'none' },
      { op: 'get', key: 'old' },
    ],
  });
  assert.equal(succeeded, true);
  assert.ok(revision > before);
  assert.deepEqual(results, [
    { value: { n: 1 }, revision: before },
    { revision },
    { revision },
    { revision },
    { value: 1, revision },
    { value: -3, revision },
    { deleted: false, revision },
    null,
    { value: { m: -3 }, revision },
  ]);
  for (const [key, value] of Object.entries({ new: [1], old: { m: -3 }, count: 1 })) {
    assert.deepEqual(JSON.parse(await textOf(fixture, key)), { key, value, revision });
  }
});

test('values keep the text that came', async (t) => {
  const fixture = await startFixture(t);
  await txn(fixture, '{"success":[{"value": {"n": 1.10, "id":12345678901234567890} ,"op":"put","key":"\\u0061"}]}');
  assert.match(await textOf(fixture, 'a'), /"value":\{"n": 1\.10, "id":12345678901234567890\},/);
});

test('each form of a comparison holds or does not', async (t) => {
  const fixture = await startFixture(t);
  const revision = await fixture.put('a', { n: 5, s: 'b' });
  const full = (target: string, op: string, value: unknown): object => ({ key: 'a', target, op, value });
  const path = (pointer: string, op: string, value: unknown): object => ({ ...full('path', op, value), path: pointer });
  const cases: readonly (readonly [holds: object, fails: object])[] = [
    [
      { key: 'a', revision },
      { key: 'a', revision: revision + 1 },
    ],
    [
      { key: 'b', revision: 0 },
      { key: 'a', revision: 0 },
    ],
    [
      { key: 'a', exists: true },
      { key: 'a', exists: false },
    ],
    [full('exists', '=', true), full('exists', '!=', true)],
    [full('revision', '<=', revision), full('revision', '<', revision)],
    [full('value', '=', { s: 'b', n: 5 }), full('value', '!=', { s: 'b', n: 5 })],
    [path('/n', '>=', 5), path('/n', '>', 5)],
    [path('/s', '<', 'c'), path('/s', '=', 'c')],
  ];
  for (const [holds, fails] of cases) {
    const compared = async (compare: object): Promise<boolean> =>
      (await txn(fixture, { compare: [compare] })).succeeded;
    assert.deepEqual([await compared(holds), await compared(fails)], [true, false], JSON.stringify([holds, fails]));
  }
});

test('when a comparison does not hold, "failure" is carried out and the status is 200 all the same', async (t) => {
  const fixture = await startFixture(t);
  const revision = await fixture.put('a', 1);
  const compare = [
    { key: 'a', revision },
    { key: 'a', revision: 7 },
  ];
  const success = [{ op: 'put', key: 'a', value: 2 }];
  const answer = await txn(fixture, { compare, success, failure: [{ op: 'get', key: 'a' }] });
  assert.deepEqual(answer, { succeeded: false, revision, results: [{ value: 1, revision }], failedCompare: 1 });
  assert.deepEqual(await txn(fixture, { compare, success }), {
    succeeded: false,
    revision,
    results: [],
    failedCompare: 1,
  });
  assert.match(await textOf(fixture, 'a'), /"value":1,/);
});

test('a put and a touch set an expiry, and a touch with the ttl 0 removes it', async (t) => {
  const fixture = await startFixture(t);
  const { fetch } = fixture;
  await fetch('/api/v1/kv/raw', { method: 'PUT', headers: { 'Content-Type': 'text/plain' }, body: 'hi' });
  await txn(fixture, {
    success: [
      { op: 'put', key: 'a', value: 1, ttl: 0.5 },
      { op: 'touch', key: 'raw', ttl: 60 },
    ],
  });
  const expiryOf = async (key: string): Promise<unknown> => {
    const { results } = await txn(fixture, { success: [{ op: 'get', key }] });
    return results[0]!['expiresAt'];
  };
  const inSeconds = (seconds: number): string => new Date(fixture.service.nowMs + seconds * 1000).toISOString();
  assert.deepEqual([await expiryOf('a'), await expiryOf('raw')], [inSeconds(0.5), inSeconds(60)]);
  await txn(fixture, { success: [{ op: 'touch', key: 'raw', ttl: 0 }] });
  const { results } = await txn(fixture, { success: [{ op: 'get', key: 'raw' }] });
  const { revision: _, ...raw } = results[0]!;
  assert.deepEqual(raw, { valueBase64: 'aGk=', contentType: 'text/plain' });
});

test('the partition is named when it has all the keys', async (t) => {
  const fixture = await startFixture(t);
  const partitionOf = async (...keys: string[]): Promise<string | null> => {
    const response = await send(fixture, { success: keys.map((key) => ({ op: 'get', key })) });
    return response.headers.get('x-cairn-partition');
  };
  const alone = (await fixture.fetch('/api/v1/kv/{t}')).headers.get('x-cairn-partition');
  assert.equal(await partitionOf('{t}:a', '{t}:b'), alone);
  assert.equal(await partitionOf('a', 'b', 'c', 'd'), null);
});

test('a body that plain curl sends is read as JSON, any other type is 415', async (t) => {
  const fixture = await startFixture(t);
  const body = { success: [{ op: 'get', key: 'a' }] };
  for (const [type, status] of [
    ['application/x-www-form-urlencoded', 200],
    ['', 200],
    ['text/plain', 415],
  ] as const) {
    assert.equal((await send(fixture, body, { 'Content-Type': type })).status, status, type);
  }
});

const one = (operation: string): string => `{"success":[{"op":"get","key":"a"},${operation}]}`;
const compared = (compare: string): string => `{"compare":[${compare}],"success":[{"op":"delete","key":"a"}]}`;

/** Each body, and what the problem says. */
const REFUSED: readonly (readonly [string, RegExp])[] = [
  ['', /^expected \{"compare": \[\.\.\.\], "success": .*; offset 0: expected an object, found the end/],
  ['[]', /^expected \{"compare".*expected an object, found '\['/],
  ['{}', /^the transaction is empty; it must name at least one key/],
  ['{"compare":[],"success":[],"failure":[]}', /the transaction is empty/],
  ['{"success":{}}', /^expected \{"compare".*; offset 11: expected an array, found '\{'/],
  ['{"then":[]}', /^expected \{"compare".*, found a member "then"/],
  ['{"success":[],"success":[{"op":"delete","key":"a"}]}', /^the member "success" appears twice/],
  ['{"success":[{"op":"delete","key":"a"}]', /expected ',' or '}' after a member, found the end/],
  ['{"success":[{"op":"delete","key":"a"}]} x', /expected the end of the text/],
  [one('5'), /^success\[1\]: offset \d+: expected an object, found '5'/],
  [one('{"key":"a"}'), /^success\[1\]: expected a member "op" with one of put, .*, touch; found none/],
  [one('{"op":"upsert","key":"a"}'), /^success\[1\]: "op": expected one of put, .*, found "upsert"/],
  [one('{"op":5,"key":"a"}'), /^success\[1\]: "op": expected one of put, .*, found 5/],
  [one('{"op":"put","key":"a"}'), /^success\[1\]: expected a put with "op", "key", "value", "ttl"\?; found no "value"/],
  [one('{"op":"put","key":"a","value":1,"tll":5}'), /^success\[1\]: expected a put with .*; found "tll"/],
  [one('{"op":"delete","key":"a","value":1}'), /^success\[1\]: expected a delete with "op", "key"; found "value"/],
  [one('{"op":"delete","key":"a","\\u006bey":"b"}'), /^success\[1\]: the member "key" appears twice/],
  [one('{"op":"delete","key":7}'), /^success\[1\]: "key": expected a string, found 7/],
  [one('{"op":"delete","key":""}'), /^success\[1\]: the key: expected 1 to 4096 bytes, found 0/],
  [one('{"op":"delete","key":"\\ud800"}'), /^success\[1\]: the key: .* half of a surrogate pair/],
  [one('{"op":"put","key":"a","value":1e400}'), /^success\[1\]: offset \d+: expected a number within .*, found 1e400/],
  [one('{"op":"put","key":"a","value":1,"ttl":0}'), /^success\[1\]: ttl: expected a number of seconds .*, found 0/],
  [one('{"op":"put","key":"a","value":1,"ttl":"x"}'), /^success\[1\]: ttl: expected .*, found "x"/],
  [one('{"op":"touch","key":"a"}'), /^success\[1\]: expected a touch with .*; found no "ttl"/],
  [one('{"op":"patch","key":"a","patch":"x"}'), /^success\[1\]: "patch": expected an object .*, found "x"/],
  [
    one('{"op":"increment","key":"a","by":1.5}'),
    /^success\[1\]: "by": expected a whole number from -900.*, found 1\.5/,
  ],
  [one('{"op":"increment","key":"a","by":"1"}'), /^success\[1\]: "by": expected a whole number .*, found "1"/],
  [
    one('{"op":"increment","key":"a","by":9007199254740993}'),
    /"by": expected .* to 9007199254740991, found 9007199254740993/,
  ],
  [one('{"op":"increment","key":"a","path":"n"}'), /^success\[1\]: expected a JSON pointer: .*, found "n"/],
  ['{"failure":[{"op":"get"}]}', /^failure\[0\]: expected a get with "op", "key"; found no "key"/],
  [
    compared('{"key":"a"}'),
    /^compare\[0\]: expected a member "target" with one of revision, value, exists, path; found none/,
  ],
  [
    compared('{"key":"a","revision":7,"exists":true}'),
    /^compare\[0\]: expected .* with "key", "revision"; found "exists"/,
  ],
  [compared('{"key":"a","revision":-1}'), /^compare\[0\]: "revision": expected a whole number from 0 .*, found -1/],
  [compared('{"key":"a","revision":"7"}'), /^compare\[0\]: "revision": expected a whole number .*, found "7"/],
  [compared('{"key":"a","exists":1}'), /^compare\[0\]: "exists": expected true or false, found 1/],
  [compared('{"exists":true}'), /^compare\[0\]: expected .* with "key", "exists"; found no "key"/],
  [compared('{"key":"a","target":"value","value":1}'), /^compare\[0\]: expected .*; found no "op"/],
  [
    compared('{"key":"a","target":"value","op":"==","value":1}'),
    /^compare\[0\]: "op": expected one of =, .*, found "=="/,
  ],
  [compared('{"key":"a","target":"path","op":"=","value":1}'), /^compare\[0\]: expected .*; found no "path"/],
  [compared('{"key":"a","target":"value","path":"/a","op":"=","value":1}'), /^compare\[0\]: expected .*; found "path"/],
  [compared('{"key":"a","target":"path","path":"a","op":"=","value":1}'), /^compare\[0\]: expected a JSON pointer/],
  [
    compared('{"key":"a","target":"exists","op":"<","value":true}'),
    /^compare\[0\]: "op": expected one of =, !=, found "<"/,
  ],
  [
    compared('{"key":"a","target":"size","op":"=","value":1}'),
    /^compare\[0\]: "target": expected one of .*, found "size"/,
  ],
];

test('a transaction with a mistake is 400 with the place, what was expected and what was found', async (t) => {
  const fixture = await startFixture(t);
  await fixture.put('a', 1);
  for (const [body, detail] of REFUSED) {
    const response = await send(fixture, body);
    assert.equal(response.status, 400, body);
    assert.match(String((await problemOf(response))['detail']), detail, body);
  }
  assert.equal((await fixture.fetch('/api/v1/kv/a')).status, 200, 'nothing was carried out');
});

test('an operation that can not be carried out refuses the whole transaction and is named', async (t) => {
  const fixture = await startFixture(t);
  await fixture.put('text', 'b');
  const put = { op: 'put', key: 'a', value: 1 };
  for (const [operation, status, code] of [
    [{ op: 'increment', key: 'text' }, 422, 'patch_failed'],
    [{ op: 'patch', key: 'none', patch: [] }, 404, 'key_not_found'],
    [{ op: 'touch', key: 'none', ttl: 5 }, 404, 'key_not_found'],
  ] as const) {
    const response = await send(fixture, { success: [put, operation] });
    const problem = await problemOf(response);
    assert.deepEqual([response.status, problem['code'], problem['place']], [status, code, 'success[1]']);
  }
  assert.equal((await fixture.fetch('/api/v1/kv/a')).status, 404);
});

test('1,000 entries in a list are taken, one more and more than 4 MiB are 413', async (t) => {
  const fixture = await startFixture(t);
  const increments = (count: number): object => ({
    success: Array.from({ length: count }, () => ({ op: 'increment', key: 'a' })),
  });
  assert.equal((await txn(fixture, increments(1000))).results.at(-1)!['value'], 1000);
  const puts = Array.from({ length: 5 }, (_, i) => ({ op: 'put', key: `k${i}`, value: 'x'.repeat(900_000) }));
  for (const body of [increments(1001), { success: puts }]) {
    assert.equal((await problemOf(await send(fixture, body)))['code'], 'too_large');
  }
  assert.match(await textOf(fixture, 'a'), /"value":1000,/);
});

test('a transaction may look at 16 MiB of values; revisions, deletes and puts do not count', async (t) => {
  const fixture = await startFixture(t);
  const revision = await fixture.put('a', 'x'.repeat(1_000_000));
  const twenty = <T>(entry: T): T[] => Array.from({ length: 20 }, () => entry);
  const free = [
    { op: 'put', key: 'b', value: 1 },
    { op: 'delete', key: 'a' },
  ];
  const response = await send(fixture, { success: twenty({ op: 'get', key: 'a' }) });
  assert.equal((await problemOf(response))['code'], 'too_large');
  const compare = [...twenty({ key: 'a', revision }), ...twenty({ key: 'a', exists: true })];
  assert.equal((await txn(fixture, { compare, success: free })).succeeded, true);
});

test('a comparison orders two times by their instants, and refuses a time that is not in RFC 3339', async (t) => {
  const fixture = await startFixture(t);
  const cases: [stored: string, given: string, isEarlier: boolean | RegExp][] = [
    ['2027-01-01T05:00:00.000Z', '2027-01-01T09:00:00+09:00', false],
    ['2027-01-01T09:00:00+09:00', '2027-01-01T05:00:00.000Z', true],
    ['2027-01-01T05:00:00.000Z', 'Fri, 01 Jan 2021 00:00:00 GMT', /is not in RFC 3339/],
    ['2027-01-01T05:00:00.000001+00:00', '2027-01-01T05:00:00.000002+00:00', true],
    ['2027-01-01T10:00:00+09:00', '2027-01-01T09:00:00+09:00', false],
    ['2027-03-27T12:00:00+01:00', '2027-03-28T12:00:00+02:00', true],
    ['', '2027-01-01T09:00:00+09:00', true],
  ];
  const puts = ['a', 'b', 'c', 'd', 'e', 'f'].map((key) => ({ op: 'put', key, value: 1 }));
  for (const [stored, value, isEarlier] of cases) {
    // These transactions only read, write to one partition, and write to several.
    for (const success of [[], [{ op: 'put', key: '{a}:other', value: 1 }], puts]) {
      await fixture.put('a', { t: stored });
      const body = { compare: [{ key: 'a', target: 'path', path: '/t', op: '<', value }], success };
      if (typeof isEarlier === 'boolean') {
        assert.equal((await txn(fixture, body)).succeeded, isEarlier, stored);
        continue;
      }
      const { status, detail } = await problemOf(await send(fixture, body));
      assert.equal(status, 400);
      assert.match(String(detail), isEarlier);
    }
  }
});
