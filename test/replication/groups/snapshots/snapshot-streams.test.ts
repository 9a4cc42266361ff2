import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AssertionFailure } from '../../../../src/base/assert.js';
import { CairnError } from '../../../../src/base/errors.js';
import { SILENT_LOGGER } from '../../../../src/base/logger.js';
import type { Clock } from '../../../../src/ports/clock.js';
import { RESUME_TIMEOUT_MS } from '../../../../src/replication/groups/snapshots/snapshot-header.js';
import type { BulkSource } from '../../../../src/replication/groups/snapshots/snapshot-receiver.js';
import { SnapshotStreams } from '../../../../src/replication/groups/snapshots/snapshot-streams.js';
import type { Engine } from '../../../../src/storage/engine/engine.js';
import { encodeConfiguration } from '../../../../src/replication/raft/configuration-codec.js';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.js';
import type { Group } from '../../../../src/replication/groups/group.js';

const CONFIGURATION = Buffer.from(encodeConfiguration(initialConfiguration(['n1', 'n2']))).toString('hex');
const UNUSED = { logger: SILENT_LOGGER, clock: {} as Clock };
const SNAPSHOT = { index: 5, term: 1, revision: 9, configIndex: 0, floor: 0, configuration: CONFIGURATION };

/**
 * Receives an empty stream for member 2. The core throws `error`. Resolves to what the sender
 * hears, or to the reason why the process ends.
 */
function received(error: Error): Promise<string> {
  return new Promise((resolve) => {
    const done = (): Promise<void> => Promise.resolve();
    const importer = { prepare: done, pauseCompactions: done, abort: done };
    const streams = new SnapshotStreams({
      engine: { replicas: { beginImport: () => Promise.resolve(importer) } } as unknown as Engine,
      ...UNUSED,
      openBulk: () => Promise.reject(new Error('not asked for')),
      onReceived: () => {
        throw error;
      },
      onSent: () => undefined,
      onFatal: ({ message }) => resolve(`ends: ${message}`),
    });
    const source: BulkSource = {
      next: () => Promise.resolve(null),
      finish: () => resolve('taken'),
      refuse: (reason) => resolve(`refused: ${reason}`),
    };
    const group = { raft: { id: 2 }, isInstalling: false } as Group;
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
      const snapshot = { next: () => Promise.resolve(null), close: () => undefined };
      const streams = new SnapshotStreams({
        engine: { replicas: { openSnapshot: () => snapshot }, history: { floor: 0 } } as unknown as Engine,
        ...UNUSED,
        openBulk: () => Promise.reject(new CairnError(code, 'refused')),
        onReceived: () => Promise.resolve(),
        onSent: (_group, _member, begun) => resolve(begun),
        onFatal: () => undefined,
      });
      const configuration = initialConfiguration(['n1', 'n2']);
      const at = { index: 0, configuration };
      const raft = {
        id: 1,
        term: 1,
        configurationAt: () => at,
        snapshotBegun: () => undefined,
        expectsSnapshot: () => true,
      };
      streams.send({ raft, groupId: 1, appliedIndex: 5 } as unknown as Group, 2, { nodeId: 'n2', incarnation: 'a' });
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
  const snapshot = { next: () => Promise.resolve(null), close: () => undefined };
  const end = (): Promise<Uint8Array> => new Promise((resolve) => void ends.push(() => resolve(new Uint8Array(0))));
  const streams = new SnapshotStreams({
    engine: { replicas: { openSnapshot: () => snapshot }, history: { floor: 0 } } as unknown as Engine,
    ...UNUSED,
    openBulk: () => Promise.resolve({ write: () => Promise.resolve(), end, abort: () => undefined }),
    onReceived: () => Promise.resolve(),
    onSent: () => undefined,
    onFatal: () => undefined,
  });
  for (const groupId of [1, 2, 3, 4, 5]) {
    const raft = {
      configurationAt: () => ({ index: 0, configuration: initialConfiguration(['n1', 'n2']) }),
      snapshotBegun: () => begun.push(groupId),
      expectsSnapshot: () => true,
      awaitsSnapshot: () => groupId !== 3,
    };
    streams.send({ raft, groupId } as unknown as Group, 2, { nodeId: 'n2', incarnation: 'a' });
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
  const streams = new SnapshotStreams({
    engine: {
      replicas: { openSnapshot: () => ({ close: () => undefined }) },
      history: { floor: 0 },
    } as unknown as Engine,
    ...UNUSED,
    openBulk: () => new Promise((_, reject) => void failures.push(() => reject(new CairnError('unavailable', 'no')))),
    onReceived: () => Promise.resolve(),
    onSent: () => undefined,
    onFatal: assert.ifError,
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
      configurationAt: () => ({ index: 0, configuration: initialConfiguration(['n1', nodeId]) }),
      snapshotBegun: () => begun.push(groupId),
      expectsSnapshot: () => true,
      awaitsSnapshot: () => true,
    };
    streams.send({ raft, groupId } as unknown as Group, 2, { nodeId, incarnation: 'a' });
  }
  for (const expected of ['0,1,4', '0,1,4,3']) {
    failures.shift()!();
    await new Promise(setImmediate);
    assert.equal(begun.join(), expected);
  }
  const raft = { awaitsSnapshot: () => assert.fail('no snapshot begins after the streams have closed') };
  streams.send({ raft, groupId: 5 } as unknown as Group, 2, { nodeId: 'n3', incarnation: 'a' });
  streams.close();
  failures.shift()!();
  await new Promise(setImmediate);
});

test('a sender gives up an interrupted transfer when the receiver stays unreachable', async () => {
  let nowMs = 0;
  const setTimer = (delayMs: number, fire: () => void): void => {
    nowMs += delayMs;
    queueMicrotask(fire);
  };
  const broken = (): Promise<never> => Promise.reject(new CairnError('unavailable', 'the connection broke'));
  let isClosed = false;
  const snapshot = { next: () => Promise.resolve(null), close: () => (isClosed = true) };
  await new Promise<void>((resolve, reject) => {
    const streams = new SnapshotStreams({
      ...UNUSED,
      engine: { replicas: { openSnapshot: () => snapshot }, history: { floor: 0 } } as unknown as Engine,
      clock: { setTimer, monotonicMs: () => nowMs } as unknown as Clock,
      openBulk: () =>
        nowMs === 0 ? Promise.resolve({ write: broken, end: broken, abort: () => undefined }) : broken(),
      onReceived: () => Promise.resolve(),
      onSent: () => resolve(),
      onFatal: reject,
    });
    const at = { index: 0, configuration: initialConfiguration(['n1', 'n2']) };
    const raft = { configurationAt: () => at, snapshotBegun: () => undefined, expectsSnapshot: () => true };
    streams.send({ raft, groupId: 1 } as unknown as Group, 2, { nodeId: 'n2', incarnation: 'a' });
  });
  assert.ok(isClosed);
  assert.ok(Math.abs(nowMs - RESUME_TIMEOUT_MS) <= 1000, `${nowMs} simulated ms`);
});

test('a receiver keeps two interrupted imports, each until its timeout', async () => {
  const aborted: number[] = [];
  const expiries: (() => void)[] = [];
  let imports = 0;
  const beginImport = (): Promise<unknown> => {
    const id = ++imports;
    return Promise.resolve({ abort: () => aborted.push(id) });
  };
  const setTimer = (_delayMs: number, fire: () => void): unknown => {
    expiries.push(fire);
    return { cancel: () => undefined };
  };
  const streams = new SnapshotStreams({
    ...UNUSED,
    engine: { replicas: { beginImport } } as unknown as Engine,
    clock: { setTimer } as unknown as Clock,
    openBulk: () => assert.fail('nothing is sent'),
    onReceived: () => assert.fail('no snapshot is complete'),
    onSent: () => undefined,
    onFatal: assert.ifError,
  });
  const source: BulkSource = {
    next: () => Promise.reject(new CairnError('unavailable', 'the connection broke')),
    finish: () => undefined,
    refuse: () => undefined,
  };
  for (const group of [1, 2, 3]) {
    const header = { type: 'snapshot', group, from: 1, to: 2, term: 1, snapshot: SNAPSHOT };
    streams.receive(() => ({ raft: { id: 2 } }) as Group, Buffer.from(JSON.stringify(header)), source);
    await new Promise(setImmediate);
  }
  assert.deepEqual(aborted, [1]);
  expiries[2]!();
  assert.deepEqual(aborted, [1, 3]);
  streams.close();
  assert.deepEqual(aborted, [1, 3, 2]);
});
