// The requests between the nodes of a mirror, and from a mirror to its source.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { MirrorWorld } from '../../sim/cluster/mirrors/mirror-world.ts';
import { named, put } from '../../sim/writing.ts';
import { errorOrThrow } from '../../src/base/errors.ts';
import { SourceConnection, type MirrorFields } from '../../src/streams/mirror/link.ts';
import { consisting, fenced, once, reads, type Rows } from './row.ts';
import { LOST, SlowPeers, type SimTrial } from './slow-peers.ts';

const KEYS = Array.from({ length: 8 }, (_, i) => `a/${i}`);

function pairOf(t: TestContext, mirrorNodes = 1): MirrorWorld {
  const world = new MirrorWorld({ kind: 'standby', mirrorNodes, hasSourcePartitions: true });
  t.after(() => world.end());
  return world;
}

async function putAll(world: MirrorWorld, value: number): Promise<void> {
  for (const key of KEYS) await world.put(key, value);
}

/** `later` must leave the value 2 in all keys of the site `b`. */
function rowsArriveLate(later: (world: MirrorWorld) => Promise<void>): SimTrial {
  return async (t, rpc) => {
    const world = pairOf(t, 3);
    const peers = new SlowPeers(t, world.b.cluster);
    await world.start();
    await world.until('several nodes lead partitions', () => {
      return world.b.nodes.filter(({ host }) => host.groups.some(({ isServing }) => isServing)).length > 1;
    });
    peers.wanted = { rpc };
    await putAll(world, 1);
    await world.catchUp();
    peers.wanted = null;
    await later(world);
    for (const deliver of peers.deliveries) await world.run(deliver());
    for (const key of KEYS) assert.equal(await world.get(world.b, key), 2);
  };
}

/** Keeps the first of the mirror's requests back that is wanted. Returns the list of all wanted requests, which grows. */
function delayFirst(t: TestContext, isWanted: (fields: MirrorFields) => boolean): MirrorFields[] {
  const sent: MirrorFields[] = [];
  const call = Reflect.get(SourceConnection.prototype, 'call');
  t.mock.method(
    SourceConnection.prototype,
    'call',
    function (this: SourceConnection, ...rest: Parameters<typeof call>) {
      const isFirst = isWanted(rest[0]) && sent.push(structuredClone(rest[0])) === 1;
      return isFirst ? Promise.reject(LOST) : call.apply(this, rest);
    },
  );
  return sent;
}

/** Sends a request of the site `b`, which follows `a`. Resolves when the source has responded. */
async function deliver(world: MirrorWorld, fields: MirrorFields): Promise<void> {
  const connection = await world.run(world.b.node.mirror.link!.connect());
  const { message } = await world.run(connection.call(fields, 2000).then(() => ({ message: '' }), errorOrThrow));
  assert.doesNotMatch(message, /connection|in time/);
}

const forwardedWrite: SimTrial = async (t) => {
  const world = pairOf(t);
  await world.start();
  const sent = delayFirst(t, ({ write }) => Boolean(write));
  const slot = { client: new Uint8Array(16), slot: 0, sequence: 1 };
  const attempt = async (repeated: boolean): Promise<string> =>
    (await world.run(put(named(world.b.node.service, { ...slot, repeated }), 'a/0', '1'))).code;
  assert.equal(await attempt(false), 'deadline_exceeded');
  assert.equal(sent.length, 1, 'the write was sent again');
  assert.equal(await attempt(true), 'ok');
  await world.put('a/0', 2);
  await deliver(world, sent[0]!);
  assert.equal(await world.get(world.a, 'a/0'), 2);
};

/** The request names the source's lineage, which the switch back replaces. */
const demotion: SimTrial = async (t) => {
  const world = pairOf(t);
  await world.start();
  await world.catchUp();
  const sent = delayFirst(t, ({ fence }) => Boolean(fence) && fence!.isCheck !== true);
  await world.promote();
  await world.catchUp();
  await world.promote();
  await world.catchUp();
  await deliver(world, sent[0]!);
  assert.equal((await world.run(world.a.node.mirror.role.latest())).role, 'source');
};

export const MIRROR_ROWS: Rows<SimTrial> = {
  // The purge of MIRROR_PREFIXES is a compaction.
  ...reads('peer ', ['MIRROR_CONTACT', 'MIRROR_ROLL_CALL', 'MIRROR_PREFIXES']),
  // Each row has its revision from the source, and each request has the mirror's generation.
  'peer MIRROR_ROWS': fenced(rowsArriveLate((world) => putAll(world, 2).then(() => world.catchUp()))),
  'peer MIRROR_ROWS (after a promotion)': fenced(
    rowsArriveLate((world) => world.promote().then(() => putAll(world, 2))),
  ),
  'peer MIRROR_UNDO': consisting('fenced', 'peer MIRROR_ROWS (after a promotion)'),

  // An inherited record never changes, so a late copy stores the same row again.
  ...reads('peer ', ['MIRROR_RECORDS']),

  ...reads('mirror.', ['follow', 'records']),
  // A heartbeat is not repeated, but replaced by the next. The source stores what a standby has reached.
  'mirror.beat': consisting('exactly once', 'peer SETTING'),
  'mirror.write': once(forwardedWrite),
  'mirror.fence': fenced(demotion),
};
