import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { clusterStatus } from '../../../../src/server/api/management/cluster-status.ts';
import { keyIdText } from '../../../../src/base/key-id.ts';
import { clusterFindings } from '../../../../src/cli/commands/admin/doctor-cluster.ts';
import { keyLine, parseKeys } from '../../../../src/encoding/codec/encryption-keys.ts';
import type { EncryptionStatus } from '../../../../src/base/encryption-status.ts';
import { testKey } from '../../../encoding/codec/test-keys.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';
import { runCli } from '../../run-cli.ts';

type Reported = EncryptionStatus | 'silent';

const [OLD, NEW] = ['0a0a0a0a', '3fa94c21'];
const PLAIN: EncryptionStatus = { key: 'plain', neededKeys: [], bytesLeft: 0 };
const BEFORE: EncryptionStatus = { key: OLD, neededKeys: [OLD], bytesLeft: 0 };
const ROTATING: EncryptionStatus = { key: NEW, neededKeys: [NEW, OLD], bytesLeft: 1_234_567 };
const DONE: EncryptionStatus = { key: NEW, neededKeys: [NEW], bytesLeft: 0 };

function answerOf(nodes: readonly Reported[]): object {
  const ids = nodes.map((_, i) => `n${i + 1}`);
  const items = nodes.flatMap((reported, i) => {
    if (reported === 'silent') return [];
    // What others remember of a node must not count.
    const peers = ids.toSpliced(i, 1).map((nodeId) => ({ nodeId, isUp: true, roundTripMs: 1, encryption: PLAIN }));
    const own = { ...new MemoryService().status(), nodeId: ids[i]!, peers };
    return clusterStatus({ ...own, encryption: reported }, true, null);
  });
  return { items, unreachable: ids.filter((_, i) => nodes[i] === 'silent').map((id) => ({ id, reason: 'down' })) };
}

/** A management port that takes one step for each request, and stays at the last. Null drops the connection. */
async function cluster(t: TestContext, ...steps: (readonly Reported[] | null)[]): Promise<string> {
  const server = createServer((request, response) => {
    const nodes = steps.length > 1 ? steps.shift()! : steps[0]!;
    if (nodes === null) request.socket.destroy();
    else response.writeHead(200, { connection: 'close' }).end(JSON.stringify(answerOf(nodes)));
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('key new prints one line that a node reads, and its id', async () => {
  const [first, second] = [await runCli(['key', 'new']), await runCli(['key', 'new'])];
  assert.match(first.out, /^cairn-key-[\w-]{43}\n$/);
  assert.notEqual(first.out, second.out);
  assert.ok(first.err.startsWith(`The id of this key is ${keyIdText(parseKeys(first.out, 'test').writingId)}.`));
});

test('key list prints the ids of a file in order, and no key', async (t) => {
  const file = join(temporaryDirectory(t), 'keys');
  writeFileSync(file, `plain\n${keyLine(testKey(2))}\n${keyLine(testKey(1))}\n`, { mode: 0o600 });
  const { out, err } = await runCli(['key', 'list', file, '-o', 'raw']);
  assert.deepEqual([out, err], [`plain\n${keyIdText(testKey(2).id)}\n${keyIdText(testKey(1).id)}\n`, '']);
  assert.equal((await runCli(['key', 'list', `${file}-missing`])).code, 2);
});

test('key status has a row for each node', async (t) => {
  const management = await cluster(t, [ROTATING, PLAIN, 'silent']);
  const { code, out, err } = await runCli(['key', 'status', '--management', management]);
  const rows = out.trimEnd().split('\n');
  assert.deepEqual(
    rows.map((row) => row.split(/ {2,}/)),
    [
      ['NODE', 'KEY', 'NEEDED KEYS', 'BYTES LEFT'],
      ['n1', NEW, `${NEW},${OLD}`, '1,234,567'],
      ['n2', 'plain', '-', '0'],
      ['n3', 'no answer', '-', '-'],
    ],
  );
  assert.deepEqual(
    [code, err],
    [0, 'No answer from n3. Keep all encryption keys: an unreachable node may need any of them.\n'],
  );
});

test('key status and doctor call the work finished only when every node has said so', async (t) => {
  const cases: [Reported[], string, boolean, RegExp, string | undefined][] = [
    [[PLAIN, PLAIN], 'plain', true, /^No node encrypts\. The nodes need no key\./, undefined],
    [[PLAIN, 'silent'], 'unknown', false, /^No answer from n2/, undefined],
    [[DONE, 'silent'], 'unknown', false, /^No answer from n2/, 'warn'],
    [[DONE, ROTATING], 'rewriting', false, /rewritten on n2\. Keep all encryption keys/, 'warn'],
    [[DONE, PLAIN], 'partial', false, /only partly encrypted: the data on n2 is plain/, 'warn'],
    [[DONE, BEFORE], 'encrypted', true, /3fa94c21 on n1; 0a0a0a0a on n2\..* but 0a0a0a0a, 3fa94c21 from/, 'ok'],
    [[DONE, DONE], 'encrypted', true, /with key 3fa94c21\. You may remove every key but 3fa94c21 .* backup/, 'ok'],
  ];
  for (const [nodes, state, isFinished, message, finding] of cases) {
    const management = await cluster(t, nodes);
    const { out } = await runCli(['key', 'status', '-o', 'json', '--management', management]);
    const answer = JSON.parse(out) as { state: string; isFinished: boolean; message: string };
    assert.deepEqual([answer.state, answer.isFinished], [state, isFinished]);
    assert.match(answer.message, message);
    const findings = await clusterFindings({ management, timeoutMs: 60_000 });
    assert.equal(findings.find(({ check }) => check === 'encryption')?.status, finding, answer.message);
  }
});

test('key status --wait goes on through restarts until all nodes have the key', async (t) => {
  const management = await cluster(t, [BEFORE, BEFORE], null, [DONE, BEFORE], [DONE, DONE]);
  const { code, out, err } = await runCli([
    'key',
    'status',
    '--wait',
    '--key',
    NEW,
    '-o',
    'raw',
    '--management',
    management,
  ]);
  assert.deepEqual([code, out], [0, `n1\t${NEW}\t${NEW}\t0\nn2\t${NEW}\t${NEW}\t0\n`]);
  assert.match(err, /^waiting: 3fa94c21 is not the first key on n1, n2, so .*\nwaiting: no node answered/);
});

test('key status says when only the backup needs a key', async (t) => {
  const said = async (...nodes: Reported[]): Promise<string> =>
    (await runCli(['key', 'status', '--management', await cluster(t, nodes)])).err;
  assert.match(await said({ ...DONE, neededKeys: [NEW, OLD] }), /Only the running backup needs 0a0a0a0a\. To retire/);
  assert.match(await said({ ...PLAIN, neededKeys: [OLD] }), /Only the running backup needs 0a0a0a0a\./);
  assert.match(await said(DONE, BEFORE), /their old key below it\. You may remove [^.]*\. Keep a copy/);
});

test('key status --key names the keys that a restart still needs', async (t) => {
  const said = async (key: string, node: Reported): Promise<string> =>
    (await runCli(['key', 'status', '--key', key, '--management', await cluster(t, [node])])).err;
  assert.match(await said(NEW, BEFORE), /first line of their key files, keep 0a0a0a0a below it .*, and restart\./);
  assert.match(await said('plain', DONE), /first line of their key files, keep 3fa94c21 below it/);
  assert.match(await said(NEW, PLAIN), /first line of their key files, and restart\./);
});

test('key status --wait ends with exit code 6 when its time is over', async (t) => {
  const { code, err } = await runCli(['key', 'status', '--wait', '1ms', '--management', await cluster(t, [ROTATING])]);
  assert.equal(code, 6);
  assert.match(err, /not finished after 0.001 s\. Files are being rewritten on n1/);
});

test('key status does not print a key that is given as an id', async (t) => {
  const line = keyLine(testKey(1));
  const { code, err } = await runCli(['key', 'status', '--key', line, '--management', await cluster(t, [DONE])]);
  assert.deepEqual([code, err.includes(line)], [2, false]);
});

test('key status fails at once while the backup is paused for lack of a key', async (t) => {
  const paused = { ...ROTATING, refusesBackup: true } as const;
  const management = await cluster(t, [paused, PLAIN], [paused, paused]);
  const { code, err } = await runCli(['key', 'status', '--wait', '--management', management]);
  assert.equal(code, 1);
  assert.match(err, /error: The backup is paused: .* --key 3fa94c21.* --key plain/);
  const { out } = await runCli(['cluster', 'status', '--management', management]);
  assert.match(out, /^The backup is paused: /m);
});
