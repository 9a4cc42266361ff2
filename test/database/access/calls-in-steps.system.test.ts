import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { CairnClient } from '../../../src/client/index.ts';
import { startFixture } from '../../server/api/http/http-fixture.ts';
import { startServer } from '../../server/api/binary/harness.ts';
import { runCli } from '../../cli/run-cli.ts';
import type { MemoryService } from '../service/memory-service.ts';
import { put } from '../../../sim/writing.ts';
import { peopledAccess, type MemoryAccess } from './memory-access.ts';

/** Deletes the keys that begin with `b`, as ann. Resolves with their number, or with the code of the error. */
type Deleter = (revision?: number) => Promise<number | string>;

/** More than a client deletes in one step. */
const ALLOWED = Array.from({ length: 1100 }, (_, i) => `b/${i}`);

/** Ann may read all keys, and write `b/`. */
function annsAccess(): MemoryAccess {
  const access = peopledAccess();
  const allow = [{ prefix: '', rights: ['read'] } as const, { prefix: 'b/', rights: ['write'] } as const];
  access.apply({ what: 'role', role: { name: 'clerk', allow } });
  return access;
}

function has(service: MemoryService, key: string): boolean {
  return service.tryGet(Buffer.from(key), 0, key.length) === 'found';
}

async function overHttp(t: TestContext): Promise<[MemoryService, Deleter]> {
  const access = annsAccess();
  const fixture = await startFixture(t, { access: access.known });
  const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${access.tokenOf('ann')}` };
  const remove: Deleter = async (revision) => {
    const body = JSON.stringify({ prefix: 'b', revision });
    const response = await fixture.fetch('/api/v1/kv/range/delete', { method: 'POST', headers, body });
    const answer = (await response.json()) as { deleted?: number; code: string };
    return answer.deleted ?? answer.code;
  };
  return [fixture.service, remove];
}

async function withClient(t: TestContext): Promise<[MemoryService, Deleter]> {
  const access = annsAccess();
  const { server, service } = await startServer(t, {}, undefined, { access: access.known });
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`], token: access.tokenOf('ann') });
  t.after(() => client.close());
  const remove: Deleter = (revision) =>
    client.deleteRange({ prefix: 'b', ...(revision !== undefined && { revision }) }).then(
      ({ deleted }) => deleted,
      (error: unknown) => (error as { code: string }).code,
    );
  return [service, remove];
}

for (const [way, start] of Object.entries({ 'over HTTP': overHttp, 'of the client': withClient })) {
  test(`a range deletion ${way} that has a forbidden key deletes none, and a newer one does not count`, async (t) => {
    const [service, remove] = await start(t);
    let revision = 0;
    for (const key of ALLOWED) ({ revision } = await put(service, key, '1'));
    await put(service, 'backup', '1');
    assert.equal(await remove(), 'forbidden');
    assert.ok(ALLOWED.every((key) => has(service, key)));
    assert.equal(await remove(revision), ALLOWED.length);
    assert.ok(has(service, 'backup'));
  });

  test(`a range deletion ${way} may be wider than the grant`, async (t) => {
    const [service, remove] = await start(t);
    for (const key of ['a', 'b/1', 'b/2', 'c']) await put(service, key, '1');
    assert.equal(await remove(), 2);
  });
}

test('a file with a forbidden key is not imported in part', async (t) => {
  const access = annsAccess();
  const { server, service } = await startServer(t, {}, undefined, { access: access.known });
  const folder = mkdtempSync(path.join(tmpdir(), 'cairn-import-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const file = path.join(folder, 'keys.ndjson');
  writeFileSync(file, ['b/1', 'c', 'b/2'].map((key) => `${JSON.stringify({ key, value: 1 })}\n`).join(''));
  const words = ['import', file, '--partial', '--batch-size', '1', '--endpoints', `127.0.0.1:${server.port}`];
  const env = { CAIRN_TOKEN: access.tokenOf('ann') };
  const refused = await runCli(words, '', env);
  assert.match(refused.err, /is not allowed to write the key "c" of line 2/);
  assert.deepEqual([refused.code, has(service, 'b/1'), has(service, 'b/2')], [5, false, false]);
  assert.deepEqual([(await runCli([...words, '--from-line', '3'], '', env)).code, has(service, 'b/2')], [0, true]);
});
