import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import type { Backups } from '../../../src/streams/backup/backups.ts';
import { EncryptedTarget } from '../../../src/streams/backup/encrypted-target.ts';
import { changesName, LEASE, MARKER, partName } from '../../../src/streams/backup/format/names.ts';
import { markerAtHead, ownerOf } from '../../../src/streams/backup/ownership.ts';
import { PastState } from '../../../src/streams/backup/restore/past-state.ts';
import { planRestore } from '../../../src/streams/backup/restore/restore-plan.ts';
import { keyIdText } from '../../../src/base/key-id.ts';
import { Prng } from '../../../sim/prng.ts';
import { NO_KEYS, type KeyList } from '../../../src/encoding/codec/encryption-keys.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../sim/ports/memory-target.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { spansOf } from '../../../sim/cluster/shared-target.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const LIMIT_MS = 60_000;
const KEY = testKey(1);
const ID = keyIdText(KEY.id);
const PLAN = { address: '/backup', settings: {}, keep: '7d', baseEveryMs: 86_400_000 };

/** Three nodes. Only their backups get the keys, so that a test can take them away without a restart. */
async function start(t: TestContext, keys: KeyList) {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const shape = { nodes: 3, groups: 3, replicationFactor: 3, hasMessageFaults: false } as const;
  const files = new Map<string, Uint8Array>();
  const lists = new Map<string, KeyList>();
  const cluster: SimCluster = new SimCluster({
    scheduler,
    prng,
    swarm: { ...drawSwarm(prng), ...shape, faults: new Set<never>() },
    reached: new Reached(),
    backups: (machine) => {
      const { name } = cluster.hosts.find((host) => host.machine === machine)!;
      lists.set(name, { ...keys });
      const ports = {
        openTarget: (address: string) => Object.assign(new MemoryTarget({ files }), { address }),
        compressor: INLINE_COMPRESSOR,
      };
      return { ...ports, encryptionKeys: lists.get(name) };
    },
  });
  t.after(() => cluster.stopAll());
  const run = <T>(work: Promise<T>): Promise<T> => scheduler.run(work, LIMIT_MS);
  const until = async (isDone: () => boolean): Promise<void> => assert.ok(await scheduler.runUntil(isDone, LIMIT_MS));
  const leaderNow = (): Host | undefined => cluster.hosts.find(({ running }) => running?.node.host.meta.isServing);
  await run(cluster.startAll());
  await until(() => cluster.isWhole && leaderNow() !== undefined);
  const leader = leaderNow()!;
  return {
    files,
    scheduler,
    run,
    leader,
    others: cluster.hosts.filter((host) => host !== leader),
    give: ({ name }: Host, list: KeyList): void => void Object.assign(lists.get(name)!, list),
    async putAndCopy(key: string): Promise<void> {
      const answer = await run(cluster.client(leader.name).put(key, 'value', null));
      assert.ok(answer.kind === 'written');
      const endMs = scheduler.nowMs + LIMIT_MS;
      while ((spansOf(files).at(-1)?.to ?? 0) < answer.revision) {
        assert.ok(scheduler.nowMs < endMs, `${key} is not copied`);
        await scheduler.runFor(100);
      }
    },
  };
}

function backupsOf({ running }: Host): Backups {
  return running!.node.backups!;
}

function neededKeys({ running }: Host): readonly string[] {
  const { encryption, localService } = running!.node;
  assert.deepEqual(localService.status().encryption, encryption.status());
  return encryption.status().neededKeys;
}

function plainFiles(files: ReadonlyMap<string, Uint8Array>): string[] {
  return [...files].flatMap(([name, bytes]) => (markerAtHead(bytes) === null ? [name] : []));
}

async function restoredKeys(files: Map<string, Uint8Array>): Promise<string[]> {
  const stored = new MemoryTarget({ files });
  const options = { owner: await ownerOf(stored), key: KEY, random: new NodeRandom(), clock: new NodeClock() };
  const source = { target: new EncryptedTarget(stored, options), compressor: INLINE_COMPRESSOR };
  const everything = { startKey: new Uint8Array(0), endKey: null };
  const past = await PastState.open(await planRestore(source.target, 'newest'), source, everything);
  const keys: string[] = [];
  for (const pages of [past.unchanged(), past.lastChanges()]) {
    for await (const page of pages) for (const { key } of page) keys.push(Buffer.from(key).toString());
  }
  return keys.sort();
}

test('a start names the nodes that lack the key, and writes nothing', async (t) => {
  const { files, run, leader, others, give } = await start(t, directoryKeys(KEY));
  for (const host of others) give(host, directoryKeys(testKey(2)));
  const message = new RegExp(
    `needs encryption key ${ID} .* nodes ${others.map(({ name }) => name).join(', ')} lack it`,
  );
  for (const host of [leader, others[0]!]) {
    await assert.rejects(run(backupsOf(host).set({ ...PLAN, key: ID })), { code: 'backup_refused', message });
  }
  assert.deepEqual([files.size, await run(backupsOf(leader).status())], [0, null]);
});

test('Rule backups-keep-their-key: a node that lacks the key later says so, writes nothing, and hands the backup over', async (t) => {
  const { files, scheduler, run, leader, others, give, putAndCopy } = await start(t, directoryKeys('plain', KEY));
  const backups = backupsOf(leader);
  await run(backupsOf(others[0]!).set({ ...PLAN, key: ID }));
  await putAndCopy('a');
  assert.equal((await run(backups.status()))?.warning, null);
  for (const host of [leader, ...others]) assert.deepEqual(neededKeys(host), [ID]);

  // A new plan begins a new run, as a restart does.
  await run(backups.set({ ...PLAN, keep: '8d', key: ID }));
  for (const host of [leader, ...others]) give(host, NO_KEYS);
  await scheduler.runFor(1500);
  const before = new Map(files);
  await scheduler.runFor(1000);
  assert.deepEqual(files, before);
  assert.match((await run(backups.status()))!.progress!.trouble!, new RegExp(`node ${leader.name} lacks it`));

  for (const host of others) give(host, directoryKeys('plain', KEY));
  await putAndCopy('b');
  const status = (await run(backupsOf(others[0]!).status()))!;
  assert.notEqual(status.node, leader.name);
  assert.match(status.warning!, new RegExp(`needs encryption key ${ID} .* node ${leader.name} lacks it`));
  assert.deepEqual(plainFiles(files).sort(), [MARKER, LEASE]);
  assert.deepEqual(await restoredKeys(files), ['a', 'b']);
  await run(backups.set({ ...PLAN, address: '' }));
  assert.deepEqual(neededKeys(leader), []);
});

test('a plain backup pauses when all nodes are encrypted, and continues without a gap once plain is chosen', async (t) => {
  const { files, scheduler, run, leader, others, give, putAndCopy } = await start(t, NO_KEYS);
  const backups = backupsOf(leader);
  await run(backups.set(PLAN));
  assert.equal((await run(backups.status()))?.warning, null);
  await putAndCopy('a');
  // A new plan begins a new run, as a restart does.
  await run(backups.set({ ...PLAN, keep: '8d' }));
  for (const host of [leader, ...others]) give(host, directoryKeys(KEY));
  await scheduler.runFor(1500);
  const before = new Map(files);
  await scheduler.runFor(30_000);
  assert.deepEqual(files, before);
  assert.match((await run(backups.status()))!.progress!.trouble!, new RegExp(`is not encrypted.* --key ${ID}`));
  for (const { running } of [leader, ...others]) assert.equal(running!.node.encryption.status().refusesBackup, true);
  await assert.rejects(run(backups.set(PLAN)), {
    code: 'backup_refused',
    message: /choose an encryption key for the backup/,
  });
  await assert.rejects(run(backups.set({ ...PLAN, key: ID })), { code: 'backup_refused', message: /cannot change/ });
  await run(backups.set({ ...PLAN, key: 'plain' }));
  assert.equal((await run(backups.status()))?.warning, null);
  await putAndCopy('b');
  assert.equal(spansOf(files).length, 1);
  assert.equal(leader.running!.node.encryption.status().refusesBackup, undefined);
  await run(backups.set({ ...PLAN, address: '' }));
});

test('an omitted key stays for the same target, and another target needs a choice', async (t) => {
  const { run, leader, others } = await start(t, directoryKeys('plain', KEY));
  await run(backupsOf(leader).set({ ...PLAN, key: ID }));
  const backups = backupsOf(others[0]!);
  await run(backups.set(PLAN));
  assert.equal((await run(backups.status()))?.key, ID);
  await assert.rejects(run(backups.set({ ...PLAN, address: '/other' })), {
    code: 'backup_refused',
    message: /the running backup is encrypted, so you must choose/,
  });
});

test('a target that is emptied under a plain backup takes a key only after a stop, and without plain files', async (t) => {
  const { files, run, leader, putAndCopy } = await start(t, directoryKeys('plain', KEY));
  const backups = backupsOf(leader);
  const startWithKey = (): Promise<void> => run(backups.set({ ...PLAN, key: ID }));
  await run(backups.set(PLAN));
  await putAndCopy('a');
  files.clear();
  await assert.rejects(startWithKey(), { code: 'backup_refused', message: /runs with --key plain.* stop the backup/ });
  assert.ok(!files.has(MARKER));

  await run(backups.set({ ...PLAN, address: '' }));
  for (const name of [changesName(1, 2), partName({ begun: 1, revision: 1 }, 0)]) {
    files.clear();
    files.set(name, Buffer.from('plain'));
    await assert.rejects(startWithKey(), { code: 'backup_refused', message: /has an unencrypted backup/ });
  }
  files.clear();
  await startWithKey();
  await putAndCopy('b');
  assert.deepEqual(plainFiles(files).sort(), [MARKER, LEASE]);
  assert.deepEqual(await restoredKeys(files), ['a', 'b']);
});

test('a plain run writes nothing after a stop, nor after a start with a key', async (t) => {
  const { files, run, leader, putAndCopy } = await start(t, directoryKeys('plain', KEY));
  const backups = backupsOf(leader);
  await run(backups.set(PLAN));
  await putAndCopy('a');
  const { lease } = backups.job.assignment!.run!;
  const name = changesName(1, 2);
  await run(backups.set({ ...PLAN, address: '' }));
  await assert.rejects(run(lease.write(name, Buffer.from('plain'))), { message: /was stopped/ });
  files.clear();
  await run(backups.set({ ...PLAN, key: ID }));
  await assert.rejects(run(lease.create(name, Buffer.from('plain'))), { code: 'unavailable' });
  assert.ok(!files.has(name));
});
