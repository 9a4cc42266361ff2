import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { xxHash32 } from '../../../../src/base/hash.ts';
import { SILENT_LOGGER, type Logger } from '../../../../src/base/logger.ts';
import { MUTATIONS, plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import { Prng } from '../../../../sim/prng.ts';
import { readCheckedJson, replaceCheckedJson } from '../../../../src/encoding/codec/checked-json.ts';
import { Manifest } from '../../../../src/storage/engine/manifest/manifest.ts';
import { segmentPath } from '../../../../src/storage/log/file-names.ts';
import { ITEM_ENTRY, ITEM_HEADER_BYTES, writeItemHeader } from '../../../../src/storage/log/format.ts';
import { recoverSegments } from '../../../../src/storage/log/recovery.ts';
import { recordPayloadStart, writeRecordHeader } from '../../../../src/storage/lsm/record.ts';
import { CLUSTER_DATA, EXPIRIES, LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import type { NodeIdentity } from '../../../../src/replication/cluster/members/node-identity.ts';
import { LOWEST_VERSION } from '../../../../src/base/versions.ts';
import { logFiles } from '../../../../src/server/node/format-1/prepare.ts';
import { isOfFormat1, upgradeFormat1 } from '../../../../src/server/node/format-1/upgrade.ts';
import type { Node } from '../../../../src/server/node/node.ts';
import { readFileSync } from '../../../../src/ports/file-io.ts';
import { readExpiryKey } from '../../../../src/database/commands/expiry-rows.ts';
import { PowerLoss } from '../../../../sim/ports/power-loss.ts';
import { isMutation } from '../../../../sim/ports/sim-disk.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { SimNode } from '../sim-node.ts';
import {
  oldRow,
  PARTITIONS,
  REPLICA_IDS,
  TERM,
  VOTE,
  writeOldDirectory,
  writeSegment,
  type OldDirectory,
} from './old-directory.ts';

const ALONE = ['n1'];
const CLUSTER = ['n1', 'n2', 'n3'];
/** Several runs of expiry rows, and two segments. */
const TINY = { runBytes: 2500, segmentBytes: 1024 };

afterEach(() => plantMutations([]));

async function oldMachine(members: readonly string[]): Promise<{ machine: SimMachine; old: OldDirectory }> {
  const machine = SimMachine.first(new Prng(1));
  return { machine, old: await machine.scheduler.run(writeOldDirectory(machine, members)) };
}

function identityOn({ disk }: SimMachine): NodeIdentity {
  return readCheckedJson(disk.blocking, '/data/identity.json') as NodeIdentity;
}

async function upgrade(machine: SimMachine, logger = SILENT_LOGGER): Promise<void> {
  const { disk, clock } = machine;
  const identity = identityOn(machine);
  if (isOfFormat1(identity))
    await upgradeFormat1({ dataDir: '/data', disk, clock, logger, upgradeSizes: TINY }, identity);
}

/** Stops the machine in the middle of this change to its disk. False if the upgrade ends before. */
async function upgradeUntil(machine: SimMachine, point: number): Promise<boolean> {
  const { disk, scheduler } = machine;
  disk.onOperation = (operation) => {
    if (isMutation(operation) && disk.mutationCount === point) machine.powerOff();
  };
  const errors: unknown[] = [];
  let hasEnded = false;
  void upgrade(machine)
    .catch((error: unknown) => errors.push(error))
    .finally(() => (hasEnded = true));
  await scheduler.runUntil(() => hasEnded || disk.isOff).catch((error: unknown) => errors.push(error));
  for (const error of errors) if (!(error instanceof PowerLoss)) throw error;
  return disk.isOff;
}

/** What the release of format 1 reads: its segments, and the tables that the manifest names. */
async function oldFiles({ disk, scheduler }: SimMachine): Promise<unknown> {
  const { manifest, version } = await scheduler.run(Manifest.open(disk, '/data'));
  await scheduler.run(manifest.close());
  const paths = disk.paths().filter((path) => /\.log$|00000[1-4]\.sst$/.test(path));
  const files = paths.map((path) => [path, Buffer.from(readFileSync(disk.blocking, path)).toString('base64')]);
  return { files, tables: version.levels.map((level) => level.map(({ fileNumber }) => fileNumber)) };
}

/** Starts a node, which upgrades what is left, and compares all that it has with the old directory. */
async function checkNode(machine: SimMachine, old: OldDirectory, compacts = false): Promise<void> {
  const isAlone = old.members.length === 1;
  const states: unknown[] = [];
  const onRecovered = ({ allGroups }: Node['host']): void => {
    for (const { raft } of allGroups.slice(1)) {
      const { term, vote } = raft.hardState;
      states.push({ term, vote, lastIndex: raft.lastIndex, lastTerm: raft.termAt(raft.lastIndex) });
    }
  };
  const { node } = await SimNode.start(machine, { partitions: PARTITIONS, upgradeData: true, tuning: { onRecovered } });
  const state = { term: TERM, vote: VOTE, lastIndex: old.lastIndex, lastTerm: TERM };
  assert.deepEqual(states, [state, state]);
  assert.ok(node.log.clockBound >= old.clockBound);
  assert.equal(node.membership.map?.nodes.length, old.members.length);
  assert.equal(identityOn(machine).format, LOWEST_VERSION);
  const applied = old.versions.filter((version) => isAlone || !old.uncommitted.includes(version));
  if (compacts) await machine.scheduler.run(node.engine.compact());
  await machine.scheduler.run(checkRows(node, applied));
  const oldOnes = machine.disk.paths().filter((path) => /00000[1-7]\.sst$|00000[45]\.log$/.test(path));
  assert.deepEqual(oldOnes, []);
}

async function checkRows({ engine }: Node, versions: OldDirectory['versions']): Promise<void> {
  for (const { group, key, revision, record } of versions) {
    const space = spaceOf(REPLICA_IDS[group]!, group === 0 ? CLUSTER_DATA : USER_DATA);
    const isNewest = !versions.some((other) => other.key.equals(key) && other.revision > revision);
    const found = await engine.read(
      space,
      key,
      xxHash32(key, 0, key.length),
      isNewest && group > 0 ? LATEST : revision,
    );
    assert.deepEqual(found && [found.revision, Buffer.from(found.record)], [revision, Buffer.from(record)]);
  }
  const expiring = versions.filter(({ expiresAt }) => expiresAt > 0).sort((a, b) => a.expiresAt - b.expiresAt);
  assert.deepEqual(
    (await expiryRows(engine)).sort(),
    expiring
      .map(({ expiresAt, revision, group, key }) => `${expiresAt} ${revision} ${group - 1} ${key.toString('hex')}`)
      .sort(),
  );
}

async function expiryRows(engine: Node['engine']): Promise<string[]> {
  const spaces = REPLICA_IDS.map((replicaId) => spaceOf(replicaId, EXPIRIES));
  const row = engine.scan({ spaces, startKey: new Uint8Array(), endKey: null, at: LATEST, expiryAt: 0 });
  const rows: string[] = [];
  while (!row.seekToFirst()) await row.load();
  while (row.valid) {
    const { expiry, written, partition } = readExpiryKey(row.key, row.keyStart);
    const { value, valueStart, valueLength } = row;
    const key = value.subarray(recordPayloadStart(value, valueStart, valueLength), valueStart + valueLength);
    rows.push(`${expiry} ${written} ${partition} ${Buffer.from(key).toString('hex')}`);
    while (!row.next()) await row.load();
  }
  row.close();
  return rows;
}

/** Returns the formats that the crashes have left. The last steps come first, as planted bugs show there. */
async function crashAtEveryStep(members: readonly string[]): Promise<Set<number>> {
  const { machine: first, old } = await oldMachine(members);
  const copy = (prng: Prng): SimMachine => SimMachine.first(prng).next(prng, first.disk.crashImage(prng));
  const before = await oldFiles(copy(new Prng(1)));
  const whole = copy(new Prng(1));
  await upgradeUntil(whole, Infinity);
  const formats = new Set<number>();
  for (let point = whole.disk.mutationCount; point > 0; point--) {
    const prng = new Prng(point * 10 + members.length);
    let machine = copy(prng);
    assert.ok(await upgradeUntil(machine, point));
    // A killed process leaves changes that are visible and not durable. Then the next start loses power.
    if (prng.chance(0.4)) {
      machine = machine.restart(prng);
      await upgradeUntil(machine, prng.between(1, 12));
    }
    machine = machine.crash(prng);
    const { format } = identityOn(machine);
    formats.add(format);
    if (format === 1) assert.deepEqual(await oldFiles(machine), before, `point ${point}`);
    // With the old files intact, the next upgrade differs only in the leftovers that it removes.
    if (format !== 1 || point % 4 === 0) await checkNode(machine, old);
  }
  return formats;
}

test('a node alone upgrades at its start, keeps every version, and compacts the new tables', async () => {
  const { machine, old } = await oldMachine(ALONE);
  await checkNode(machine, old, true);
});

test('Rule upgrade-is-atomic: a member of a cluster keeps data, votes and its uncommitted tail after a crash at any step', async () => {
  const formats = await crashAtEveryStep(CLUSTER);
  assert.ok(formats.has(1) && formats.has(1.5), 'crashes before and after the commit point');
});

for (const name of Object.keys(MUTATIONS).filter((known) => known.startsWith('upgrade-')) as Mutation[]) {
  test(`the planted bug is found: ${MUTATIONS[name]}`, async () => {
    plantMutations([name]);
    await assert.rejects(crashAtEveryStep(CLUSTER));
  });
}

test('the log tells when the upgrade begins, how far it is, and when it ends', async () => {
  const { machine } = await oldMachine(ALONE);
  const lines: string[] = [];
  const logger: Logger = { ...SILENT_LOGGER, info: (_fields, message) => lines.push(message) };
  await machine.scheduler.run(upgrade(machine, logger));
  assert.match(lines.join('\n'), /from format 1 to format 2\n.*100% of the tables\n.*was upgraded to format 2$/);
});

/** The upgrade fails after `harm`, and leaves the old directory without a new file. */
async function checkRefusal(harm: (machine: SimMachine) => void, expected: RegExp): Promise<SimMachine> {
  const { machine } = await oldMachine(CLUSTER);
  const [before, paths] = [await oldFiles(machine), machine.disk.paths()];
  harm(machine);
  const harmed = machine.disk.blocking.exists('/data/CURRENT') ? await oldFiles(machine) : before;
  await assert.rejects(machine.scheduler.run(upgrade(machine)), expected);
  assert.equal(identityOn(machine).format, 1);
  if (harmed !== before) assert.deepEqual(await oldFiles(machine), harmed);
  const isNew = (path: string): boolean => !paths.includes(path) && !path.endsWith('repairs.json');
  assert.deepEqual(machine.disk.paths().filter(isNew), []);
  return machine;
}

test('too little free space is found before a file is made, and the space that it asks for is enough', async () => {
  const { machine, old } = await oldMachine(ALONE);
  let neededBytes = 0;
  const trial = SimMachine.first(new Prng(2)).next(new Prng(2), machine.disk.crashImage(new Prng(2)));
  const info: Logger['info'] = (fields) => (neededBytes ||= Number(fields['neededBytes'] ?? 0));
  await trial.scheduler.run(upgrade(trial, { ...SILENT_LOGGER, info }));

  const { disk } = machine;
  const created = disk.operationCount('create');
  disk.capacityBytes = disk.usedBytes + neededBytes / 2;
  await assert.rejects(machine.scheduler.run(upgrade(machine)), /expected 5 MiB of free space, found 2 MiB/);
  assert.equal(disk.operationCount('create'), created);
  disk.capacityBytes = disk.usedBytes + neededBytes;
  await machine.scheduler.run(upgrade(machine));
  disk.capacityBytes = Infinity;
  await checkNode(machine, old);
});

test('a disk that becomes full during the upgrade gets its space back', async () => {
  const fault = { operation: 'write', code: 'ENOSPC', path: /\.sst$/, nth: 3 } as const;
  await checkRefusal(({ disk }) => disk.inject(fault), /the disk became full.*Nothing was changed/);
});

const DAMAGE: readonly (readonly [string, (machine: SimMachine) => void, RegExp])[] = [
  ['a flipped bit in a table', ({ disk }) => disk.flipBit('/data/tables/000004.sst', 20, 1), /000004\.sst/],
  ['a flipped bit in the log', ({ disk }) => disk.flipBit('/data/log/000004.log', 600, 1), /000004\.log at offset 512/],
  ['a missing table', ({ disk }) => disk.blocking.remove('/data/tables/000002.sst'), /000002\.sst.*no such file/],
  ['a missing CURRENT', ({ disk }) => disk.blocking.remove('/data/CURRENT'), /CURRENT.*no such file/],
  [
    'a log without segments',
    ({ disk }) => [4, 5].forEach((number) => disk.blocking.remove(segmentPath('/data/log', number))),
    /segments of the log/,
  ],
  [
    'an unfinished repair',
    ({ disk }) => replaceCheckedJson(disk.blocking, '/data/repairs.json', { groups: [[1, 20]] }),
    /no group under repair, found 1/,
  ],
];
for (const [name, harm, expected] of DAMAGE) {
  test(`Rule corruption-is-detected: ${name} is refused, and the old files stay`, async () => {
    await checkRefusal(harm, new RegExp(`is damaged and can't be upgraded.*${expected.source}.*Nothing was changed`));
  });
}

test('the upgraded log counts its votes and records, which a repair by other nodes needs', async () => {
  const { machine } = await oldMachine(CLUSTER);
  await machine.scheduler.run(upgrade(machine));
  const last = logFiles(machine.disk.blocking, '/data', 'segment').at(-1)!;
  const counts: number[] = [];
  const sink = { entry: () => counts.push(0), hardState: () => undefined };
  const { voteCount, recordCount } = recoverSegments(machine.disk.blocking, '/data/log', [last - 1, last], null, sink, {
    isRepairable: true,
    maxContentsBytes: 1024,
  });
  assert.deepEqual({ voteCount, recordCount, entries: counts.length }, { voteCount: 4, recordCount: 1, entries: 6 });
});

test('an entry that its expiry rows would make too large for a log has them in a table', async () => {
  const { machine, old } = await oldMachine(ALONE);
  const record = new Uint8Array(12_000);
  const revision = old.clockBound - 1;
  writeRecordHeader(record, 0, revision + 2 ** 34, '');
  const rows = Array.from({ length: 1000 }, (_, i) => oldRow({ key: Buffer.from(`{a}${i}`.padEnd(4096)), record }));
  const item = Buffer.concat([new Uint8Array(ITEM_HEADER_BYTES), ...rows]);
  writeItemHeader(item, 0, ITEM_ENTRY, 1, 1, REPLICA_IDS[1]!, TERM, 11, revision, item.length - ITEM_HEADER_BYTES);
  const disk = machine.disk.blocking;
  for (const number of [4, 5]) disk.remove(segmentPath('/data/log', number));
  writeSegment(disk, 5, 0, old.clockBound, [[item]]);
  await machine.scheduler.run(upgrade(machine));

  const lengths: number[] = [];
  const sink = { entry: (...fields: unknown[]) => lengths.push(fields.at(-1) as number), hardState: () => undefined };
  recoverSegments(disk, '/data/log', logFiles(disk, '/data', 'segment'), null, sink);
  assert.deepEqual(lengths, [item.length - ITEM_HEADER_BYTES + rows.length]);
  const { version } = await machine.scheduler.run(Manifest.open(machine.disk, '/data'));
  assert.ok(version.levels[1]!.some(({ smallestRow, entryCount }) => smallestRow[3] === EXPIRIES && entryCount > 1000));
});
