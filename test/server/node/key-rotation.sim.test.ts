import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { keyIdText, type KeyId } from '../../../src/base/key-id.ts';
import { SILENT_LOGGER, type Logger } from '../../../src/base/logger.ts';
import { MUTATIONS, plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import type { NodeIdentity } from '../../../src/replication/cluster/members/node-identity.ts';
import { readCheckedJson } from '../../../src/encoding/codec/checked-json.ts';
import type { KeyList } from '../../../src/encoding/codec/encryption-keys.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { sleep } from '../../../src/ports/backoff.ts';
import { readFileSync } from '../../../src/ports/file-io.ts';
import { directoryKeys as keys, testKey } from '../../encoding/codec/test-keys.ts';
import { isMutation, type SimDisk } from '../../../sim/ports/sim-disk.ts';
import { SimNetwork } from '../../../sim/ports/sim-network.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { PARTITIONS, writeOldDirectory } from './format-1/old-directory.ts';
import { SimNode } from './sim-node.ts';

const [A, B, C] = [testKey(1), testKey(2), testKey(3)];
const [a, b, c] = [keyIdText(A.id), keyIdText(B.id), keyIdText(C.id)];
const MARK = 'marked';
const KEY_COUNT = 24;
const ROUND_MS = 100;
const TUNING = { targetTableSizeBytes: 2048, rotationIntervalMs: ROUND_MS };

afterEach(() => plantMutations([]));

function open(machine: SimMachine, encryptionKeys?: KeyList, options: Partial<NodeOptions> = {}): Promise<SimNode> {
  return SimNode.open(machine, { encryptionKeys, memtableSizeBytes: 64 * 1024, tuning: TUNING, ...options });
}

/** Kills the process, and starts the next one. */
function restart({ machine }: SimNode, list?: KeyList, options: Partial<NodeOptions> = {}): Promise<SimNode> {
  const next = machine.restart(machine.prng);
  return next.scheduler.run(open(next, list, options));
}

/** It can't be compressed. */
function valueOf(i: number): string {
  const prng = new Prng(i);
  return `"${MARK}${Array.from({ length: 80 }, () => prng.uint32().toString(36)).join('')}"`;
}

/** Leaves keys in several tables of level 1, in level 0, and in the log alone. */
async function fill(node: SimNode): Promise<void> {
  for (let i = 0; i < KEY_COUNT; i++) {
    assert.equal((await node.put(`${MARK}:${i}`, valueOf(i))).code, 'ok');
    if (i === 15) await node.node.engine.compact();
    if (i === 19) await node.node.engine.flush();
  }
}

async function filled(list?: KeyList): Promise<SimNode> {
  const machine = SimMachine.first(new Prng(1));
  const node = await machine.scheduler.run(open(machine, list));
  await node.run(fill(node));
  return node;
}

async function checkValues(node: SimNode): Promise<void> {
  for (let i = 0; i < KEY_COUNT; i++) assert.equal(await node.get(`${MARK}:${i}`), valueOf(i));
}

async function rotated({ node, machine }: SimNode): Promise<void> {
  for (let waits = 0; node.encryption.status().bytesLeft > 0; waits++) {
    assert.ok(waits < 10_000, 'the rotation does not end');
    await sleep(machine.clock, 5);
  }
}

function filesWith(disk: SimDisk, bytes: string | Buffer): string[] {
  return disk.paths().filter((path) => Buffer.from(readFileSync(disk.blocking, path)).includes(bytes));
}

/** Each envelope begins with them. */
function idBytes(id: KeyId): Buffer {
  return Buffer.from(keyIdText(id), 'hex');
}

/** Also after a power loss at this moment. */
function assertGone({ disk }: SimMachine, bytes: string | Buffer): void {
  const images = [1, 2, 3, 4, 5, 6].map((seed) => disk.crashImage(new Prng(seed)));
  for (const image of [disk, ...images]) assert.deepEqual(filesWith(image, bytes), [], 'old bytes stay');
}

function identityOn({ disk }: SimMachine): NodeIdentity {
  return readCheckedJson(disk.blocking, '/data/identity.json') as NodeIdentity;
}

function listening(lines: string[]): { logger: Logger } {
  const note = (_fields: object, message: string): void => void lines.push(message);
  return { logger: { ...SILENT_LOGGER, info: note, warn: note, error: note } };
}

test('a node without encryption lists no keys, also with a key that only reads', async () => {
  const node = await restart(await filled(), keys('plain', A));
  assert.deepEqual(node.node.encryption.status(), { key: 'plain', neededKeys: [], bytesLeft: 0 });
  assert.ok(!('keysInUse' in identityOn(node.machine)));
});

test('a new directory is encrypted from its first byte', async () => {
  const { node, machine } = await filled(keys(A));
  assert.deepEqual(node.localService.status().encryption, { key: a, neededKeys: [a], bytesLeft: 0 });
  assertGone(machine, MARK);
});

test('Rule no-plain-byte-stays: an idle node turns encryption on, changes its key and turns it off', async () => {
  const old = SimMachine.first(new Prng(1));
  let node = await old.scheduler.run(open(old, undefined));
  await node.run(fill(node));
  const steps = [
    { list: keys(A), key: a, during: [a], after: [a], gone: MARK },
    { list: keys(B, A), key: b, during: [b, a], after: [b], gone: idBytes(A.id) },
    { list: keys('plain', B), key: 'plain', during: [b], after: [], gone: idBytes(B.id) },
  ];
  for (const { list, key, during, after, gone } of steps) {
    const lines: string[] = [];
    node = await restart(node, list, listening(lines));
    const { encryption } = node.node;
    assert.deepEqual(encryption.status().neededKeys, during);
    assert.ok(filesWith(node.machine.disk, gone).length > 3);
    await node.run(rotated(node));
    assert.deepEqual(encryption.status(), { key, neededKeys: after, bytesLeft: 0 });
    assertGone(node.machine, gone);
    assert.equal(lines.filter((line) => line.includes('data files')).length, 2);
    await node.run(checkValues(node));
  }
  node = await restart(node);
  await node.run(checkValues(node));
});

test('Rule wrong-key-is-not-damage: a start that lacks a key names the ids, and touches nothing', async () => {
  const { machine: last } = await restart(await filled(keys(A)), keys(B, A));
  const refusals = [
    [undefined, 'no key'],
    [keys(B), `key ${b}`],
    [keys(C, A), `keys ${c}, ${a}`],
  ] as const;
  const machine = last.restart(new Prng(2));
  for (const [list, found] of refusals) {
    const message = new RegExp(`^/data is encrypted: expected keys ${a}, ${b}, found ${found}; [^\\n]*$`);
    const before = machine.disk.mutationCount;
    await assert.rejects(machine.scheduler.run(open(machine, list)), { code: 'configuration', message });
    // The test itself makes the directory.
    assert.equal(machine.disk.mutationCount, before + 1);
  }
});

test('a second rotation amid the first needs all three keys, and ends with the last', async () => {
  let node = await restart(await filled(keys(A)), keys(B, A));
  const { keyRewrite } = node.node.engine;
  const all = keyRewrite.bytesLeft;
  await node.machine.scheduler.runUntil(() => keyRewrite.bytesLeft < all);
  assert.ok(keyRewrite.bytesLeft > 0);
  node = await restart(node, keys(C, B, A));
  assert.deepEqual(node.node.encryption.status().neededKeys, [c, a, b]);
  await node.run(rotated(node));
  for (const { id } of [A, B]) assertGone(node.machine, idBytes(id));
  node = await restart(node, keys(C));
  await node.run(checkValues(node));
});

async function rotatePastReader(): Promise<void> {
  const node = await restart(await filled(), keys(A));
  const cursor = node.node.engine.cursor();
  await node.machine.scheduler.runFor(20_000);
  if (node.node.encryption.status().bytesLeft === 0) assertGone(node.machine, MARK);
  cursor.close();
  await node.run(rotated(node));
  assertGone(node.machine, MARK);
}

test('a table that a reader pins counts until it is removed', rotatePastReader);

async function rotatePastSegment(): Promise<void> {
  const node = await restart(await filled(), keys(A));
  node.machine.disk.inject({ operation: 'rename', code: 'EACCES', path: /\.log$/, times: Infinity });
  await node.machine.scheduler.runFor(20 * ROUND_MS);
  assert.equal(node.node.engine.keyRewrite.bytesLeft, 0);
  assert.ok(node.node.encryption.status().bytesLeft > 0, 'the old segments do not count');
  node.machine.disk.heal();
  await node.run(rotated(node));
  assertGone(node.machine, MARK);
}

test('a segment of the log counts until it is removed', rotatePastSegment);

test('the rewrite waits for disk space, says so once, and leaves the space of flushes alone', async () => {
  const lines: string[] = [];
  const node = await restart(await filled(), keys(A), listening(lines));
  const { disk, scheduler } = node.machine;
  const { engine } = node.node;
  disk.capacityBytes = disk.usedBytes + 20 * 1024;
  await scheduler.runFor(50 * ROUND_MS);
  assert.ok(engine.keyRewrite.bytesLeft > 0);
  assert.equal(lines.filter((line) => line.includes('key rotation is paused')).length, 1);
  disk.capacityBytes = Infinity;
  await node.run(rotated(node));
  assertGone(node.machine, MARK);
});

test('a start on a full disk refuses a new first key, and takes the old one', async () => {
  const machine = (await filled(keys(A))).machine.restart(new Prng(2));
  machine.disk.capacityBytes = machine.disk.usedBytes;
  await assert.rejects(machine.scheduler.run(open(machine, keys(B, A))), {
    code: 'disk_full',
    message: /first encryption key/,
  });
  const node = await machine.scheduler.run(open(machine, keys(A)));
  await node.run(checkValues(node));
});

test('a damaged table keeps its key listed, while the others are rewritten and compactions go on', async () => {
  const old = await filled(keys(A));
  const tables = (): string[] => node.machine.disk.paths().filter((path) => path.endsWith('.sst'));
  const lines: string[] = [];
  const damaged = old.machine.disk.paths().find((path) => path.endsWith('.sst'))!;
  old.machine.disk.flipBit(damaged, 40, 0);
  const node = await restart(old, keys(B, A), listening(lines));
  const before = tables();
  await node.machine.scheduler.runFor(20_000);
  assert.ok(lines.some((line) => line.includes('a table is damaged')));
  assert.deepEqual(node.node.encryption.status().neededKeys, [b, a]);
  assert.ok(tables().includes(damaged));
  assert.ok(before.filter((path) => !tables().includes(path)).length > 1);
  assert.ok(!node.node.engine.hasStoppedCompacting);
});

test('a node that stops amid a rotation goes on at its next start', async () => {
  let node = await restart(await filled(), keys(A));
  await node.machine.scheduler.runUntil(() => node.node.engine.stats().compactions > 0);
  await node.run(node.node.close());
  node = await restart(node, keys(A));
  await node.run(rotated(node));
  assertGone(node.machine, MARK);
  await node.run(checkValues(node));
});

test('a rotation ends while writes keep the compactions busy, and level 0 stays short', async () => {
  const node = await restart(await filled(), keys(A), { memtableSizeBytes: 32 * 1024 });
  const { engine, encryption } = node.node;
  await node.run(checkValues(node));
  for (let i = 0; encryption.status().bytesLeft > 0; i++) {
    assert.ok(i < 2000, 'the rotation does not end');
    assert.equal((await node.run(node.put(`other:${i % 50}`, valueOf(i)))).code, 'ok');
    void engine.flush();
    await node.machine.scheduler.runFor(40);
    assert.ok(engine.stats().levels[0]!.files < 12);
  }
  assertGone(node.machine, MARK);
  await node.run(checkValues(node));
});

test('a node joins a plain cluster encrypted, and changes its key without a quorum', async () => {
  const first = SimMachine.first(new Prng(1));
  const { scheduler } = first;
  const network = new SimNetwork({ scheduler, prng: new Prng(2) });
  const founder = await scheduler.run(open(first, undefined, { network: network.host('n1') }));
  await scheduler.run(founder.node.membership.start());
  await scheduler.run(fill(founder));
  const second = SimMachine.inWorld(scheduler, new Prng(3));
  const own = { nodeId: 'n2', host: 'n2', join: [{ host: 'n1', port: 9091 }] };
  const joiner = await scheduler.run(open(second, keys(A), { ...own, network: network.host('n2') }));
  await scheduler.run(joiner.node.membership.start());
  const [leading, following] = [founder, joiner].map(({ node }) => node.host.groups[0]!);
  const hasAll = (): boolean => following!.isPresent && following!.appliedIndex === leading!.appliedIndex;
  assert.ok(await scheduler.runUntil(hasAll, 60_000));
  assert.equal(joiner.node.encryption.status().bytesLeft, 0);
  assertGone(second, MARK);

  const next = second.restart(new Prng(4));
  const alone = new SimNetwork({ scheduler: next.scheduler, prng: new Prng(5) }).host('n2');
  const node = await next.scheduler.run(open(next, keys(B, A), { ...own, network: alone }));
  await node.run(rotated(node));
  assertGone(next, idBytes(A.id));
});

test('a directory of format 1 that is started with a key is upgraded and encrypted', async () => {
  const machine = SimMachine.first(new Prng(1));
  await machine.scheduler.run(writeOldDirectory(machine, ['n1']));
  assert.notDeepEqual(filesWith(machine.disk, 'cluster-map'), []);
  let node = await machine.scheduler.run(open(machine, keys(A), { partitions: PARTITIONS, upgradeData: true }));
  const names = await node.run(node.scan());
  assert.ok(names.length > 0);
  await node.run(rotated(node));
  assertGone(machine, 'cluster-map');
  node = await restart(node, keys(A), { partitions: PARTITIONS, upgradeData: true });
  assert.deepEqual(await node.run(node.scan()), names);
});

test('Rule no-plain-byte-stays: after any crash the listed keys open the directory, and the rotation ends', async () => {
  const first = (await filled(keys(A))).machine.restart(new Prng(2));
  const images: SimDisk[] = [];
  first.disk.onOperation = (operation) => {
    const isTaken = operation === 'rename' || (isMutation(operation) && first.disk.mutationCount % 6 === 0);
    if (isTaken) images.push(first.disk.crashImage(new Prng(images.length)));
  };
  await first.scheduler.run(open(first, keys(B, A)).then(rotated));
  assert.ok(images.length > 15);
  for (const [seed, image] of images.entries()) {
    const machine = SimMachine.first(new Prng(seed)).next(new Prng(seed), image);
    const listed = [B, A].filter(({ id }) => identityOn(machine).keysInUse!.includes(keyIdText(id)));
    for (const { id } of [B, A].filter((key) => !listed.includes(key))) assertGone(machine, idBytes(id));
    const node = await machine.scheduler.run(open(machine, keys(listed[0]!, ...listed.slice(1))));
    await node.run(rotated(node));
    if (listed.length > 1) assertGone(machine, idBytes(A.id));
    await node.run(checkValues(node));
  }
});

async function turnOn(): Promise<void> {
  let node = await restart(await filled(), keys(A));
  await node.run(rotated(node));
  assertGone(node.machine, MARK);
  node = await restart(node, keys(B, A));
  assert.deepEqual(identityOn(node.machine).keysInUse, [a, b]);
}

for (const [bug, scenario] of [
  ['rotation-key-not-listed', turnOn],
  ['rotation-manifest-kept', turnOn],
  ['rotation-ignores-log', rotatePastSegment],
  ['rotation-removals-unsynced', rotatePastReader],
  ['rotation-ignores-pinned-tables', rotatePastReader],
] as const) {
  test(`a planted bug is found: ${MUTATIONS[bug]}`, async () => {
    plantMutations([bug]);
    await assert.rejects(scenario(), assert.AssertionError);
  });
}
