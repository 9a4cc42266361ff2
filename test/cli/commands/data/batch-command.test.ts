import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { UnavailableError, type PutOrDelete, type BatchResult } from '../../../../src/client/index.ts';
import { OperationSender } from '../../../../src/cli/commands/transfer/operation-sender.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { runCli, type Ran } from '../../run-cli.ts';

type Cairn = (commandLine: readonly string[], input?: string | Uint8Array) => Promise<Ran>;

/** The command, with a node of its own. */
async function node(t: TestContext): Promise<Cairn> {
  const { port } = (await startServer(t)).server;
  return (commandLine, input) => runCli([...commandLine, '--endpoints', `127.0.0.1:${port}`], input);
}

/** What `cairn range` prints, without the revisions: a copy has its own. */
async function contentOf(cairn: Cairn): Promise<string> {
  return (await cairn(['range'])).out.replaceAll(/,"revision":\d+/g, '');
}

test('a copy by range and batch keeps expiry, content type, bytes and keys that are not UTF-8', async (t) => {
  const [from, to] = [await node(t), await node(t)];
  const lines = [
    '{"key":"digits","value":{"n": 12345678901234567890},"expiresAt":"2090-01-31T12:00:00.123Z"}',
    '{"key":"image","valueBase64":"/9j/AAE=","contentType":"image/jpeg","expiresAt":"2090-01-31T12:00:00.000Z"}',
    '{"key":"text","valueBase64":"","contentType":"text/plain"}',
    '{"keyBase64":"//4A","value":null}',
  ];
  const written = await from(['batch'], lines.join('\n'));
  assert.deepEqual([written.out, written.err], ['{"written":4,"failed":0}\n', '']);
  assert.equal(await contentOf(from), `${lines.join('\n')}\n`);
  const copied = await to(['batch'], (await from(['range'])).out);
  assert.deepEqual([copied.code, copied.err], [0, '']);
  assert.equal(await contentOf(to), `${lines.join('\n')}\n`);
});

test('JSON with line breaks is one line of a copy', async (t) => {
  const cairn = await node(t);
  await cairn(['put', 'a'], '{\r\n  "n": 1.10\n}');
  const { out } = await cairn(['range']);
  assert.match(out, /^\{"key":"a","value":\{[\t ]+"n": 1\.10[\t ]+\}[\t ]+,.*\n$/);
  assert.equal((await cairn(['batch'], out)).out, '{"written":1,"failed":0}\n');
  assert.equal((await cairn(['get', 'a', '-o', 'raw'])).out, '{\r\n  "n": 1.10\n}\n');
});

test('a line that has expired since it was printed leaves its key absent', async (t) => {
  const cairn = await node(t);
  await cairn(['put', 'a', '1']);
  const { code } = await cairn(
    ['batch'],
    '{"key":"a","value":2,"revision":7,"expiresAt":"2024-01-31T12:00:00.000Z"}\n',
  );
  assert.equal(code, 0);
  assert.equal((await cairn(['get', 'a'])).code, 3);
});

test('a wrong line is refused with its number and what is wrong; the lines before it are written', async (t) => {
  const cairn = await node(t);
  for (const [line, expected] of [
    ['{"key":"a"}', /line 3: an item needs exactly one of "value" and "valueBase64"/],
    ['{"key":7,"value":1}', /line 3: expected a string of Unicode characters in "key", found 7/],
    ['{"key":"\\ud800","value":1}', /line 3: expected a string of Unicode characters in "key"/],
    ['{"key":"a","valueBase64":"a*b"}', /line 3: expected base64 in "valueBase64", found "a\*b"/],
    ['{"key":"a","value":1,"ttl":"x"}', /line 3: expected "ttl" in seconds .* found "x"/],
    ['{"key":"a","value":1,"ifRevision":5}', /line 3: unknown member "ifRevision"/],
    ['{"delete":"a","if_match":"5"}', /line 3: unknown member "if_match"/],
    ['{"key":"a","value":1,"ttlSeconds":5}', /line 3: unknown member "ttlSeconds"; a put has .* ttl,/],
    ['{"key":"a","value":1,"expiresAt":1900000000000}', /line 3: expected a string .* in "expiresAt"/],
    ['[1]', /line 3: not a JSON object: offset 0: expected an object/],
  ] as const) {
    const { code, out, err } = await cairn(
      ['batch'],
      `{"key":"first","value":1}\n\n${line}\n{"key":"last","value":1}\n`,
    );
    assert.match(err, expected);
    assert.deepEqual([code, out], [2, '{"written":1,"failed":0}\n'], line);
  }
  assert.equal((await cairn(['get', 'last'])).code, 3);
});

test('a carriage return ends a line, unless it is white space within the line', async (t) => {
  const cairn = await node(t);
  const lines = '{"key":"e","value":1}\r{"delete":"e"}\n{"key":"g",\r"value":1.10}';
  const { code, out, err } = await cairn(['batch', '--batch-size', '20000'], lines);
  assert.deepEqual([code, out], [0, '{"written":3,"failed":0}\n'], err);
  assert.equal(await contentOf(cairn), '{"key":"g","value":1.10}\n');
  assert.equal((await cairn(['put', 'h', '[1]', '--content-type', ''])).code, 0);
  assert.match((await cairn(['get', 'h'])).out, /"value":\[1\]/);
});

test('no command accepts a line with a member that would have no effect', async (t) => {
  const cairn = await node(t);
  for (const [line, expected] of [
    ['{"key":"a","value":1,"tll":5}', /line 1: unknown member "tll"; a put has key, .*, ttl, expiresAt, revision;/],
    ['{"key":"a","key":"b","value":1}', /line 1: the member "key" appears twice/],
    ['{"delete":"a","value":1}', /line 1: an item with "delete" cannot also have "value"/],
    ['{"key":"a","keyBase64":"YQ==","value":1}', /line 1: an item needs exactly one of "key" and "keyBase64"/],
    ['{"key":"a","value":1,"contentType":"text/plain"}', /line 1: "contentType" is allowed only with "valueBase64"/],
    ['{"key":"a","value":1,"ttl":0}', /line 1: expected "ttl" in seconds from 0.001 to 1000000000, found 0/],
    ['{"key":"a","value":1,"ttl":5,"expiresAt":"2090-01-31T12:00:00Z"}', /line 1: "ttl" and "expiresAt"/],
    ['{"key":"a","value":1,"expiresAt":"tomorrow"}', /line 1: expected "expiresAt" as 2030-.*, found "tomorrow"/],
    ['{"key":"a","value":1,"expiresAt":"2090-02-30T00:00:00Z"}', /line 1: expected "expiresAt" as 2030-/],
  ] as const) {
    for (const words of [['import'], ['import', '--partial'], ['batch'], ['batch', '--atomic']]) {
      const { code, err } = await cairn(words, `${line}\n{"done":true,"count":1}\n`);
      assert.match(err, expected);
      assert.equal(code, 2, line);
    }
  }
});

test('bytes that are not UTF-8 are refused, not replaced', async (t) => {
  const cairn = await node(t);
  const { code, err } = await cairn(['batch'], Buffer.from('{"key":"caf\xe9","value":1}\n', 'latin1'));
  assert.equal(code, 2);
  assert.match(err, /line 1: .* expected valid UTF-8, found byte 0xe9/);
});

test('an input that ends within a line is said to be cut off', async (t) => {
  const cairn = await node(t);
  const { code, out, err } = await cairn(['batch'], '{"key":"a","value":1}\r\n{"key":"b","val');
  assert.deepEqual([code, out], [2, '{"written":1,"failed":0}\n']);
  assert.match(err, /line 2: .*it may have been cut off/);
  assert.equal((await cairn(['batch'], '{"key":"b","value":1}')).code, 0);
});

test('a file that is missing or a directory is named, and nothing is printed as data', async (t) => {
  const cairn = await node(t);
  const directory = mkdtempSync(path.join(tmpdir(), 'cairn-batch-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const absent = path.join(directory, 'absent');
  for (const commandLine of [
    ['batch', absent],
    ['put', 'a', '--file', absent],
  ]) {
    const { code, out, err } = await cairn(commandLine);
    assert.deepEqual([code, out, err], [2, '', `error: can't read "${absent}": there is no such file\n`]);
  }
  assert.match((await cairn(['batch', directory])).err, /it is a directory, not a file/);
  const file = path.join(directory, 'lines');
  writeFileSync(file, '{"key":"a","value":1}\n');
  assert.equal((await cairn(['batch', file])).out, '{"written":1,"failed":0}\n');
});

test('large values travel in requests that a node takes', async (t) => {
  const cairn = await node(t);
  const value = 'x'.repeat(900_000);
  const lines = Array.from({ length: 20 }, (_, i) => `{"key":"k${i}","value":"${value}"}\n`);
  assert.equal((await cairn(['batch'], lines.join(''))).out, '{"written":20,"failed":0}\n');
});

test('when lines have the same key, the last one counts', async (t) => {
  const cairn = await node(t);
  const lines = ['{"key":"a","value":1}', '{"key":"b","value":1}', '{"delete":"a"}', '{"key":"b","value":2}'];
  assert.deepEqual((await cairn(['batch'], lines.join('\n'))).out, '{"written":4,"failed":0}\n');
  assert.equal((await cairn(['get', 'a'])).code, 3);
  assert.match((await cairn(['get', 'b'])).out, /"value":2/);
});

test('with --atomic all lines are written with one revision, and the last one of a key counts', async (t) => {
  const cairn = await node(t);
  const lines = ['{"key":"a","value":1}', '{"key":"b","value":12345678901234567890}', '{"key":"a","value":2}'];
  const { code, out, err } = await cairn(['batch', '--atomic'], lines.join('\n'));
  assert.deepEqual([code, out, err], [0, '{"written":3,"failed":0}\n', '']);
  const { out: stored } = await cairn(['range']);
  const [revision] = /\d+(?=\}\n$)/.exec(stored) ?? [];
  const items = ['{"key":"a","value":2', '{"key":"b","value":12345678901234567890'];
  assert.equal(stored, items.map((item) => `${item},"revision":${revision}}\n`).join(''));
  assert.equal((await cairn(['batch', '--atomic'], '')).out, '{"written":0,"failed":0}\n');
});

test('with --atomic a wrong line is named and nothing is written', async (t) => {
  const cairn = await node(t);
  const many = Array.from({ length: 1001 }, (_, i) => `{"key":"k${i}","value":1}\n`).join('');
  for (const [input, message] of [
    ['{"key":"a","value":1}\n\n{"key":"","value":1}\n', /^error: invalid_key: line 3: expected a key of 1 to 4096/],
    ['{"key":"a","value":1}\n{"key":"b"}\n', /^error: line 2: an item needs exactly one of "value"/],
    [many, /^error: line 1001: --atomic allows at most 1000 lines/],
  ] as const) {
    const { code, out, err } = await cairn(['batch', '--atomic'], input);
    assert.deepEqual([code, out], [2, ''], err);
    assert.match(err, message);
  }
  assert.match((await cairn(['batch', '--atomic', '--parallel', '2'])).err, /'--atomic' cannot be used with/);
  assert.equal((await cairn(['range'])).out, '');
});

test('a later line of a key waits for the request with an earlier one', async () => {
  const asked: { readonly keys: unknown[]; readonly answer: (results: BatchResult[]) => void }[] = [];
  const client = {
    batch: (operations: readonly PutOrDelete[]) =>
      new Promise<BatchResult[]>((answer) => {
        asked.push({
          keys: operations.map((operation) => ('put' in operation ? operation.put : operation.delete)),
          answer,
        });
      }),
  };
  const sender = new OperationSender(client, { batchSize: 1, parallel: 8 }, assert.fail);
  const put = async (number: number, key: string): Promise<void> => {
    await sender.add({ number, bytes: 1, operation: { put: key, value: number } });
  };
  await put(1, 'a');
  await put(2, 'b');
  const third = put(3, 'a');
  const finished = third.then(() => sender.finish());
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(
    asked.map(({ keys }) => keys),
    [['a'], ['b']],
  );
  asked[0]!.answer([{ revision: 1, deleted: false }]);
  await third;
  assert.deepEqual(asked[2]?.keys, ['a']);
  for (const { answer } of asked.slice(1)) answer([{ revision: 2, deleted: false }]);
  await finished;
  assert.deepEqual([sender.written, sender.failed], [3, 0]);
});

test('when the node is gone the lines that failed are named, and no further request is sent', async () => {
  const said: string[] = [];
  let requests = 0;
  const client = {
    batch() {
      requests++;
      return Promise.reject(new UnavailableError('unavailable', 'nobody is there', 'not_executed'));
    },
  };
  const sender = new OperationSender(client, { batchSize: 2, parallel: 1 }, (text) => said.push(text));
  for (let number = 1; number <= 6; number++) {
    await sender.add({ number, bytes: 1, operation: { delete: `k${number}` } });
  }
  await sender.finish();
  assert.deepEqual([sender.isStopped, sender.written, sender.failed, requests], [true, 0, 2, 1]);
  assert.deepEqual(said, ['2 lines from 1 to 2: unavailable: nobody is there']);
});

test('a node that has too much to do gets the same lines again, and nothing counts as failed', async () => {
  const said: string[] = [];
  const asked: number[] = [];
  const busy = new UnavailableError('overloaded', 'writes wait', 'not_executed');
  const client = {
    batch(operations: readonly PutOrDelete[]): Promise<BatchResult[]> {
      asked.push(operations.length);
      const late = new UnavailableError('unavailable', 'no answer in time', 'not_executed', { cause: busy });
      if (asked.length === 1) return Promise.reject(late);
      // The leader of one partition has room again, and that of the other has not.
      return Promise.resolve(operations.map((_, i) => (i < 2 ? { revision: 1, deleted: false } : { error: busy })));
    },
  };
  const add = async (sender: OperationSender): Promise<void> => {
    for (let number = 1; number <= 3; number++) {
      await sender.add({ number, bytes: 1, operation: { put: `k${number}`, value: number } });
    }
    await sender.finish();
  };
  const patient = new OperationSender(client, { batchSize: 3, parallel: 1 }, (text) => said.push(text));
  await add(patient);
  assert.deepEqual([patient.isStopped, patient.written, patient.failed, asked], [false, 3, 0, [3, 3, 1]]);
  assert.deepEqual(said, ['the nodes are not accepting writes at the moment; waiting until they do']);

  // An input that came late has used up none of the timeout.
  asked.length = 0;
  const idle = new OperationSender(client, { batchSize: 3, parallel: 1, overloadTimeoutMs: 50 }, () => undefined);
  await new Promise((resolve) => setTimeout(resolve, 60));
  await add(idle);
  assert.ok(asked.length > 1, 'it gave up at the first refusal');

  asked.length = 0;
  const hasty = new OperationSender(client, { batchSize: 3, parallel: 1, overloadTimeoutMs: 0 }, () => undefined);
  await add(hasty);
  assert.deepEqual([hasty.isStopped, hasty.written, hasty.failed, asked], [true, 0, 3, [3]]);
});
