import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../../src/base/errors.ts';
import { startServer } from '../../../../server/api/binary/harness.ts';
import { temporaryDirectory } from '../../../../integration/data-directory.ts';
import { runCli, type Ran } from '../../../run-cli.ts';

async function node(t: TestContext) {
  const { server, service } = await startServer(t);
  const cairn = (words: readonly string[], input?: string): Promise<Ran> =>
    runCli([...words, '--endpoints', `127.0.0.1:${server.port}`], input);
  const content = async (): Promise<string[]> =>
    (await cairn(['range'])).out
      .replaceAll(/,"revision":\d+/g, '')
      .split('\n')
      .slice(0, -1);
  return { service, cairn, content };
}

function dryRun(input: string | Buffer, ...words: string[]): Promise<Ran> {
  return runCli(['import', '--dry-run', ...words], input);
}

const bytesLine = (key: string, base64: string): string =>
  `{${key},"valueBase64":"${base64}","contentType":"application/octet-stream"}`;

const ETCD =
  '{"header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437,"revision":6,"raft_term":2},"kvs":[' +
  '{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"eyJuIjogMTIzNDU2Nzg5MDEyMzQ1Njc4OTB9"},' +
  '{"key":"Yg==","create_revision":4,"mod_revision":4,"version":1},' +
  '{"key":"Y/8=","create_revision":6,"mod_revision":6,"version":1,"value":"bWU=","lease":7587899832749170186}],"count":3}\n';

test('a hand-made file needs no last line', async (t) => {
  const { cairn, content } = await node(t);
  const file = path.join(temporaryDirectory(t), 'keys.ndjson');
  writeFileSync(file, '{"key":"a","value":{"revision":1}}\n\u00a0\n{\n  "value": [\n 2 ],\n  "key": "b"\n}');
  const { code, out, err } = await cairn(['import', file]);
  assert.deepEqual([code, out, err], [0, '{"written":2,"failed":0}\n', '']);
  assert.deepEqual(await content(), ['{"key":"a","value":{"revision":1}}', '{"key":"b","value":[2]}']);
});

test('keys from etcd may be binary, empty or leased', async (t) => {
  const { cairn, content } = await node(t);
  const expected = ['{"key":"a","value":{"n": 12345678901234567890}}', bytesLine('"key":"b"', '')];
  assert.doesNotMatch((await cairn(['import', '--leased', 'skip'], ETCD)).err, /lease/);
  assert.deepEqual(await content(), expected);
  const { code, err } = await cairn(['import'], ETCD);
  assert.equal(code, 0);
  assert.match(err, /--format etcd.*\n.*item 2: a key has no value.*\n.*item 3: a key with a lease never expires/);
  assert.deepEqual(await content(), [...expected, bytesLine('"keyBase64":"Y/8="', 'bWU=')]);
});

test('a range that etcdctl has limited is a part, unless its next page follows', async () => {
  const limited = ETCD.replace('"count"', '"more":true,"count"');
  assert.match((await dryRun(limited)).err, / \("more":true/);
  assert.equal((await dryRun(limited, '--partial')).code, 0);
  assert.match((await dryRun(limited + ETCD)).err, /would write 6 keys/);
});

test('folders and flags of Consul are dropped with a warning', async () => {
  const items = [
    { key: 'app/', flags: 0, value: '' },
    { key: 'app/a', flags: 42, value: 'QW5u' },
    { key: 'app/b/', flags: 1, value: 'MQ==' },
  ];
  const { out, err } = await dryRun(JSON.stringify(items, null, '\t'));
  assert.equal(out, `${bytesLine('"key":"app/a"', 'QW5u')}\n{"key":"app/b/","value":1}\n`);
  assert.match(
    err,
    /line 2, item 1: the Consul folder "app\/" is left out.*\n.*line 7, item 2: the Consul flags of "app\/a".*\ndry run/,
  );
});

test('both forms of mongoexport give the same key', async () => {
  const uuid = '"u":{"$binary":{"base64":"ASNFZ4mrTe+BI0VniavN7w==","subType":"04"}}';
  for (const rest of [
    '"n":9007199254740993,"at":{"$date":"2024-01-31T12:00:00Z"}',
    '"n":{"$numberLong":"9007199254740993"},"at":{"$date":{"$numberLong":"1706702400000"}}',
  ]) {
    const record = `{"_id":{"$oid":"65a1b2c3d4e5f60718293a4b"},${uuid},${rest}}`;
    const key =
      '65a1b2c3d4e5f60718293a4b 9007199254740993 2024-01-31T12:00:00.000Z 01234567-89ab-4def-8123-456789abcdef';
    assert.equal((await dryRun(record, '--key', '{_id} {n} {at} {u}')).out, `{"key":"${key}","value":${record}}\n`);
  }
});

test('a mistake is named with its place and its remedy', async () => {
  const one = '{"key":"a","value":1}';
  const key = ['--key', 'u:{id}'];
  for (const [input, words, expected] of [
    ['{"id":1}\n{"id":2}\n', [], /line 2: .* --key 'user:\{id\}'.* --format object/],
    ['[{"id":1}]', [], /line 1, item 1: unknown member "id".* --key/],
    ['{"key":"k","name":"Ann"}', [], /line 1: unknown member "name".* --format object/],
    [`{"items":[${one}],"revision":7}`, [], /--records items.* --format object/],
    ['{"Key":"a","Value":1}', [], /line 1: unknown member "Key"/],
    ['{"kye":"a","value":1}', [], /line 1: unknown member "kye"/],
    ['{"id":1.0}\n{"id":{"$numberDouble":"1.0"}}', key, /"u:1" already appears in line 1/],
    ['', [], /the input is empty/],
    ['{"key":"a","value":1,"note":2}', ['--partial'], /unknown member "note"/],
    ['{"key":"a","note":2}', [], /--format object$/m],
    ['{"type":"put","key":"a","value":1}', [], /`cairn watch`, run: sed .* cairn batch$/m],
    ['{"type":"delete","key":"a"}', ['--partial'], /`cairn watch`, run: sed .* cairn batch$/m],
    ['key,value.a,revision\nk,{},7\n', ['--key', '{value.a.b}'], /in line 1\. --key takes only whole columns/],
    [`${one}\r\n{"key":"b","value":2\r\n${one}\r\n`, [], /line 2: .* found '\{' \(0x7b\) in line 3$/m],
    [`${one}\r{"key":"b,"value":2}\r${one}`, [], /line 2: not a JSON object/],
    [`[\n${one},\n{\n"key":"b",\n"value":02}]`, [], /line 3, item 2: .* in line 5$/m],
    [`[${one}\n${one}]`, [], /line 2: expected ',' or '\]' after item 1, found '\{'/],
    [`[${one},]`, [], /line 1: expected an item after ',', found '\]'/],
    [`[${one}] x`, [], /line 1: expected an array, found 'x'/],
    ['{"a":1,\n"b":tru}', [], /line 2, item 2: .* the literal true/],
    ['{"\\ud800":1}', [], /line 1, item 1: expected a key of Unicode characters/],
    ['{"":1}', [], /line 1, item 1: expected a key of 1 to 4096 bytes, found 0/],
    ['[{"key":"a","flags":0,"value":"!"}]', [], /line 1, item 1: expected base64 in "value", found "!"/],
    [Buffer.from('[{"key":"a",\n"value":"\xe9"}]', 'latin1'), [], /line 2: expected UTF-8/],
    ['{"id":1}\n{"ID":2,"a":3}', key, /line 2: --key needs the field "id", but the record has only "ID", "a"/],
    ['{"id":null}', key, /line 1: expected a string, a number or a boolean in "id" for --key, found null/],
    ['{"id":{"$date":"2024-01-31T12:00:00"}}', key, /line 1: expected a string/],
    ['{"id":1}\n\n{"id":"1"}', key, /line 3: the key "u:1" already appears in line 1.* --duplicates last/],
    [`${one}\n${one}`, ['--duplicates', 'error'], /line 2: the key .* already appears/],
    [one, ['--leased', 'skip'], /--leased has no effect on JSON lines/],
    ['{"id":1}', [...key, '--format', 'object'], /--key has no effect on a JSON object/],
    [`${one.slice(0, -1)},"revision":7}\n`, ['--from-line', '2'], /the export was cut off/],
  ] as const) {
    const { code, err } = await dryRun(input, ...words);
    assert.match(err, expected);
    assert.equal(code, 2, err);
  }
});

test('--format overrides the guess', async () => {
  const { out } = await dryRun('{"key":"a","value":1}\n{"b":2}', '--format', 'object');
  assert.equal(out, '{"key":"key","value":"a"}\n{"key":"value","value":1}\n{"key":"b","value":2}\n');
});

test('the lines before --from-line may be anything', async () => {
  for (const first of ['# caf\xe9', '{"id":1}', '{"k']) {
    const { out } = await dryRun(Buffer.from(`${first}\n{"key":"a","value":1}\n`, 'latin1'), '--from-line', '2');
    assert.equal(out, '{"key":"a","value":1}\n');
  }
});

test('the items before a mistake are written and counted', async (t) => {
  const { cairn, content } = await node(t);
  const records = '[{"id":1,"n":1},{"id":2},{"id":1,"n":2}]';
  const { code, out, err } = await cairn(['import', '--key', 'u:{id}'], records);
  assert.deepEqual([code, out], [2, '{"written":2,"failed":0}\n']);
  assert.match(err, /line 1, item 3: .* 2 keys before it were written/);
  assert.equal((await cairn(['import', '--key', 'u:{id}', '--duplicates', 'last'], records)).code, 0);
  assert.deepEqual(await content(), ['{"key":"u:1","value":{"id":1,"n":2}}', '{"key":"u:2","value":{"id":2}}']);
});

test('a dry run shows ten keys, counts all, and writes nothing', async (t) => {
  const { cairn, content } = await node(t);
  const lines = Array.from({ length: 12 }, (_, i) => `{"key":"k${i}","value":${i},"ttl":60}\n`);
  const { code, out, err } = await cairn(['import', '--dry-run'], lines.join(''));
  assert.deepEqual([code, out, err], [0, lines.slice(0, 10).join(''), 'dry run: an import would write 12 keys\n']);
  assert.deepEqual(await content(), []);
});

test('the command that goes on with an array has its options, and loses no item of a line', async (t) => {
  const { cairn, service, content } = await node(t);
  const input = '[{"id":1},\n{"id":2},{"id":3},\n{"id":4}]';
  const write = service.write.bind(service);
  service.write = (command, done) => {
    const isLate = command.kind === 'batch' && command.operations.some(({ key }) => key.bytes.at(-1) === 0x33);
    if (isLate) done(new CairnError('unavailable', 'no leader'));
    else write(command, done);
  };
  const words = ['import', '--key', 'u:{id}', '--batch-size', '2', '--parallel', '1', '--timeout-ms', '1000'];
  const stopped = await cairn(words, input);
  service.write = write;
  assert.match(stopped.err, /continue with `cairn import --key 'u:\{id\}' --from-line [12]`/);
  const line = /--from-line (\d)/.exec(stopped.err)![1]!;
  assert.equal((await cairn(['import', '--key', 'u:{id}', '--from-line', line], input)).code, 0);
  assert.equal((await content()).length, 4);
});

test('a dry run names the limit that large values need, and fails on a value that no node accepts', async () => {
  assert.match((await dryRun(`{"key":"a","value":"${'x'.repeat(1 << 20)}"}\n`)).err, /--max-value-mb 2/);
  assert.equal((await dryRun('{"key":"a","valueBase64":"eA==","contentType":"application/json"}\n')).code, 2);
});

const EXPORTED = [
  '{"key":"a","value":{"id":1.10},"revision":244478433906708,"expiresAt":"2099-01-01T00:00:00.000Z"}',
  '{"keyBase64":"/w==","valueBase64":"aGk=","contentType":"text/plain","revision":244478433906709}',
];
const RENAMED =
  '{"key":"v2:a","value":{"id":1.10},"expiresAt":"2099-01-01T00:00:00.000Z"}\n' +
  '{"keyBase64":"djI6/w==","valueBase64":"aGk=","contentType":"text/plain"}\n';

test('--key gives the items of an export new keys, and keeps their values, types and expiry', async () => {
  const lines = [...EXPORTED, '{"done":true,"count":2}'];
  const table =
    'key,keyBase64,value.id,valueBase64,contentType,expiresAt,revision\n' +
    'a,,1.10,,,2099-01-01T00:00:00.000Z,7\n,/w==,,aGk=,text/plain,,8\n';
  for (const file of [lines.join('\n'), `[${lines.join()}]`, table]) {
    const { code, out, err } = await dryRun(file, '--key', 'v2:{key}');
    assert.deepEqual([code, out], [0, RENAMED], err);
    assert.doesNotMatch(err, /warning/);
    assert.match(err, /reading .* as an export/);
  }
  assert.match(
    (await dryRun(EXPORTED[0]!, '--key', 'id:{value.id}', '--partial')).out,
    /^\{"key":"id:1.10","value":\{"id":1.10\},/,
  );
  for (const [fromLine, count] of [
    [2, 1],
    [3, 0],
  ]) {
    const { code, err } = await dryRun(lines.join('\n'), '--key', 'v2:{key}', '--from-line', String(fromLine));
    assert.equal(code, 0, err);
    assert.match(err, new RegExp(`would write ${count} key`));
  }
});

test('with --key, an export needs its closing line and the right count', async () => {
  const cut = await dryRun(EXPORTED.join('\n'), '--key', 'v2:{key}');
  assert.equal(cut.code, 2);
  assert.match(cut.err, /the export was cut off\. --partial/);
  const part = await dryRun(EXPORTED.join('\n'), '--key', 'v2:{key}', '--partial');
  assert.deepEqual([part.code, part.out], [0, RENAMED]);
  const short = await dryRun(`${EXPORTED[0]}\n{"done":true,"count":2}`, '--key', 'v2:{key}');
  assert.equal(short.code, 2);
  assert.match(short.err, /should have 2 lines/);
});

test('with --key, an exported item with a mistake is rejected, even in the first line', async () => {
  const { code, out, err } = await dryRun(EXPORTED[0]!.replace('2099-01-01', 'soon'), '--key', 'v2:{key}');
  assert.deepEqual([code, out], [2, '']);
  assert.match(err, /line 1: expected "expiresAt"/);
});

test('with --key, a record that only resembles a line of an export is stored whole', async () => {
  for (const record of [
    '{"key":"a","value":1}',
    '{"key":"a","value":1,"revision":7}',
    '{"key":"a","value":1,"revision":244478433906708,"by":"Ann"}',
    '{"done":true,"count":2}',
  ])
    assert.equal((await dryRun(record, '--key', 'r:{#row}')).out, `{"key":"r:1","value":${record}}\n`);
});

test("with --key, records and rows with another program's revision are stored whole, with a warning", async () => {
  for (const revision of ['7', '20270102093000', '1798882200000000', '20270102093000123']) {
    const record = `{"key":"a","value":"dark","revision":${revision}}`;
    for (const file of [record, `[${record}]`, `key,value,revision\na,dark,${revision}\n`]) {
      const { out, err } = await dryRun(file, '--key', 'r:{key}');
      assert.match(out, new RegExp(`^{"key":"r:a","value":{"key":"a","value":"dark","revision":"?${revision}"?}}\n$`));
      assert.match(err, /whole (records|rows) are stored/);
    }
  }
  for (const cell of ['244478433906708', '2.44478E+14', '"2,44478E+14"', '"244,478,433,906,708"', '']) {
    const { out } = await dryRun(`key,value,revision\na,dark,${cell}\n`, '--key', 'r:{key}');
    assert.equal(out, '{"key":"r:a","value":"dark"}\n');
  }
});

test('the sed command in the error turns the output of a watch into the input of a batch', async (t) => {
  const { cairn } = await node(t);
  const time = '"revision":7,"time":"2030-01-31T12:00:00.000Z"}\n';
  const events = [
    '"put","key":"a","value":{"time":"noon"}',
    '"put","key":"b","value":1',
    '"delete","key":"b"',
    '"expire","key":"a"',
  ];
  const input = events.map((event) => `{"type":${event},${time}`).join('');
  const [, script] = /sed '(.*)' FILE/.exec((await cairn(['import'], input)).err)!;
  const { code, err } = await cairn(['batch'], execFileSync('sed', [script!], { input }).toString());
  assert.equal(code, 0, err);
  assert.match((await cairn(['range'])).out, /^\{"key":"a","value":\{"time":"noon"\},"revision":\d+\}\n$/);
});

const expiredLine = (key: string): string => `{"key":"${key}","value":2,"expiresAt":"2020-01-01T00:00:00Z"}\n`;

test('an expired item deletes what an earlier item wrote, and leaves other keys alone', async (t) => {
  const text = `{"key":"a","value":1}\n${expiredLine('live')}{"key":"b","value":1}\n${['a', 'b', 'live'].map(expiredLine).join('')}`;
  const table = 'key,value,expiresAt\na,1,\nlive,2,2020-01-01T00:00:00Z\na,2,2020-01-01T00:00:00Z\n';
  const file = path.join(temporaryDirectory(t), 'keys');
  const { cairn, content } = await node(t);
  await cairn(['put', 'live', '7']);
  for (const input of [text, table]) {
    writeFileSync(file, input);
    for (const words of [[], [file]]) {
      assert.equal((await cairn(['import', ...words], input)).code, 0);
      assert.deepEqual(await content(), ['{"key":"live","value":7}']);
    }
  }
});

test('an expired item wins over an item before --from-line', async (t) => {
  const text = `{"key":"a","value":1}\n${expiredLine('a')}${expiredLine('b')}`;
  const file = path.join(temporaryDirectory(t), 'keys.ndjson');
  writeFileSync(file, text);
  assert.equal((await dryRun('', file, '--from-line', '2')).out, '{"delete":"a"}\n');
});

test('an expired item leaves a renewed key alone, with a warning, if the earlier keys are unknown', async (t) => {
  const text = `{"k\n${expiredLine('live')}`;
  const file = path.join(temporaryDirectory(t), 'keys.ndjson');
  writeFileSync(file, text);
  const { cairn, content } = await node(t);
  await cairn(['put', 'live', '7']);
  // The skipped keys of a pipe are unknown, as are those behind a mistake in a file.
  for (const source of ['-', file]) {
    const { code, err } = await cairn(['import', source, '--format', 'lines', '--from-line', '2'], text);
    assert.deepEqual(await content(), ['{"key":"live","value":7}']);
    assert.match(err, /line 2: expired items are skipped, but not all earlier keys are known/);
    assert.equal(code, 0);
  }
});

test('{#row} replaces no rows of another file, but an import may be repeated, resumed or extended', async (t) => {
  const { cairn, content } = await node(t);
  const table = (month: string, rows: number): string =>
    `month,total\n${Array.from({ length: rows }, (_, i) => `${month},${i}\n`).join('')}`;
  const words = ['import', '--key', 'sale:{#row}'];
  assert.equal((await cairn(words, table('jan', 300))).code, 0);
  assert.equal((await cairn([...words, '--from-line', '200'], table('jan', 600))).code, 0);
  assert.equal((await cairn(words, table('jan', 700))).out, '{"written":700,"failed":0}\n');
  const january = await content();
  for (const [input, expected] of [
    [table('feb', 800), /line 2: the key "sale:1" exists with another value\. .* own prefix/],
    ['{"month":"feb"}', /line 1: the key "sale:1" exists/],
    [table('jan', 800).replace('jan,650', 'feb,650'), /line 652: the key "sale:651" exists/],
  ] as const) {
    const { code, err } = await cairn(words, input);
    assert.match(err, expected);
    assert.equal(code, 2);
    assert.deepEqual(await content(), january);
  }
  assert.equal((await cairn(['import', '--key', 'sale:{month}:{#row}'], table('feb', 3))).code, 0);
  assert.equal((await cairn([...words, '--duplicates', 'last'], table('feb', 1))).code, 0);
  assert.equal((await content())[0], '{"key":"sale:1","value":{"month":"feb","total":0}}');
});

test('zero bytes at the end of a file stop both an import and a batch', async (t) => {
  const { cairn } = await node(t);
  for (const command of ['import', 'batch']) {
    const { code, err } = await cairn([command], '{"key":"a","value":1}\n\0\0\0\0');
    assert.match(err, /line 2: /);
    assert.equal(code, 2);
  }
});
