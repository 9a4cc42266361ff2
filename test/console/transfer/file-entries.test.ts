import assert from 'node:assert/strict';
import test from 'node:test';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { fileEntries } from '../../../src/console/transfer/file-entries.ts';
import { fileText } from '../../../src/console/transfer/file-text.ts';
import { planImport, type ImportPlan } from '../../../src/console/transfer/import-plan.ts';

async function pairsOf(text: AsyncGenerator<Uint8Array>): Promise<unknown[]> {
  const pairs = [];
  for await (const { key, value } of fileEntries(text)) pairs.push([key, value]);
  return pairs;
}

function read(content: string | Buffer<ArrayBuffer>, maxBytes?: number): Promise<unknown[]> {
  return pairsOf(fileText(new Blob([content]), () => {}, maxBytes));
}

function plan(content: string | Buffer<ArrayBuffer>, prefix = '', isPrepended = false): Promise<ImportPlan> {
  return planImport(
    new Blob([content]),
    { prefix, isPrepended },
    { verdictOf: () => Promise.resolve('data') },
    Date.UTC(2026, 0),
    () => {},
    new AbortController().signal,
  );
}

test('each format gives the text of its values, wherever the parts of the file end', async () => {
  const json = fc.oneof(
    fc.json({ maxDepth: 3 }),
    fc.constantFrom('12345678901234567890', '1.10', '"\\\\"', '{ "]" : "}" }'),
  );
  const pairs = fc.array(
    fc.tuple(
      fc.string().map((key) => `k${key}`),
      json,
    ),
    { minLength: 1, maxLength: 12 },
  );
  const property = fc.property(
    pairs,
    fc.integer({ min: 1, max: 40 }),
    fc.constantFrom('\n', '\r\n', '\r'),
    async (all, size, end) => {
      const items = all.map(([key, value]) => `{${end}"value": ${value}, "key": ${JSON.stringify(key)}}`);
      const members = all.map(([key, value]) => `${JSON.stringify(key)}:${value}`);
      for (const text of [items.join(end), `[${items.join(`,${end}`)}]${end}`, ` {${members.join()}}`]) {
        const parts = async function* (): AsyncGenerator<Uint8Array> {
          const bytes = new TextEncoder().encode(text);
          for (let i = 0; i < bytes.length; i += size) yield bytes.subarray(i, i + size);
        };
        assert.deepEqual(await pairsOf(parts()), all);
      }
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 40 });
});

test('a byte order mark, UTF-16 and gzip are read', async () => {
  const text = '\ufeff{"key":"Zoë","value":1.10}\n';
  for (const bytes of [Buffer.from(text), Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
    for (const content of [bytes, gzipSync(bytes)]) assert.deepEqual(await read(content), [['Zoë', '1.10']]);
  }
});

const LINE = '{"key":"a","value":1}\n';
const EXPORTED = '{"key":"a","value":1,"revision":7}\n';
const END = '{"done":true,"count":2}\n';

test('an export is refused wherever it is cut off', async () => {
  const whole = EXPORTED + EXPORTED + END;
  assert.equal((await read(whole + whole)).length, 4);
  assert.deepEqual(await read('{"done":true,"count":0}'), []);
  for (let length = 1; length < whole.length - 1; length++)
    await assert.rejects(read(whole.slice(0, length)), /cut off/);
  await assert.rejects(read(gzipSync(whole).subarray(0, -4)), /cut off/);
});

test('an error names its line, and for other formats the command', async () => {
  const many = `{"key":"a","value":"${'x'.repeat(1_000)}"}\n`.repeat(300);
  for (const [content, message] of [
    [`${LINE}\r\n{"key":"b","value":tru}\n${LINE}`, /^Line 3: expected a value, found tru$/],
    [`${LINE}{"key":"b","value":1\n${LINE}`, /^Line 3: expected , or }, found { \(the value begins in line 2\)/],
    [`${LINE}{"key":"b,"value":1}\n${LINE}`, /^Line 2: expected , or }/],
    ['{\n"a": 1,\n"b": 01\n}', /^Line 3: /],
    ['[\n1]', /^Line 2: expected {"key"/],
    [Buffer.from(`${many}{"key":"Zoë","value":1}\n${LINE}`, 'latin1'), /^Line 301: expected UTF-8/],
    [EXPORTED + END, /^Line 2: the export's closing line counts 2 keys, but the file has 1/],
    [`${EXPORTED}{"done":false,"error":{}}`, /^Line 2: the export was cut off here by an error/],
    ['{"key":"a","value":1,"tll":5}', /^Line 1: .*"tll"/],
    ['{"key":"a","value":1,"ttl":"5"}', /^Line 1: .*"ttl"/],
    ['{"key":"a","value":1,"expiresAt":"5"}', /^Line 1: .*"expiresAt"/],
    ['{"key":1,"value":1}', /^Line 1: expected a string in "key"/],
    ['{"":1}', /^Line 1: expected a key of 1 to 4096 bytes/],
    ['{"keyBase64":"/w==","value":1}', /^Line 1: .*not UTF-8.*cairn import/],
    ['key,value\na,1\n', /cairn import/],
    ['{"id":1}\n{"id":2}\n', /^Line 2: .*cairn import/],
    ['{"header":{"cluster_id":1},"kvs":[]}', /etcd.*cairn import/],
    ['[{"key":"a","flags":0,"value":"MQ=="}]', /cairn import/],
    [' \n', /empty/],
  ] as const) {
    await assert.rejects(plan(content), { message });
  }
});

test('a file in which a crash has replaced lines by zero bytes is rejected', async () => {
  const zeros = '\0'.repeat(4096);
  for (const content of [LINE + zeros, LINE + zeros + LINE]) {
    await assert.rejects(read(content), { message: /^Line 2: expected JSON, found the byte 0x0/ });
  }
  assert.equal((await read(`${LINE} \t\r\n${LINE}`)).length, 2);
});

test('the limit counts unpacked bytes', async () => {
  await assert.rejects(read(gzipSync(' '.repeat(2 << 20)), 1 << 20), /at most 1 MiB.*cairn import/);
});

test('a plan leaves out what has expired or lacks the prefix, unless the prefix is put in front', async () => {
  const file = `${LINE}{"key":"p/b","value":[1,\n2]}{"key":"p/c","value":3,"expiresAt":"2020-01-01T00:00:00Z"}`;
  assert.deepEqual(await plan(file, 'p/'), {
    keys: 1,
    outside: 1,
    expired: 1,
    expiringKeys: new Set(['p/c']),
    reserved: 0,
    locks: 0,
    firstLocks: [],
    doubtful: 0,
    firstDoubtful: [],
    wrapped: 0,
    first: [{ key: 'p/b', preview: '[1, 2]' }],
  });
  assert.deepEqual(
    (await plan(file, 'p/', true)).first.map(({ key }) => key),
    ['p/a', 'p/p/b'],
  );
});

test('the state and the leases of the etcd keyspace are left out, but similar keys of a user are not', async () => {
  const file = {
    'leases{etcd}00000000000000ff': { ttl: 60 },
    'leases{etcd}mine': 1,
    'state{etcd}': { compactRevision: 0 },
    '{etcd}/a': 1,
  };
  const { reserved, first } = await plan(JSON.stringify(file, null, 2));
  assert.deepEqual([reserved, first.map(({ key }) => key)], [2, ['leases{etcd}mine', '{etcd}/a']]);
});

test("an export of MongoDB is referred to the command, and values with MongoDB's types are counted", async () => {
  const record = '{"_id":{"$oid":"65a1b2c3d4e5f60718293a4b"},"n":1}';
  for (const file of [`${record}\n${record}\n`, `[${record}]`])
    await assert.rejects(plan(file), /--extended-json unwrap/);
  const values = { date: { at: { $date: 1 } }, text: record, other: { $ref: 'a' } };
  assert.equal((await plan(JSON.stringify(values, null, 2))).wrapped, 1);
});
