import assert from 'node:assert/strict';
import test from 'node:test';
import { gunzipSync } from 'node:zlib';
import { Prng } from '../../../sim/prng.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { claim } from '../../../src/streams/backup/ownership.ts';
import { Backups } from '../../../src/streams/backup/backups.ts';
import { restorable, fullBackupsOf, changesOf, type FullBackup } from '../../../src/streams/backup/format/names.ts';
import { settingsAt } from '../../../src/streams/backup/restore/past-settings.ts';
import { PastState } from '../../../src/streams/backup/restore/past-state.ts';
import { BACKUP_PLAN } from '../../../src/streams/backup/plan.ts';
import { planRestore } from '../../../src/streams/backup/restore/restore-plan.ts';
import type { BackupTuning } from '../../../src/streams/backup/write/tuning.ts';
import { revisionToMs } from '../../../src/base/times.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { putOperation } from '../../../sim/writing.ts';
import { MemoryTarget, type TargetFault } from '../../../sim/ports/memory-target.ts';

const EVERYTHING = { startKey: new Uint8Array(0), endKey: null };
const PLAN = { address: '/backup', settings: {}, keep: '7d', baseEveryMs: 3_600_000 };

interface Kept {
  readonly machine: SimMachine;
  readonly node: SimNode;
  readonly backups: Backups;
  readonly target: MemoryTarget;
  fault: TargetFault | null;
  /** Lets this much time pass. */
  pass(ms: number): Promise<void>;
  lines(prefix: string): Record<string, unknown>[];
}

/** `before`: the node is restarted, or a copy of its disk is started beside it. */
async function keep(options: Partial<NodeOptions> = {}, before?: Kept, isCopy = false): Promise<Kept> {
  const machine = isCopy
    ? copyOf(before!.machine)
    : (before?.machine.next(new Prng(2), 'exit') ?? SimMachine.first(new Prng(1)));
  const kept = { fault: before?.fault ?? null };
  const files = before?.target.files ?? new Map<string, Uint8Array>();
  const target = new MemoryTarget({ files, clock: machine.clock, fault: () => kept.fault });
  const node = await SimNode.start(machine, {
    backups: { openTarget: () => target, compressor: INLINE_COMPRESSOR },
    ...options,
  });
  await node.run(node.node.membership.start());
  return Object.assign(kept, {
    machine,
    node,
    target,
    backups: node.node.backups!,
    pass: (ms: number) => node.run(new Promise<void>((resolve) => void machine.clock.setTimer(ms, resolve)), ms + 1000),
    lines: (prefix: string) =>
      Array.from(target.files)
        .filter(([name]) => name.startsWith(prefix) && name.endsWith('.gz'))
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .flatMap(([, bytes]) => gunzipSync(bytes).toString().split('\n').filter(Boolean))
        .map((line) => JSON.parse(line) as Record<string, unknown>),
  });
}

function copyOf({ scheduler, disk }: SimMachine): SimMachine {
  const image = disk.crashImage(new Prng(3));
  return SimMachine.inWorld(scheduler, new Prng(4)).next(new Prng(5), image);
}

test('a backup has all keys as they were, and then what changes', async () => {
  const { node, backups, pass, lines } = await keep();
  await node.run(node.put('a', '1'));
  await node.run(node.put('b', '[1,\n 2]'));
  await node.run(backups.set(PLAN));
  await pass(3000);
  assert.deepEqual(
    lines('base/').map(({ key, value }) => [key, value]),
    [
      ['a', 1],
      ['b', [1, 2]],
    ],
  );
  await node.run(node.put('c', '3'));
  await node.run(node.delete('a'));
  await pass(8000);
  const changes = lines('changes/').map(({ key, value, delete: deleted }) => [key ?? deleted, value]);
  assert.deepEqual(changes, [
    ['c', 3],
    ['a', undefined],
  ]);
  assert.equal((await node.run(backups.status()))?.progress?.state, 'following');
});

test('while its target fails a backup waits, says so, and then has every change', async () => {
  const kept = await keep();
  const { node, backups, target, pass, lines } = kept;
  await node.run(backups.set(PLAN));
  await pass(3000);
  kept.fault = 'fails';
  for (let i = 0; i < 20; i++) {
    await node.run(node.put(`k${i}`, String(i)));
    await pass(1000);
  }
  const status = await node.run(backups.status());
  assert.equal(status?.progress?.state, 'trouble');
  assert.match(status?.progress?.trouble ?? '', /memory/);
  kept.fault = null;
  await pass(10_000);
  assert.deepEqual(
    lines('changes/').map(({ value }) => value),
    Array.from({ length: 20 }, (_, i) => i),
  );
  // Without a gap.
  const changes = changesOf(await target.list('changes/'));
  const [base] = fullBackupsOf(await target.list('base/'));
  assert.equal(changes[0]!.from, base!.revision);
  for (const [i, { from }] of changes.entries()) if (i > 0) assert.equal(from, changes[i - 1]!.to);
});

test('a target with the backup of another cluster is refused, and one that lost its files gets no new backup', async () => {
  const { node, backups, target, pass } = await keep();
  target.files.set('cairn-backup.json', Buffer.from('{"version":1,"clusterId":"other","id":"b2"}'));
  await assert.rejects(node.run(backups.set(PLAN)), /has the backup of cluster other/);
  target.files.set('cairn-backup.json', Buffer.from('null'));
  await assert.rejects(node.run(backups.set(PLAN)), { code: 'backup_refused', message: /found "null"/ });
  target.files.clear();
  await node.run(backups.set(PLAN));
  await pass(3000);
  await node.run(backups.set({ ...PLAN, address: '' }));
  await pass(2000);
  target.files.clear();
  assert.equal(await node.run(backups.status()), null);
});

test('when everything in its target is deleted, a backup says so, and begins anew with the next start', async () => {
  const { node, backups, target, pass } = await keep();
  await node.run(backups.set(PLAN));
  await pass(12_000);
  assert.notEqual(backups.progress?.restorableUntilMs, null);
  target.files.clear();
  await pass(12_000);
  assert.equal(backups.progress?.restorableUntilMs, null);
  assert.match(backups.progress?.trouble ?? '', /cairn-backup.json is missing/);
  assert.equal(target.files.size, 0);
  await node.run(backups.set(PLAN));
  await pass(12_000);
  assert.deepEqual([await restorableSpans(target), backups.progress?.trouble], [1, null]);
});

test('files that are written once are there again a minute after somebody has deleted them', async () => {
  const { node, backups, target, pass } = await keep();
  await node.run(backups.set(PLAN));
  await pass(3000);
  const once = [...target.files].filter(([name]) => /^(cairn-backup|settings)/.test(name));
  assert.equal(once.length, 2);
  for (const [name] of once) target.files.delete(name);
  await pass(62_000);
  assert.deepEqual(
    once.map(([name]) => target.files.get(name)),
    once.map(([, bytes]) => bytes),
  );
  assert.equal(fullBackupsOf(await target.list('base/')).length, 1);
});

for (const fault of ['fails', { slowMs: 120_000 }] as const) {
  test(`settings are kept since the time of each change, also while the target ${fault === 'fails' ? fault : 'hangs'}`, async () => {
    const kept = await keep();
    const { node, backups, target, pass } = kept;
    await node.run(backups.set(PLAN));
    await pass(3000);
    kept.fault = fault;
    const times: number[] = [];
    const allow = [{ start: '{etcd}a%25', end: '{etcd}c%FF', rights: ['read'] }] as const;
    for (const name of ['clerk', 'guest']) {
      await pass(20_000);
      await node.run(node.node.access.change('', { what: 'role', role: { name, allow } }));
      await pass(3000);
      times.push(node.node.host.now());
    }
    await pass(20_000);
    kept.fault = null;
    await pass(120_000);
    const roles = await Promise.all(times.map(async (time) => (await settingsAt(target, time)).roles));
    assert.deepEqual(
      roles.map((list) => list.map(({ name }) => name)),
      [['clerk'], ['clerk', 'guest']],
    );
    assert.deepEqual(roles[0], [{ name: 'clerk', allow }]);
  });
}

test('when its full backups or changes are deleted, a backup can be restored again at the next look', async () => {
  for (const prefix of ['base/', 'changes/']) {
    const { node, backups, target, pass } = await keep({ tuning: { backups: { maintenanceMs: 10_000 } } });
    await node.run(backups.set(PLAN));
    for (const value of ['1', '2']) {
      await node.run(node.put('a', value));
      await pass(6000);
    }
    for (const { name } of await target.list(prefix)) target.files.delete(name);
    await pass(30_000);
    const { revision } = await planRestore(target, 'newest');
    assert.equal(revisionToMs(revision), backups.progress?.restorableUntilMs);
    assert.deepEqual(await restoredValues(target), [2]);
  }
});

test('when a part of its only full backup is deleted, a backup begins one new full backup', async () => {
  const { node, backups, target, pass } = await keep({
    tuning: { backups: { maintenanceMs: 60_000, recheckMs: 10_000 } },
  });
  await node.run(node.put('a', '1'));
  await node.run(backups.set({ ...PLAN, baseEveryMs: 1_000_000 }));
  await pass(12_000);
  const [{ parts } = assert.fail('there is no base')] = fullBackupsOf(await target.list('base/'));
  const { name } = parts[0]!;
  const bytes = target.files.get(name)!;
  target.files.delete(name);
  await assert.rejects(planRestore(target, 'newest'), { code: 'corruption' });
  // The target lacks the file only until the backup has looked once.
  const read = target.read.bind(target);
  target.read = (wanted) => {
    if (wanted.endsWith('/whole.json')) target.files.set(name, bytes);
    return read(wanted);
  };
  await pass(120_000);
  assert.ok(target.files.has(name));
  assert.equal(fullBackupsOf(await target.list('base/')).length, 1);
  target.read = read;
  target.files.delete(name);
  await pass(300_000);
  assert.deepEqual(await restoredValues(target), [1]);
  assert.equal(fullBackupsOf(await target.list('base/')).length, 2);
  // If the target loses the same part again, the next full backup comes when it would come anyway.
  target.files.delete(fullBackupsOf(await target.list('base/'))[1]!.parts[0]!.name);
  await pass(300_000);
  assert.equal(fullBackupsOf(await target.list('base/')).length, 2);
  assert.equal(backups.progress?.restorableUntilMs, null);
  await pass(1_000_000);
  assert.deepEqual(await restoredValues(target), [1]);
});

test('behind a damaged incremental file, a backup begins a new full backup', async () => {
  const { node, backups, target, pass } = await keep({
    tuning: { backups: { maintenanceMs: 20_000, mergeMs: 20_000 } },
  });
  await node.run(backups.set(PLAN));
  for (const value of ['1', '2', '3']) {
    await node.run(node.put('a', value));
    await pass(6000);
  }
  const [, second] = changesOf(await target.list('changes/'));
  target.files.set(second!.name, Buffer.from('damage'));
  await assert.rejects(restoredValues(target), { code: 'corruption' });
  await pass(60_000);
  assert.deepEqual(await restoredValues(target), [3]);
  await pass(60_000);
  assert.equal(fullBackupsOf(await target.list('base/')).length, 2);
});

test('behind a damaged file, nothing newer is promised until the changes have reached the new full backup', async () => {
  const tuning = { maintenanceMs: 20_000, mergeMs: 20_000, recheckMs: 6000 };
  const { node, backups, target, pass } = await keep({ tuning: { backups: tuning } });
  await node.run(backups.set(PLAN));
  for (const value of ['1', '2', '3']) {
    await node.run(node.put('a', value));
    await pass(6000);
  }
  const [, second] = changesOf(await target.list('changes/'));
  target.files.set(second!.name, Buffer.from('damage'));
  const completeCount = async (): Promise<number> =>
    fullBackupsOf(await target.list('base/')).filter(({ isComplete }) => isComplete).length;
  while ((await completeCount()) === 1) await pass(1000);
  assert.equal(backups.progress?.restorableUntilMs, revisionToMs(second!.from));
  await node.run(node.put('a', '4'));
  await pass(6000);
  assert.equal(backups.progress?.restorableUntilMs, revisionToMs((await planRestore(target, 'newest')).revision));
});

test('while a target is not mounted, a backup waits, and then needs no new full backup', async () => {
  const { node, backups, target, pass, lines } = await keep({ tuning: { backups: { maintenanceMs: 10_000 } } });
  await node.run(backups.set(PLAN));
  await pass(12_000);
  const files = [...target.files];
  target.files.clear();
  await node.run(node.put('a', '1'));
  await pass(100_000);
  target.files.clear();
  for (const [name, bytes] of files) target.files.set(name, bytes);
  await pass(20_000);
  assert.equal(fullBackupsOf(await target.list('base/')).length, 1);
  assert.deepEqual(
    lines('changes/').map(({ value }) => value),
    [1],
  );
});

async function restorableSpans(target: MemoryTarget): Promise<number> {
  return restorable(fullBackupsOf(await target.list('base/')), changesOf(await target.list('changes/'))).length;
}

test('a plan and a target of an earlier version, which had no id, still belong together', async () => {
  const clusterId = 'c1';
  const plan = BACKUP_PLAN.decode(Buffer.from(JSON.stringify({ ...PLAN, epoch: 3 })));
  const target = new MemoryTarget();
  target.files.set('cairn-backup.json', Buffer.from(JSON.stringify({ version: 1, clusterId })));
  await claim(target, { clusterId, id: plan.id });
  await assert.rejects(claim(target, { clusterId, id: 'b2' }), /another cluster with the same nodes/);
  await assert.rejects(claim(target, { clusterId: 'c2', id: '' }), /the backup of cluster c1/);
});

test('right after a start with another target, the status tells nothing of the one before', async () => {
  const { node, backups, pass } = await keep();
  await node.run(backups.set(PLAN));
  await pass(3000);
  assert.notEqual((await node.run(backups.status()))?.progress?.restorableUntilMs, null);
  await node.run(backups.set({ ...PLAN, address: '/other' }));
  assert.equal((await node.run(backups.status()))?.progress?.restorableUntilMs, null);
});

/** How many keys are restored of a batch of 1500, which a watch tells in two parts. */
async function restoredOfLongBatch(): Promise<number> {
  const room = { maxEntryBytes: 64 * 1024, logSegmentSizeBytes: 512 * 1024 };
  const { node, backups, target, pass } = await keep({
    ...room,
    tuning: { backups: { fileMs: 0 }, ringBytes: 512 * 1024 },
  });
  await node.run(backups.set(PLAN));
  await pass(3000);
  const operations = Array.from({ length: 1500 }, (_, i) => putOperation(node.service.partitionCount, `k${i}`, '1'));
  assert.deepEqual(new Set((await node.run(node.batch(operations))).map(({ code }) => code)), new Set(['ok']));
  await pass(3000);
  const options = { target, compressor: INLINE_COMPRESSOR };
  const all = { startKey: new Uint8Array(0), endKey: null };
  return (await PastState.open(await planRestore(target, 'newest'), options, all)).changed.size;
}

test('a file has all changes of a revision, also when they come in parts', async () => {
  assert.equal(await restoredOfLongBatch(), 1500);
});

test('a backup goes on when authentication is turned on', async () => {
  const { node, backups, pass, lines } = await keep();
  await node.run(backups.set(PLAN));
  await pass(3000);
  const { access } = node.node;
  const root = { name: 'root', password: 'hash', isReset: false, key: access.newKey() };
  await node.run(access.change('', { what: 'administrator', ...root }));
  await node.run(access.change('', { what: 'enabled', isEnabled: true }));
  assert.ok(access.known.isRequired);
  await node.run(node.put('a', '1'));
  await pass(8000);
  assert.deepEqual(
    lines('changes/').map(({ key }) => key),
    ['a'],
  );
  assert.equal(backups.progress?.trouble, null);
});

/** Ends a backup until changes are lost. Resolves with what it says to be restorable while the new full backup is copied. */
async function saidBehindGap(): Promise<{ readonly before: number; readonly said: readonly number[] }> {
  const kept = await keep({ historyWindowMs: 0 });
  const { node, backups, target, pass } = kept;
  await node.run(backups.set(PLAN));
  await pass(3000);
  await node.run(node.put('a', '1'));
  await pass(8000);
  const before = backups.progress!.restorableUntilMs!;
  await node.run(backups.set({ ...PLAN, address: '' }));
  // Recent changes are kept for a minute.
  await pass(65_000);
  for (const value of ['2', '3', '4']) {
    await node.run(node.put('a', value));
    await pass(5000);
    await node.run(node.node.engine.compact());
  }
  await node.run(backups.set(PLAN));
  kept.fault = { slowMs: 1000 };
  const said: number[] = [];
  for (let i = 0; i < 300; i++) {
    await pass(100);
    if (fullBackupsOf(await node.run(target.list('base/'))).filter(({ isComplete }) => isComplete).length > 1) break;
    said.push(backups.progress?.restorableUntilMs ?? 0);
  }
  assert.ok(said.length < 300, 'the new base is whole');
  return { before, said };
}

test('Rule backups-hide-no-gap: behind a gap, a node promises nothing newer until the new full backup is complete', async () => {
  const { before, said } = await saidBehindGap();
  assert.ok(Math.max(...said) > 0);
  assert.ok(Math.max(...said) <= before, `${Math.max(...said)} is above ${before}`);
});

/**
 * The target is away for longer than the history window, and the node is restarted meanwhile. Resolves with the
 * values of a key that are in the backup.
 */
async function copiedAfterAbsence(overrides: Partial<NodeOptions> = {}): Promise<readonly unknown[]> {
  const options = { historyWindowMs: 0, ...overrides };
  let kept = await keep(options);
  await kept.node.run(kept.backups.set(PLAN));
  await kept.pass(12_000);
  kept.fault = 'fails';
  for (let i = 0; i < 20; i++) {
    if (i === 10) kept = await keep(options, kept);
    await kept.node.run(kept.node.put('a', String(i)));
    await kept.pass(5000);
    await kept.node.run(kept.node.node.engine.compact());
  }
  kept.fault = null;
  await kept.pass(20_000);
  return kept.lines('changes/').map(({ value }) => value);
}

test('old versions are kept until they are in the backup', async () => {
  const all = Array.from({ length: 20 }, (_, i) => i);
  assert.deepEqual(await copiedAfterAbsence(), all);
  // Not when the disk is nearly full, and not for ever.
  assert.ok((await copiedAfterAbsence({ tuning: { backups: { minReserves: Infinity } } })).length < all.length);
  assert.ok((await copiedAfterAbsence({ tuning: { backups: { historyMs: 10_000 } } })).length < all.length);
});

test('old versions are kept from the first second of a backup', async () => {
  const kept = await keep({ historyWindowMs: 0 });
  const { node, backups, pass, lines } = kept;
  await node.run(backups.set(PLAN));
  await pass(2000);
  const begun = node.node.host.now();
  await node.run(node.put('a', '1'));
  await node.run(node.put('a', '2'));
  await pass(100);
  await node.run(node.node.engine.compact());
  assert.ok(node.node.engine.history.keptFrom <= begun);
  await pass(8000);
  assert.deepEqual(
    lines('changes/').map(({ value }) => value),
    [1, 2],
  );
});

test('after a restart, what was written is in the backup within ten seconds', async () => {
  const before = await keep();
  await before.node.run(before.backups.set(PLAN));
  await before.pass(3000);
  const { node, pass, lines } = await keep({}, before);
  await node.run(node.put('a', '1'));
  await pass(10_000);
  assert.equal(lines('changes/').length, 1);
});

test('Rule backups-hide-no-gap: after a restart, the backup continues at the end of its last file', async () => {
  const before = await keep();
  await before.node.run(before.backups.set(PLAN));
  await before.pass(3000);
  before.fault = 'fails';
  await before.node.run(before.node.put('a', '1'));
  await before.pass(3000);
  const after = await keep({}, before);
  after.fault = null;
  await after.pass(20_000);
  assert.deepEqual(
    after.lines('changes/').map(({ key }) => key),
    ['a'],
  );
});

test('an incremental file records when a key expires', async () => {
  const { machine, node, backups, pass, lines } = await keep();
  await node.run(backups.set(PLAN));
  await pass(3000);
  const expiresAt = new Date(machine.clock.wallMs() + 3_600_000);
  await node.run(node.put('a', '1', { expiresAtMs: expiresAt.getTime() }));
  await pass(8000);
  assert.equal(lines('changes/')[0]?.['expiresAt'], expiresAt.toISOString());
});

/** How long the first full backup takes, and the next one. */
async function durationsOfFullBackups(tuning: Partial<BackupTuning>): Promise<readonly number[]> {
  const kept = await keep({ tuning: { backups: { partBytes: 1, ...tuning } } });
  const { machine, node, backups } = kept;
  const until = async (isCopying: boolean): Promise<number> => {
    assert.ok(await machine.scheduler.runUntil(() => (backups.progress?.state === 'copying') === isCopying, 700_000));
    return machine.scheduler.nowMs;
  };
  for (let i = 0; i < 30; i++) await node.run(node.put(`k${i}`, '1'));
  await node.run(backups.set({ ...PLAN, baseEveryMs: 600_000 }));
  const [first, firstEnd, next, nextEnd] = [
    await until(true),
    await until(false),
    await until(true),
    await until(false),
  ];
  assert.equal(kept.lines('base/').length, 60);
  return [firstEnd - first, nextEnd - next];
}

test('only the first full backup is copied at full speed, and others when they have taken long or the disk is nearly full', async () => {
  const [firstMs, throttleMs] = await durationsOfFullBackups({});
  assert.ok(throttleMs! > 5 * firstMs!, `${firstMs} and ${throttleMs} ms`);
  for (const tuning of [{ throttleMs: firstMs! }, { minReserves: Infinity }]) {
    const [, nextMs] = await durationsOfFullBackups(tuning);
    assert.ok(nextMs! < 3 * firstMs!, `${firstMs} and ${nextMs} ms`);
  }
});

test('all nodes are told to keep the instant of a full backup while it is copied', async () => {
  const kept = await keep({ tuning: { backups: { partBytes: 1 } } });
  const { node, backups, target, pass } = kept;
  for (let i = 0; i < 30; i++) await node.run(node.put(`k${i}`, '1'));
  await node.run(backups.set(PLAN));
  kept.fault = { slowMs: 1000 };
  await pass(12_000);
  await node.run(node.put('later', '1'));
  await pass(12_000);
  kept.fault = null;
  const { progress, copiedUpTo } = await backups.handle({ kind: 'progress' });
  const [base] = fullBackupsOf(await target.list('base/'));
  assert.ok(changesOf(await target.list('changes/')).at(-1)!.to > base!.revision);
  assert.deepEqual([progress?.state, copiedUpTo], ['copying', base!.revision]);
});

test('a backup whose target hangs says so, and an idle one does not', async () => {
  const kept = await keep();
  const { node, backups, pass } = kept;
  await node.run(backups.set(PLAN));
  await pass(100_000);
  assert.equal(await troubleOf(kept), null);
  kept.fault = { slowMs: 60_000 };
  await node.run(node.put('a', '1'));
  await pass(40_000);
  assert.match((await troubleOf(kept)) ?? '', /has made no progress for \d\d s/);
  kept.fault = null;
  await pass(40_000);
  assert.equal(await troubleOf(kept), null);
});

test('a full backup is given up when its target is full for too long, and begins anew when there is room', async () => {
  const kept = await keep({ tuning: { backups: { historyMs: 3000 } } });
  const { node, backups, target, pass } = kept;
  await node.run(node.put('a', '1'));
  await node.run(backups.set(PLAN));
  kept.fault = 'is-full';
  await pass(10_000);
  assert.equal(backups.progress?.state, 'trouble');
  kept.fault = null;
  await pass(15_000);
  const bases = fullBackupsOf(await target.list('base/'));
  assert.deepEqual(
    bases.map(({ isComplete }) => isComplete),
    [true],
  );
});

test('old files are removed while a full backup waits for room in a full target', async () => {
  const kept = await keep({ tuning: { backups: { maintenanceMs: 10_000 } } });
  const { node, backups, target, pass } = kept;
  await node.run(node.put('a', '1'));
  await node.run(backups.set({ ...PLAN, baseEveryMs: 20_000 }));
  await pass(12_000);
  kept.fault = 'is-full';
  await pass(20_000);
  assert.equal(backups.progress?.copiedKeys, 1);
  const [old, needed] = ['base/0000000000000010/whole.json', 'base/0000000000000020/whole.json'];
  for (const name of [old, needed]) target.files.set(name, Buffer.from('{}'));
  await pass(12_000);
  assert.deepEqual([target.files.has(old), target.files.has(needed)], [false, true]);
});

/** How many incremental files are left when the clock of the node has jumped two days ahead. */
async function changesAfterJump(): Promise<{ readonly before: number; readonly after: number }> {
  const { machine, node, backups, target, pass } = await keep();
  const plan = { ...PLAN, keep: '1h', baseEveryMs: 10_000 };
  await node.run(backups.set(plan));
  for (let i = 0; i < 6; i++) {
    await node.run(node.put('a', String(i)));
    await pass(6000);
  }
  await node.run(backups.set({ ...plan, address: '' }));
  await pass(2000);
  const before = changesOf(await target.list('changes/')).length;
  machine.clock.jumpWall(2 * 86_400_000);
  await node.run(backups.set(plan));
  await pass(3000);
  return { before, after: changesOf(await target.list('changes/')).length };
}

test('Rule backups-keep-their-time: a node whose clock is two days ahead removes nothing that should be kept', async () => {
  const { before, after } = await changesAfterJump();
  assert.ok(before > 3 && after >= before, `${after} of ${before} files are left`);
});

test('Rule backups-keep-their-time: nothing goes too early after a clock was 30 days ahead for a second', async () => {
  const { machine, node, backups, target, pass } = await keep({ tuning: { backups: { maintenanceMs: 10_000 } } });
  await node.run(backups.set({ ...PLAN, keep: '1h', baseEveryMs: 10_000 }));
  for (let i = 0; i < 6; i++) {
    await node.run(node.put('a', String(i)));
    await pass(6000);
  }
  const before = await target.list('');
  const aheadMs = 30 * 86_400_000;
  machine.clock.jumpWall(aheadMs);
  await pass(1000);
  machine.clock.jumpWall(-aheadMs);
  await pass(30_000);
  const left = new Set((await target.list('')).map(({ name }) => name));
  assert.deepEqual(
    before.filter(({ name }) => !left.has(name)),
    [],
  );
  assert.ok(fullBackupsOf(await target.list('base/')).length > fullBackupsOf(before).length + 1, 'new bases go on');
});

/**
 * A node is killed while it copies a full backup, and starts again. Resolves with the values that are restored then.
 * `isLong`: it is away for so long that changes are lost.
 */
async function restoredAfterInterruption(isLong = false): Promise<{ names: string[]; values: unknown[] }> {
  const options = { historyWindowMs: 0, tuning: { backups: { partBytes: 100 } } };
  let kept = await keep(options);
  for (let i = 10; i < 40; i++) await kept.node.run(kept.node.put(`k${i}`, '0'));
  kept.fault = { slowMs: 300 };
  await kept.node.run(kept.backups.set(PLAN));
  await kept.pass(5000);
  const before = [...kept.target.files.keys()].filter((name) => name.startsWith('base/'));
  assert.ok(before.length > 2 && !before.some((name) => name.includes('whole')), before.join());
  await kept.node.run(kept.node.put('k10', '1'));
  if (isLong) await kept.node.run(kept.backups.set({ ...PLAN, address: '' }));
  kept = await keep(options, kept);
  await kept.node.run(kept.node.delete('k11'));
  await kept.node.run(kept.node.put('k39', '1'));
  if (isLong) {
    await kept.pass(65_000);
    await kept.node.run(kept.node.put('k10', '2'));
    await kept.node.run(kept.node.node.engine.compact());
    await kept.node.run(kept.backups.set(PLAN));
  }
  kept.fault = null;
  await kept.pass(20_000);
  const plan = await kept.node.run(planRestore(kept.target, 'newest'));
  return { names: plan.parts.map(({ name }) => name), values: await restoredValues(kept.target) };
}

/** The values of all keys, sorted. */
async function restoredValues(target: MemoryTarget): Promise<number[]> {
  const plan = await planRestore(target, 'newest');
  const state = await PastState.open(plan, { target, compressor: INLINE_COMPRESSOR }, EVERYTHING);
  const values: number[] = [];
  for (const pages of [state.unchanged(), state.lastChanges()]) {
    for await (const page of pages) {
      for (const { value } of page) if (value !== null) values.push(Number(Buffer.from(value.bytes)));
    }
  }
  return values.sort();
}

test('a full backup that was interrupted goes on, and what has changed meanwhile is right', async () => {
  const { names, values } = await restoredAfterInterruption();
  assert.ok(names[0]!.endsWith('/000001.ndjson.gz') && /-\d{16}\.ndjson\.gz$/.test(names.at(-1)!), names.join());
  assert.deepEqual(values, [...Array.from({ length: 27 }, () => 0), 1, 1]);
});

test('behind a damaged file, a full backup that was interrupted goes on', async () => {
  const backupTuning = { maintenanceMs: 30_000, mergeMs: 30_000, recheckMs: 1000, partBytes: 100 };
  const options = { tuning: { backups: backupTuning } };
  let kept = await keep(options);
  for (let i = 10; i < 40; i++) await kept.node.run(kept.node.put(`k${i}`, '0'));
  await kept.node.run(kept.backups.set(PLAN));
  for (const value of ['1', '2', '3']) {
    await kept.node.run(kept.node.put('k10', value));
    await kept.pass(6000);
  }
  const damaged = changesOf(await kept.target.list('changes/'))[1]!;
  kept.target.files.set(damaged.name, Buffer.from('damage'));
  const newest = async (): Promise<FullBackup> => fullBackupsOf(await kept.node.run(kept.target.list('base/'))).at(-1)!;
  kept.fault = { slowMs: 300 };
  while ((await newest()).begun < damaged.to || (await newest()).parts.length < 3) await kept.pass(100);
  const { begun } = await newest();
  kept = await keep(options, kept);
  kept.fault = null;
  await kept.pass(60_000);
  const base = await newest();
  assert.deepEqual([base.begun, base.isComplete, base.revision > begun], [begun, true, true]);
  await kept.node.run(kept.node.put('k10', '4'));
  await kept.pass(6000);
  assert.deepEqual(await restoredValues(kept.target), [...Array.from({ length: 29 }, () => 0), 4]);
});

test('a full backup that was interrupted is replaced when changes from before its end are damaged', async () => {
  const options = { tuning: { backups: { maintenanceMs: 30_000, mergeMs: 30_000, recheckMs: 1000, partBytes: 100 } } };
  let kept = await keep(options);
  for (let i = 10; i < 100; i++) await kept.node.run(kept.node.put(`k${i}`, '0'));
  kept.fault = { slowMs: 300 };
  await kept.node.run(kept.backups.set(PLAN));
  for (const value of ['1', '2']) {
    await kept.node.run(kept.node.put('k10', value));
    await kept.pass(6000);
  }
  kept = await keep(options, kept);
  kept.fault = null;
  await kept.pass(20_000);
  await kept.node.run(kept.node.put('k10', '3'));
  await kept.pass(6000);
  const [base] = fullBackupsOf(await kept.target.list('base/'));
  const damaged = changesOf(await kept.target.list('changes/')).find(({ to }) => to > base!.begun)!;
  assert.ok(base!.isComplete && damaged.to <= base!.revision, `${damaged.to} ${base!.revision}`);
  kept.target.files.set(damaged.name, Buffer.from('damage'));
  await assert.rejects(restoredValues(kept.target), { code: 'corruption' });
  await kept.pass(90_000);
  assert.deepEqual(await restoredValues(kept.target), [...Array.from({ length: 89 }, () => 0), 3]);
});

test('a full backup begins anew when changes since its interruption are lost', async () => {
  const { names, values } = await restoredAfterInterruption(true);
  assert.ok(
    names.every((name) => /\/\d{6}\.ndjson\.gz$/.test(name)),
    names.join(),
  );
  assert.deepEqual(values, [...Array.from({ length: 27 }, () => 0), 1, 2]);
});

async function troubleOf({ node, backups }: Kept): Promise<string | null | undefined> {
  return (await node.run(backups.status()))?.progress?.trouble;
}

/** A copy of the node's disk is started beside it, and both write. Resolves with the values in the backup. */
async function copiedBesideCopy(): Promise<{ values: readonly unknown[]; trouble: string | null | undefined }> {
  const original = await keep();
  const write = async ({ node, pass }: Kept, values: readonly string[]): Promise<void> => {
    for (const value of values) {
      await node.run(node.put('a', value));
      await pass(6000);
    }
  };
  await original.node.run(original.backups.set(PLAN));
  await original.pass(3000);
  await write(original, ['1']);
  const copy = await keep({}, original, true);
  await write(copy, ['100', '101', '102']);
  await write(original, ['2', '3', '4']);
  const trouble = await troubleOf(copy);
  await assert.rejects(copy.node.run(copy.backups.set(PLAN)), { code: 'backup_refused' });
  assert.equal(original.backups.progress?.trouble, null);
  return { values: original.lines('changes/').map(({ value }) => value), trouble };
}

test('a copy of a node writes nothing to the backup of the original', async () => {
  const { values, trouble } = await copiedBesideCopy();
  assert.deepEqual(values, [1, 2, 3, 4]);
  assert.match(trouble ?? '', /another cluster with the same data has written to memory/);
});

test('when a copy has taken over the backup, the original writes nothing to it any more', async () => {
  let original = await keep();
  await original.node.run(original.backups.set(PLAN));
  await original.pass(3000);
  await original.node.run(original.node.put('a', '1'));
  await original.pass(12_000);
  // The copy is made at once, and the original must not renew its lease while the copy starts.
  const starting = keep({}, original, true);
  original.machine.powerOff();
  const copy = await starting;
  await copy.pass(20_000);
  await copy.node.run(copy.node.put('a', '2'));
  await copy.pass(12_000);
  original = await keep({}, original);
  await original.node.run(original.node.put('a', '100'));
  await original.pass(20_000);
  assert.match((await troubleOf(original)) ?? '', /another cluster with the same data has written to memory/);
  await copy.node.run(copy.node.put('a', '3'));
  await copy.pass(12_000);
  assert.equal(copy.backups.progress?.trouble, null);
  assert.deepEqual(
    copy.lines('changes/').map(({ value }) => value),
    [1, 2, 3],
  );
});
