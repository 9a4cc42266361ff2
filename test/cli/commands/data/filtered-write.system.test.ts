import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { test, type TestContext } from 'node:test';
import { CairnClient, FilteredWriteError, type FilteredWriteResult } from '../../../../src/client/index.ts';
import {
  decodeRequest,
  encodeResponseFrame,
  PROTOCOL_MAGIC,
  PROTOCOL_MINOR,
  type Request,
  type ResponseFields,
} from '../../../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../../src/encoding/codec/frame.ts';
import { proxy } from '../../../client/proxy.ts';
import { afterwards, until } from '../../../integration/data-directory.ts';
import { GuardedNode } from '../../../server/node/guarded-node.ts';
import { WatchedNode } from '../../../server/node/watched-node.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const node = await WatchedNode.shared();
const ORIGIN = `http://127.0.0.1:${node.running.httpPort}`;
/** Takes words that are separated by single spaces. */
const cli = (line: string): Promise<Ran> => runCli([...line.split(' '), '--url', ORIGIN]);
const APPEND = { op: 'add', path: '/log/-', value: 1 };

async function send(method: string, path: string, body: object): Promise<string> {
  const headers = { 'Content-Type': 'application/json' };
  const response = await fetch(`${ORIGIN}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  return `${response.status} ${await response.text()}`;
}

test('patch and del change the matching keys, keep digits and expiries, and report schema violations', async (t) => {
  const cairn = node.client(t);
  await cairn.put('a:1', { n: 1 }, { ttlSeconds: 3600 });
  await cairn.put(Buffer.from('a:\xff', 'latin1'), { n: 1 });
  await cairn.put('a:2', { n: 1, full: true });
  await cairn.put('a:3', { n: 3 });
  assert.match(await send('PUT', 'schemas/a:', { maxProperties: 2 }), /^20/);
  const patch = 'patch --prefix a: --filter {"n":1} {"id":12345678901234567891}';
  assert.equal((await cli(`${patch} --dry-run -o raw`)).out, '3\n');
  assert.equal((await cli('del --prefix a: --dry-run --yes -o raw')).out, '4\n');
  assert.deepEqual((await cairn.get('a:1'))!.value, { n: 1 });
  const { code, out, err } = await cli(`${patch} --yes`);
  assert.equal(code, 1);
  assert.match(out, /^\{"changed":2,"matched":3,"skipped":0,"failed":1,/);
  assert.match(err, /a:2: schema_violation/);
  assert.ok((await cairn.get('a:1'))!.expiresAt);
  await cli('patch --prefix a: --filter {} {} --ttl 0 --yes');
  assert.equal((await cairn.get('a:1'))!.expiresAt, undefined);
  assert.equal((await cli('del --all --filter {"id":12345678901234567891} --yes -o raw')).out, '2\n');
  assert.equal((await cairn.count({ prefix: 'a:' })).count, 2);
});

test('only an update by a filter executes operators, in the command and over HTTP', async (t) => {
  const cairn = node.client(t);
  await cairn.put('up:1', { n: 0 });
  const selection = '--prefix up: --filter {} {$inc:{n:1}} --yes';
  const { out, err } = await cli(`update ${selection}`);
  assert.match(out, /^\{"changed":1,/);
  const [, runId] = /--run-id (\S+)/.exec(err)!;
  assert.equal((await cli(`update ${selection} --run-id ${runId}`)).code, 0);
  assert.match((await cli(`patch ${selection}`)).err, /use update/);

  const step = (members: object): Promise<string> =>
    send('POST', 'query/patch', { prefix: 'up:', filter: {}, ...members });
  const update = { $inc: { n: 1 } };
  assert.match(await step({ update }), /^200 .*"changed":1/);
  assert.match(await step({ patch: update }), /^400 .*use `update`/);
  assert.match(await step({ update, patch: { n: 9 } }), /^400 .*found both/);
  for (const other of [{ n: 9 }, { $dec: { n: 1 } }, [APPEND], {}])
    assert.match(await step({ update: other }), /^400 /);
  assert.deepEqual((await cairn.get('up:1'))!.value, { n: 2 });
});

test('an HTTP step with a failed key is an error that has the counts, and its dry run is not', async (t) => {
  await node.client(t).batch([
    { put: 'half:1', value: { n: 1 } },
    { put: 'half:2', value: 2 },
  ]);
  const request = { prefix: 'half:', filter: {}, patch: { n: 3 } };
  assert.match(await send('POST', 'query/patch', { ...request, dryRun: true }), /^200 .*"failed":1,/);
  const failed =
    /^422 .*"code":"batch_failed","matched":2,"changed":1,"skipped":0,"failed":1,"failures":\[\{"key":"half:2"/;
  assert.match(await send('POST', 'query/patch', request), failed);
});

test('patchMany throws with its counts if a key has failed, and a dry run reports such keys', async (t) => {
  const cairn = node.client(t);
  await cairn.batch([
    { put: 'failing:1', value: { n: 1 } },
    { put: 'failing:2', value: 5 },
  ]);
  const change = { prefix: 'failing:', filter: {}, patch: { n: 2 } };
  assert.equal((await cairn.patchMany({ ...change, dryRun: true })).failed, 1);
  await assert.rejects(cairn.patchMany(change), (error) => {
    assert.ok(error instanceof FilteredWriteError);
    assert.match(error.message, /^1 of 2 matching keys failed, and 1 others were written.*"failing:2"/);
    const { changed, failures } = error.result;
    assert.deepEqual([error.outcome, changed, failures[0]!.code], ['unknown', 1, 'patch_failed']);
    return true;
  });
  await assert.rejects(cairn.patchMany({ ...change, prefix: 'failing:2' }), {
    code: 'batch_failed',
    outcome: 'refused',
  });
  await cairn.deleteRange({ prefix: 'failing:' });
});

test('a mistake in a command, a request or a call changes nothing', async (t) => {
  const cairn = node.client(t);
  const { revision } = await cairn.put('b:1', { n: 1 });
  const filters = [
    '--filter=',
    '--filter {}',
    '--filter null',
    '--filtr {"n":2}',
    '{"n":2}',
    '--filter {"n":2} --filter {"n":1}',
    '--if-unchanged-since 1',
  ];
  const patches = ['{"$mul":{"n":2}}', '7', '{}', '[{"op":"no"}]', 'b:1 {"n":2}'];
  for (const line of [
    ...filters.map((words) => `del --prefix b: ${words}`),
    ...patches.map((words) => `patch --prefix b: --filter {} ${words}`),
    'del b:1 --dry-run',
    'del b:1 --filter {"n":2}',
    'del --prefix= --filter {"n":1}',
    'patch b:1 {"n":2} --dry-run',
    'patch --prefix b: {"n":2}',
    'patch',
  ]) {
    assert.equal((await cli(`${line} --yes`)).code, 2, line);
  }
  const selection = { prefix: 'b:', filter: { n: 1 } };
  const empty = [undefined, { $and: [] }, { $or: [{}, { n: 2 }] }].map((filter) => ({ filter }));
  for (const more of [
    ...empty,
    { dryrun: true },
    { limit: 1 },
    { patch: {} },
    { cursor: 'x' },
    { ifUnchangedSince: 2 ** 52 },
  ]) {
    assert.match(await send('POST', 'query/delete', { ...selection, ...more }), /^400/);
    await assert.rejects(cairn.deleteMany({ ...selection, ...(more as object) }));
  }
  assert.match(await send('POST', 'kv/range/delete', selection), /^400/);
  await assert.rejects(cairn.deleteRange(selection), TypeError);
  assert.equal((await cairn.get('b:1'))!.revision, revision);
});

test('a patch is applied once, although it moves keys ahead in the index, or its connection is lost', async (t) => {
  const cairn = node.client(t, { deadlineMs: 60_000 });
  const keys = 5100;
  await cairn.batch(Array.from({ length: keys }, (_, n) => ({ put: `c:${n}`, value: { n, log: [] } })));
  await until('the index is ready', async () =>
    (await send('PUT', 'indexes/n', { prefix: 'c:', fields: ['n'] })).includes('"ready"'),
  );
  const countWith = async (entries: number): Promise<number> =>
    (await cairn.deleteMany({ prefix: 'c:', filter: { log: { $size: entries } }, dryRun: true })).matched;
  const patch = [APPEND, { op: 'replace', path: '/n', value: 1e6 }];
  const options = { prefix: 'c:', filter: { n: { $gte: 0 } }, index: 'n', patch };
  assert.equal((await cairn.patchMany(options)).changed, keys);
  assert.equal(await countWith(1), keys);

  const relay = await proxy(t, () => node.running.clientPort);
  const relayed = node.client(t, { endpoints: [`127.0.0.1:${relay.port}`], routing: false });
  const patching = relayed.patchMany(options);
  while ((await cairn.get<{ log: number[] }>('c:0'))!.value.log.length === 1);
  relay.cut();
  const { changed, mayHaveChangedMore } = await patching;
  assert.deepEqual([changed, mayHaveChangedMore, await countWith(2)], [keys, undefined, keys]);
});

test('a JSON patch that is repeated with its run id patches each key once, also keys that others have written', async (t) => {
  const cairn = node.client(t);
  await cairn.batch([0, 1, 2, 3].map((n) => ({ put: `run:${n}`, value: { n, log: [] } })));
  const line = `patch --prefix run: ${JSON.stringify([APPEND])} --yes --filter`;
  // This run ends after two keys, as an interrupted run does.
  const runId = /--run-id (\S+)/.exec((await cli(`${line} {"n":{"$lt":2}}`)).err)![1]!;
  for (const key of ['run:1', 'run:2']) await cairn.patch(key, { seen: true });
  const repeated = await cli(`${line} {} --run-id ${runId}`);
  assert.match(repeated.out, /^\{"changed":4,"matched":4,"skipped":0,"failed":0,/);
  assert.match(await send('POST', 'query/patch', { prefix: 'run:', filter: {}, patch: [APPEND], runId }), /^200/);
  assert.equal((await cairn.count({ prefix: 'run:', filter: { log: { $size: 1 } } })).count, 4);

  const other = await cli(`patch --prefix run: --filter {} [{"op":"remove","path":"/n"}] --yes --run-id ${runId}`);
  assert.deepEqual([other.code, /same text of a JSON patch/.test(other.err)], [2, true]);
  const expired = await cli(`${line} {} --run-id ${runId.replace(/^\d+/, '1')}`);
  assert.deepEqual([expired.code, /more than 24 hours ago/.test(expired.err)], [2, true]);
  assert.match((await cli(`${line} {} --if-unchanged-since 1`)).err, /4 matching keys were skipped/);
});

test('a write by a filter needs the rights to read and write the whole prefix', async (t) => {
  const guarded = await GuardedNode.start(t, ['--memtable-size-mb', '16']);
  const allow = [
    { prefix: 'r:', rights: ['read'] },
    { prefix: 'r:w:', rights: ['write'] },
    { prefix: 'w:', rights: ['write'] },
  ];
  await guarded.admin('PUT', 'roles/some', { allow });
  await guarded.admin('PUT', 'users/ann', { roles: ['some'] });
  const token = (await guarded.admin('POST', 'tokens', { user: 'ann' }))['token'] as string;
  const cairn = new CairnClient({ endpoints: [`127.0.0.1:${guarded.running.clientPort}`], token });
  afterwards(t, () => cairn.close());
  const filter = { n: 1 };
  await cairn.put('r:w:1', filter);
  for (const prefix of ['r:', 'w:']) await assert.rejects(cairn.deleteMany({ prefix, filter }), { code: 'forbidden' });
  assert.equal((await cairn.deleteMany({ prefix: 'r:w:', filter })).changed, 1);
});

test('patch lists the values that a merge patch would discard, also in a dry run', async (t) => {
  const cairn = node.client(t);
  await cairn.put('user:1', { note: 'old' });
  await cairn.put('user:1:visits', 41);
  for (const [flag, exitCode] of [
    ['--dry-run', 0],
    ['--yes', 1],
  ] as const) {
    const { code, out, err } = await cli(`patch --prefix user: --filter {} {"note":null} ${flag}`);
    assert.equal(code, exitCode);
    assert.match(out, /"matched":2,.*"failed":1/);
    assert.match(err, /user:1:visits: patch_failed: the value is not an object/);
  }
  assert.deepEqual([(await cairn.get('user:1'))!.value, (await cairn.get('user:1:visits'))!.value], [{}, 41]);
});

test('a step covers at most 4 MiB of values, and 4 MiB of copies of its patch', async (t) => {
  const cairn = node.client(t);
  await Promise.all(Array.from({ length: 80 }, (_, i) => cairn.put(`large:${i}`, { n: 1 })));
  const totals: number[] = [];
  const selection = {
    prefix: 'large:',
    filter: { n: 1 },
    onProgress: ({ changed }: { changed: number }) => totals.push(changed),
  };
  await cairn.patchMany({ ...selection, patch: { text: 'x'.repeat(60_000) } });
  await cairn.deleteMany(selection);
  assert.deepEqual(totals, [69, 80, 69, 80]);
});

/** A node that gives these responses in order. Returns a client of it, and the requests other than hellos. */
async function scriptedNode(t: TestContext, responses: ResponseFields[]) {
  const hello = { magic: PROTOCOL_MAGIC, versionMajor: 1, versionMinor: PROTOCOL_MINOR, maxFrameBytes: 1 << 20 };
  const requests: Request[] = [];
  const server = net.createServer((socket) => {
    socket.on('error', () => socket.destroy());
    socket.on('data', (frame: Buffer) => {
      const request = decodeRequest(frame, FRAME_HEADER_BYTES, frame.length);
      if (request.rangeStop) return;
      if (!request.hello) requests.push(request);
      socket.write(encodeResponseFrame({ id: request.id, ...(request.hello ? { hello } : responses.shift()) }));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => void server.close());
  const endpoint = `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
  return { cairn: node.client(t, { endpoints: [endpoint], routing: false }), requests };
}

function stepOf(changed: number, more: object = {}, keys: string[] = []): ResponseFields {
  const counts = { matched: changed, changed, skipped: 0, failed: 0, failures: [], revision: 1, lastRevision: 2 };
  const selected = keys.map((key, number) => ({ key: Buffer.from(key), revision: 1, number }));
  return { query: { json: Buffer.from(JSON.stringify({ ...counts, ...more })), keys: selected } };
}

test('unfinished keys are sent again under the same session, and only a failed call has inexact totals', async (t) => {
  const partly = [stepOf(0, {}, ['a', 'b']), stepOf(1, { mayHaveChangedMore: true }, ['b'])];
  const script = [...partly, stepOf(1), ...partly, { error: { code: 'disk_full' } }];
  const { cairn, requests } = await scriptedNode(t, script);
  let last: FilteredWriteResult | undefined;
  const options = { prefix: '', filter: { n: 1 }, onProgress: (total: FilteredWriteResult) => (last = total) };
  await cairn.deleteMany(options);
  assert.deepEqual([last!.changed, last!.mayHaveChangedMore], [2, undefined]);
  assert.deepEqual(requests[1]!.session, requests[2]!.session);
  await assert.rejects(cairn.deleteMany(options), { code: 'disk_full', outcome: 'unknown' });
  assert.deepEqual([last!.changed, last!.mayHaveChangedMore], [1, true]);
  assert.notDeepEqual(requests[4]!.session, requests[1]!.session);
});

test('a name that looks like array elements fails in a filter, and is a name in a patch', async (t) => {
  const cairn = node.client(t);
  const prefix = 'warned:';
  await cairn.put('warned:1', { items: [{ n: 1 }] });
  const selection = { prefix, filter: { 'items[].n': 1 } };
  await assert.rejects(cairn.deleteMany(selection), { code: 'invalid_query', message: /is not a valid path/ });
  assert.match((await cli('del --prefix warned: --filter {"items[].n":1} --yes')).err, /is not a valid path/);
  for (const patch of [{ 'weight [kg]': 1, list: [{ 'a[]': 1 }] }, [{ op: 'add', path: '/a[]', value: 1 }]]) {
    assert.equal((await cairn.patchMany({ prefix, filter: {}, patch, dryRun: true })).failed, 0);
  }
});

test('a delete by a time removes exactly the earlier instants, and a time that is not in RFC 3339 deletes nothing', async (t) => {
  const cairn = node.client(t);
  const times = ['2027-01-01T08:00:00+09:00', '2027-01-01T00:00:00.5Z', '2026-12-31 20:00:00-05:00'];
  await cairn.batch(times.map((at, i) => ({ put: `event:${i}`, value: { at } })));
  const selection = { prefix: 'event:', filter: { at: { $lt: '2027-01-01T09:00:00+0900' } } };
  const message = /is not in RFC 3339/;
  for (const path of ['query', 'aggregate', 'query/delete']) assert.match(await send('POST', path, selection), message);
  await assert.rejects(cairn.deleteMany(selection), { code: 'invalid_query', message });
  assert.match((await cli(`del --prefix event: --filter ${JSON.stringify(selection.filter)} --yes`)).err, message);
  await cairn.deleteMany({ prefix: 'event:', filter: { at: { $lte: '2027-01-01T09:00:00+09:00' } } });
  const left = await Array.fromAsync(cairn.query({ prefix: 'event:' }), ({ key }) => key);
  assert.deepEqual(left, ['event:1', 'event:2']);
});
