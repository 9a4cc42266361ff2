import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AssertionFailure } from '../../../../src/base/assert.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import type { Clock, Timer } from '../../../../src/ports/clock.ts';
import { RESUME_TIMEOUT_MS } from '../../../../src/replication/groups/snapshots/snapshot-header.ts';
import type { BulkSource } from '../../../../src/replication/groups/snapshots/snapshot-receiver.ts';
import {
  SnapshotStreams,
  type SnapshotStreamsOptions,
} from '../../../../src/replication/groups/snapshots/snapshot-streams.ts';
import type { ReplicaImporter } from '../../../../src/storage/engine/snapshot/replica-importer.ts';
import type { Raft } from '../../../../src/replication/raft/raft.ts';
import { encodeConfiguration } from '../../../../src/replication/raft/configuration-codec.ts';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';

const CONFIGURATION = Buffer.from(encodeConfiguration(initialConfiguration(['n1', 'n2']))).toString('hex');
const SNAPSHOT = { index: 5, term: 1, revision: 9, configIndex: 0, floor: 0, configuration: CONFIGURATION };

const unexpected = (): never => assert.fail('the test does not expect this call');
const CLOCK: Clock = { wallMs: unexpected, monotonicMs: unexpected, setTimer: unexpected, defer: unexpected };
const EMPTY_SNAPSHOT = { next: () => Promise.resolve(null), rewind: unexpected, close: () => undefined };

function streamsWith(options: Partial<SnapshotStreamsOptions>): SnapshotStreams {
  return new SnapshotStreams({
    logger: SILENT_LOGGER,
    clock: CLOCK,
    history: { floor: 0 },
    openSnapshot: () => EMPTY_SNAPSHOT,
    beginImport: unexpected,
    openBulk: unexpected,
    onReceived: unexpected,
    onSent: () => undefined,
    onFatal: assert.ifError,
    ...options,
  });
}

function groupWith(groupId: number, overrides: Partial<Raft> = {}): Group {
  const raft: Partial<Raft> = {
    configurationAt: () => ({ index: 0, configuration: initialConfiguration(['n1', 'n2']) }),
    snapshotBegun: () => undefined,
    expectsSnapshot: () => true,
    ...overrides,
  };
  return { groupId, raft } as Group;
}

function importerWith(methods: Partial<ReplicaImporter>): Promise<ReplicaImporter> {
  return Promise.resolve(methods as ReplicaImporter);
}

/**
 * Receives an empty stream for member 2. The core throws `error`. Resolves to what the sender
 * hears, or to the reason why the process ends.
 */
function received(error: Error): Promise<string> {
  return new Promise((resolve) => {
    const done = (): Promise<void> => Promise.resolve();
    const streams = streamsWith({
      beginImport: () => importerWith({ prepare: done, pauseCompactions: done, abort: done }),
      onReceived: () => {
        throw error;
      },
      onFatal: ({ message }) => resolve(`ends: ${message}`),
    });
    const source: BulkSource = {
      next: () => Promise.resolve(null),
      finish: () => resolve('taken'),
      refuse: (reason) => resolve(`refused: ${reason}`),
    };
    const group = groupWith(1, { id: 2 });
    const header = { type: 'snapshot', group: 1, from: 1, to: 2, term: 1, snapshot: SNAPSHOT };
    streams.receive(() => group, Buffer.from(JSON.stringify(header)), source);
  });
}

test('a snapshot that is not wanted now is refused', async () => {
  assert.equal(await received(new Error('busy')), 'refused: busy');
});

test('a stream that the receiver has no room for counts as not begun', async () => {
  for (const [code, expected] of [
    ['overloaded', false],
    ['unavailable', true],
  ] as const) {
    const wasBegun = await new Promise<boolean>((resolve) => {
      const streams = streamsWith({
        openBulk: () => Promise.reject(new CairnError(code, 'refused')),
        onSent: (_group, _member, begun) => resolve(begun),
      });
      streams.send(groupWith(1), 2, { nodeId: 'n2', incarnation: 'a' });
    });
    assert.equal(wasBegun, expected, code);
  }
});

test('an invariant of the core that a snapshot breaks ends the process', async () => {
  assert.equal(await received(new AssertionFailure('term 9 has one leader')), 'ends: term 9 has one leader');
});

test('two snapshots are sent at a time, and the others follow without a pause if they are still needed', async () => {
  const begun: number[] = [];
  const ends: (() => void)[] = [];
  const end = (): Promise<Uint8Array> => new Promise((resolve) => void ends.push(() => resolve(new Uint8Array(0))));
  const streams = streamsWith({
    openBulk: () => Promise.resolve({ write: () => Promise.resolve(), end, abort: () => undefined }),
  });
  for (const groupId of [1, 2, 3, 4, 5]) {
    const raft = {
      snapshotBegun: () => begun.push(groupId),
      awaitsSnapshot: () => groupId !== 3,
    };
    streams.send(groupWith(groupId, raft), 2, { nodeId: 'n2', incarnation: 'a' });
  }
  for (const expected of ['1,2', '1,2,4', '1,2,4,5']) {
    await new Promise(setImmediate);
    assert.equal(begun.join(), expected);
    ends.shift()!();
  }
});

test('Rule stalled-work-yields: a snapshot that fails passes its slot to the oldest snapshot that can succeed', async () => {
  const begun: number[] = [];
  const failures: (() => void)[] = [];
  const streams = streamsWith({
    openBulk: () => new Promise((_, reject) => void failures.push(() => reject(new CairnError('unavailable', 'no')))),
  });
  const snapshots = [
    { nodeId: 'down', isDamaged: false },
    { nodeId: 'n2', isDamaged: true },
    { nodeId: 'n2', isDamaged: true },
    { nodeId: 'down', isDamaged: false },
    { nodeId: 'n2', isDamaged: false },
  ];
  for (const [groupId, { nodeId, isDamaged }] of snapshots.entries()) {
    const raft = {
      isDamaged,
      snapshotBegun: () => begun.push(groupId),
      awaitsSnapshot: () => true,
    };
    streams.send(groupWith(groupId, raft), 2, { nodeId, incarnation: 'a' });
  }
  for (const expected of ['0,1,4', '0,1,4,3']) {
    failures.shift()!();
    await new Promise(setImmediate);
    assert.equal(begun.join(), expected);
  }
  const raft = { awaitsSnapshot: () => assert.fail('no snapshot begins after the streams have closed') };
  streams.send(groupWith(5, raft), 2, { nodeId: 'n3', incarnation: 'a' });
  streams.close();
  failures.shift()!();
  await new Promise(setImmediate);
});

test('a sender gives up an interrupted transfer when the receiver stays unreachable', async () => {
  let nowMs = 0;
  const setTimer = (delayMs: number, fire: () => void): Timer => {
    nowMs += delayMs;
    queueMicrotask(fire);
    return { cancel: unexpected };
  };
  const broken = (): Promise<never> => Promise.reject(new CairnError('unavailable', 'the connection broke'));
  let isClosed = false;
  await new Promise<void>((resolve, reject) => {
    const streams = streamsWith({
      openSnapshot: () => ({ ...EMPTY_SNAPSHOT, close: () => (isClosed = true) }),
      clock: { ...CLOCK, setTimer, monotonicMs: () => nowMs },
      openBulk: () =>
        nowMs === 0 ? Promise.resolve({ write: broken, end: broken, abort: () => undefined }) : broken(),
      onSent: () => resolve(),
      onFatal: reject,
    });
    streams.send(groupWith(1), 2, { nodeId: 'n2', incarnation: 'a' });
  });
  assert.ok(isClosed);
  assert.ok(Math.abs(nowMs - RESUME_TIMEOUT_MS) <= 1000, `${nowMs} simulated ms`);
});

test('a receiver keeps two interrupted imports, each until its timeout', async () => {
  const aborted: number[] = [];
  const expiries: (() => void)[] = [];
  let imports = 0;
  const beginImport = (): Promise<ReplicaImporter> => {
    const id = ++imports;
    return importerWith({ abort: () => Promise.resolve(void aborted.push(id)) });
  };
  const setTimer = (_delayMs: number, fire: () => void): Timer => {
    expiries.push(fire);
    return { cancel: () => undefined };
  };
  const streams = streamsWith({
    beginImport,
    clock: { ...CLOCK, setTimer },
  });
  const source: BulkSource = {
    next: () => Promise.reject(new CairnError('unavailable', 'the connection broke')),
    finish: () => undefined,
    refuse: () => undefined,
  };
  for (const group of [1, 2, 3]) {
    const header = { type: 'snapshot', group, from: 1, to: 2, term: 1, snapshot: SNAPSHOT };
    streams.receive(() => groupWith(group, { id: 2 }), Buffer.from(JSON.stringify(header)), source);
    await new Promise(setImmediate);
  }
  assert.deepEqual(aborted, [1]);
  expiries[2]!();
  assert.deepEqual(aborted, [1, 3]);
  streams.close();
  assert.deepEqual(aborted, [1, 3, 2]);
});
