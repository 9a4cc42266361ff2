import assert from 'node:assert/strict';
import { test } from 'node:test';
import { completeName } from '../../../src/streams/backup/format/names.ts';
import { planRestore } from '../../../src/streams/backup/restore/restore-plan.ts';
import { ownerOf } from '../../../src/streams/backup/ownership.ts';
import { MemoryBackup, put } from './backup-fixture.ts';

test('a plan has the newest complete full backup at or below the revision and the changes from there on', async () => {
  const target = new MemoryBackup()
    .base(10, [put('a', '1', 5)])
    .changes(10, 20)
    .changes(20, 30)
    .base(25, [put('a', '1', 5)], [put('b', '1', 22)])
    .changes(30, 40)
    .lines('base/0000000000000035/000001.ndjson.gz', [put('a', '1', 5)]);
  for (const [when, revision, base, parts, changes] of [
    [10, 10, 10, 1, []],
    [15, 15, 10, 1, ['10-20']],
    [24, 24, 10, 1, ['10-20', '20-30']],
    [25, 25, 25, 2, []],
    [31, 31, 25, 2, ['20-30', '30-40']],
    ['newest', 40, 25, 2, ['20-30', '30-40']],
  ] as const) {
    const plan = await planRestore(target, when);
    const files = plan.changes.map(({ from, to }) => `${from}-${to}`);
    assert.deepEqual(
      [plan.revision, plan.fullRevision, plan.parts.length, files],
      [revision, base, parts, changes],
      String(when),
    );
  }
});

test('a resumed full backup before a gap does not hide a full backup that began after the gap', async () => {
  const target = new MemoryBackup()
    .base(20, [put('a', '1', 5)])
    .changes(20, 40)
    .lines(completeName({ begun: 10, revision: 30 }), []);
  assert.equal((await planRestore(target, 35)).fullRevision, 20);
});

test('of the changes of two writers a plan has only as many as it needs', async () => {
  const target = new MemoryBackup().base(10, []);
  for (const [from, to] of [
    [10, 20],
    [12, 14],
    [15, 33],
    [20, 30],
    [30, 40],
    [33, 50],
    [40, 60],
  ] as const) {
    target.changes(from, to);
  }
  const { changes } = await planRestore(target, 'newest');
  assert.deepEqual(
    changes.map(({ from, to }) => [from, to]),
    [
      [10, 20],
      [15, 33],
      [33, 50],
      [40, 60],
    ],
  );
});

test('a revision that the backup does not have is refused with the times that it has', async () => {
  const target = new MemoryBackup()
    .base(4_096_000, [])
    .changes(4_096_000, 8_192_000)
    .changes(12_288_000, 16_384_000)
    .base(14_336_000, []);
  const spans = '2025-01-01T00:00:01.000Z to 2025-01-01T00:00:02.000Z, 2025-01-01T00:00:03.500Z to 2025-01-01T00:00:04';
  for (const when of [1, 10_000_000, 13_000_000, 16_384_001]) {
    await assert.rejects(planRestore(target, when), (error: Error & { code: string }) => {
      assert.equal(error.code, 'history_gone');
      assert.ok(error.message.includes(spans), error.message);
      const advice =
        when === 16_384_001
          ? '; that time is not backed up yet: try again in a minute, or name one of these times'
          : '';
      return error.message.endsWith(`revision ${when}${advice}`);
    });
  }
  await assert.rejects(planRestore(new MemoryBackup(), 'newest'), /not completed a full copy/);
});

test('a time means the last revision of its millisecond that can be restored', async () => {
  const target = new MemoryBackup().base(4_096_100, []).base(8_192_100, []).changes(8_192_100, 12_288_200);
  for (const [time, expected] of [
    ['01.000', 4_096_100],
    ['02.000', 8_196_095],
    ['02.500', 10_244_095],
    ['03.000', 12_288_200],
  ] as const) {
    const { revision } = await planRestore(target, { timeMs: Date.parse(`2025-01-01T00:00:${time}Z`) });
    assert.equal(revision, expected, time);
  }
  for (const time of ['00.999', '01.001', '01.999', '03.001']) {
    const when = { timeMs: Date.parse(`2025-01-01T00:00:${time}Z`) };
    await assert.rejects(planRestore(target, when), new RegExp(`not 2025-01-01T00:00:${time}Z`));
  }
});

test('a full backup that was interrupted needs the changes since it was begun, and is no use before its last instant', async () => {
  const target = new MemoryBackup().changes(5, 20).changes(20, 30);
  target.interrupted(10, 25, [put('a', '1', 5)], [put('b', '1', 22)]);
  const plan = await planRestore(target, 'newest');
  assert.deepEqual(
    [plan.fullRevision, plan.revision, plan.parts.map(({ name }) => name.slice(-27)), plan.changes.length],
    [10, 30, ['000000000010/000001.ndjson.gz', '02-0000000000000025.ndjson.gz'].map((name) => name.slice(-27)), 2],
  );
  assert.deepEqual([plan.fullCount, plan.uncounted], [1, 1]);
  await assert.rejects(planRestore(target, 24), { code: 'history_gone' });
  target.files.delete('changes/0000000000000020-0000000000000030.ndjson.gz');
  await assert.rejects(planRestore(target, 'newest'), /not completed a full copy/);
});

test('a missing part of a full backup is named', async () => {
  const target = new MemoryBackup().base(10, [put('a', '1', 5)], [put('b', '1', 5)]);
  await target.remove('base/0000000000000010/000001.ndjson.gz');
  await assert.rejects(
    planRestore(target, 10),
    /base\/0000000000000010\/000001\.ndjson\.gz: expected a file, found none/,
  );
});

test('when a part of a full backup is missing, an earlier full backup and its changes are restored', async () => {
  const target = new MemoryBackup()
    .base(10, [put('a', '1', 5)])
    .changes(10, 20, put('b', '1', 15))
    .base(20, [put('a', '1', 5)], [put('b', '1', 15)])
    .changes(20, 30);
  assert.equal((await planRestore(target, 30)).fullRevision, 20);
  await target.remove('base/0000000000000020/000002.ndjson.gz');
  const plan = await planRestore(target, 30);
  assert.equal(plan.fullRevision, 10);
  assert.deepEqual(
    plan.changes.map(({ from, to }) => [from, to]),
    [
      [10, 20],
      [20, 30],
    ],
  );
});

test('a target without a backup, or with one of another version, is refused', async () => {
  const target = new MemoryBackup();
  assert.equal((await ownerOf(target)).clusterId, 'c1');
  // As an earlier version wrote it.
  await target.write('cairn-backup.json', Buffer.from('{"version":1,"clusterId":"c0"}'));
  assert.equal((await ownerOf(target)).clusterId, 'c0');
  await target.write('cairn-backup.json', Buffer.from('{"version":2,"clusterId":"c1","id":"b1"}'));
  await assert.rejects(ownerOf(target), /version 1 or version 2 with a key, found "\{\\"version\\":2/);
  await target.write('cairn-backup.json', Buffer.from('{"vers'));
  await assert.rejects(
    ownerOf(target),
    /cairn-backup\.json is damaged or from a newer release: expected the id of .*, found "\{\\"vers"/,
  );
  await target.remove('cairn-backup.json');
  await assert.rejects(ownerOf(target), /memory has no backup: no file cairn-backup\.json/);
});

test('the newest state behind a gap is refused with the last time that can be restored', async () => {
  const target = new MemoryBackup().base(4_096_000, []).changes(4_096_000, 8_192_000).changes(12_288_000, 16_384_000);
  const message = /last time that can be restored is 2025-01-01T00:00:02.000Z\. .* --to 8192000$/;
  for (const when of ['newest', 13_000_000] as const) {
    await assert.rejects(planRestore(target, when), { code: 'history_gone', message });
  }
  assert.equal((await planRestore(target, 8_192_000)).revision, 8_192_000);
  assert.equal((await planRestore(target.base(14_336_000, []), 'newest')).revision, 16_384_000);
});

test('files that are still being written are no gap', async () => {
  const target = new MemoryBackup().base(10, []).changes(10, 20).changes(30, 40);
  target.lines('base/0000000000000070/000001.ndjson.gz', [put('a', '1', 5)]);
  const list = target.list.bind(target);
  const written = [
    [20, 30],
    [50, 60],
  ] as const;
  target.list = async (prefix) => {
    const files = await list(prefix);
    // Each listing misses one file, and shows the next.
    if (prefix === 'changes/') for (const [from, to] of written) target.changes(from, to);
    return files;
  };
  assert.equal((await planRestore(target, 'newest')).revision, 40);
});
