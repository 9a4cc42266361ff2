import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { test, type TestContext } from 'node:test';
import { Target } from '../../../../src/cli/commands/etcd/import/target.ts';
import { writeEtcd } from '../../../../src/cli/commands/etcd/keyspace-calls.ts';
import { CairnClient } from '../../../../src/client/index.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { folderOf, MemoryBackup, put } from '../../../streams/backup/backup-fixture.ts';
import { runCli } from '../../run-cli.ts';
import { changes, keyspaceNode, LEASE } from './keyspace-node.ts';

const KEY = 'delayed-key';
const VALUE = '"delayed-value"';

/** A node behind a link that can hold back one request. The link then cuts that client off, which retries at once. */
async function behindLink(t: TestContext) {
  const node = await keyspaceNode(t);
  let isWanted: ((chunk: Buffer) => boolean) | null = null;
  let deliver: (() => Promise<unknown>) | null = null;
  const sockets: net.Socket[] = [];
  const server = net.createServer((near) => {
    const far = net.connect(node.clientPort, '127.0.0.1');
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}));
    far.on('data', (chunk: Buffer) => near.writable && near.write(chunk));
    near.on('data', (chunk: Buffer) => {
      if (isWanted?.(chunk) !== true) return void far.write(chunk);
      isWanted = null;
      deliver = () => (far.write(chunk), once(far, 'data'));
      near.destroy();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
  const linked = new CairnClient({ endpoints: [endpoint], routing: false });
  t.after(async () => {
    await linked.close();
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  /** Delays the first request of `call` that has the text until `later` has returned. No key may change then. */
  const assertHarmless = async (text: string, call: () => Promise<unknown>, later: () => Promise<unknown>) => {
    isWanted = (chunk) => chunk.includes(text);
    await call();
    await later();
    const before = (await node.cairn('range')).out;
    assert.ok(deliver !== null, 'a request was held back');
    await deliver();
    assert.equal((await node.cairn('range')).out, before);
  };
  // With the endpoints of a context, the command does not connect to the node's own address.
  const environment = { HOME: temporaryDirectory(t) };
  await runCli(['context', 'set', 'link', '--url', node.url, '--endpoints', endpoint], '', environment);
  const cairn = async (words: readonly string[], input = ''): Promise<void> => {
    const { code, err } = await runCli([...words, '--context', 'link'], input, environment);
    assert.equal(code, 0, err);
  };
  return { client: node.client, linked, cairn, assertHarmless };
}

for (const key of [KEY, `{etcd}${KEY}`]) {
  for (const flags of [[], ['--all']]) {
    test(`a late write of ${['restore', ...flags].join(' ')} does not undo a later change of ${key}`, async (t) => {
      const { client, cairn, assertHarmless } = await behindLink(t);
      const etcd = key === KEY ? '' : ',"etcd":{"createRevision":5,"version":1,"lease":"0"}';
      const folder = folderOf(t, new MemoryBackup().base(10, [`${put(key, VALUE, 5).slice(0, -1)}${etcd}}`]));
      const restore = () => cairn(['restore', folder, '--to', '10', ...flags]);
      await assertHarmless(VALUE, restore, () => client.put(key, 'later'));
    });
  }
}

test('a late write of import does not undo a later change', async (t) => {
  const { client, cairn, assertHarmless } = await behindLink(t);
  const load = () => cairn(['import', '-'], `{"key":"${KEY}","value":${VALUE}}\n`);
  await assertHarmless(VALUE, load, () => client.put(KEY, 'later'));
});

test('no late write of etcd import undoes a later write', async (t) => {
  const { client, linked, assertHarmless } = await behindLink(t);
  const [target, key] = [new Target(linked), Buffer.from(KEY)];
  const write = (value: string) =>
    target.put({ key, value: Buffer.from(value), createRevision: 1, modRevision: 1, version: 1, lease: 0n });
  const begin = () => target.begin('e1', 0);
  const [grant, revoke] = [() => target.grant(LEASE, 3600), () => target.revoke(LEASE)];
  await begin();
  const rows: Readonly<Record<string, readonly [() => Promise<unknown>, () => Promise<unknown>]>> = {
    put: [() => write('1'), () => write('2')],
    delete: [() => target.delete(key), () => write('3')],
    grant: [grant, revoke],
    revoke: [revoke, grant],
    abort: [() => target.beginAbort(), () => new Target(client).begin('e1', 0)],
    begin: [
      begin,
      () =>
        revoke()
          .then(() => target.delete(key))
          .then(() => target.open(0)),
    ],
  };
  for (const [name, [call, later]] of Object.entries(rows))
    await t.test(name, () => assertHarmless(target.run, call, later));
  await writeEtcd(client, changes({ open: '1' }));
});
