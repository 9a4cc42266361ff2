// Each scene makes writes wait at one of the places that src/database/writes/README.md lists. Its clients mix a write
// that waits there with writes that need not wait, and that would pass it (run-write-order.ts).

import { CairnError } from '../../../src/base/errors.ts';
import type { BinaryClient } from '../../../src/client/client.ts';
import type { TxnRequest } from '../../../src/client/options.ts';
import type { Node } from '../../../src/server/node/node.ts';
import type { SimMachine } from '../../sim-machine.ts';
import { slowDownLog } from '../faults/slow-node.ts';
import type { ServingCluster } from './serving-cluster.ts';

/** Stores `n` in the key's value. Returns the revision, or undefined if the write has changed nothing. */
export type Write = (client: BinaryClient, key: string, n: number) => Promise<number | undefined>;

export interface Stage {
  readonly world: ServingCluster;
  /** A client for the preparations and the load of a scene. */
  readonly client: BinaryClient;
  /** All keys of the scene begin with this prefix. */
  readonly prefix: string;
  readonly keys: readonly string[];
  /** Runs `step` again and again, until the clients have ended. */
  readonly repeat: (step: () => Promise<unknown>) => void;
}

export interface Scene {
  /** The number of keys that each client writes, and the number of writes to each key. */
  readonly keyCount: number;
  readonly writesPerKey: number;
  /** The ordinary writes that the clients draw from. Default: all kinds. */
  readonly kinds?: readonly string[];
  /** The keys share a hash tag, and so a partition. */
  readonly hasOneTag?: true;
  /** One client makes all its calls in one step, and no leader moves, so the writes stay in one chain. */
  readonly isBurst?: true;
  /** Prepares the cluster. May return the write that waits, which then makes up half of the writes. */
  readonly begin: (stage: Stage) => Promise<Write | void>;
}

const FEW = { keyCount: 6, writesPerKey: 8 };
/** More writes than a connection may have in flight. */
const BURST_WRITES = 1100;
/** 60 % of a burst are patches. Together they take longer than any timeout of the leader, but less than a request may. */
const PATCH_MS = 13;
const STALLED = new CairnError('overloaded', 'the simulator has stalled writes');
const HELD = new CairnError('not_ready', 'the simulator holds all writes, as a source does for its standby');

/** The scenes of the disk come last, so that no write of another scene waits for the disk. */
export const SCENES = {
  hold: { keyCount: 20, writesPerKey: 8, begin: holdWrites },
  handover: { keyCount: 30, writesPerKey: 16, kinds: ['put', 'delete', 'delete'], begin: slowDownLogs },
  gate: { ...FEW, begin: closeGates },
  lock: { ...FEW, hasOneTag: true, begin: lockAccount },
  schema: { keyCount: 3, writesPerKey: 6, hasOneTag: true, begin: setSlowSchema },
  range: { ...FEW, hasOneTag: true, begin: fillRange },
  burst: { keyCount: 1, writesPerKey: BURST_WRITES, isBurst: true, begin: slowDownPatches },
  stall: { keyCount: 1, writesPerKey: 100, isBurst: true, begin: stallDuringBurst },
  disk: { keyCount: 40, writesPerKey: 10, begin: storeOnDisk },
  index: { ...FEW, begin: indexOnDisk },
  memory: { ...FEW, hasOneTag: true, begin: exhaustMemory },
} satisfies Record<string, Scene>;

export type SceneName = keyof typeof SCENES;

function nodesOf({ cluster }: ServingCluster): Node[] {
  return cluster.hosts.map(({ running }) => running!.node);
}

/** Returns a write that adds the put of the key to a transaction. */
function putBeside(txnOf: (n: number) => TxnRequest): Write {
  return async (client, key, n) => {
    const { success = [], ...txn } = txnOf(n);
    return (await client.txn({ ...txn, success: [...success, { put: key, value: { n } }] })).revision;
  };
}

/** Each node ends its hold by itself. */
async function holdWrites({ world, repeat }: Stage): Promise<void> {
  const { prng, scheduler } = world;
  for (const { writer } of nodesOf(world)) {
    repeat(async () => {
      writer.hold = () => HELD;
      await scheduler.sleep(prng.between(100, 400));
      writer.hold = null;
      await scheduler.sleep(prng.between(100, 400));
    });
  }
}

/**
 * The deletion of an absent key appends nothing, and waits for a ReadIndex round instead. With slow logs, many such
 * deletions meet a handover.
 */
async function slowDownLogs({ world, repeat }: Stage): Promise<void> {
  const { prng, scheduler } = world;
  for (const host of world.cluster.hosts) {
    repeat(async () => {
      const heal = slowDownLog(host, prng.pick([3, 20, 60]));
      await scheduler.sleep(prng.between(100, 400));
      heal();
    });
  }
}

async function closeGates({ world, repeat }: Stage): Promise<void> {
  const { prng, scheduler } = world;
  for (const { gate } of world.servers) {
    repeat(async () => {
      const hold = gate.hold();
      await scheduler.sleep(prng.between(10, 100));
      hold.release();
      await scheduler.sleep(prng.between(10, 100));
    });
  }
}

/** With one partition, the transfers take no lock. */
async function lockAccount({ world, client, prefix, repeat }: Stage): Promise<Write> {
  const account = `${prefix}account`;
  // A transaction locks no key in the partition that coordinates it, so the transfers differ in their other accounts.
  const transfer = (other: string): TxnRequest => ({ success: [other, account].map((put) => ({ put, value: 1 })) });
  repeat(() => client.txn(transfer(`bank:${world.prng.below(8)}`)));
  const batch: Write = async (writer, key, n) =>
    (await writer.batch([account, key].map((put) => ({ put, value: { n } }))))[1]!.revision;
  const txn = putBeside((n) => ({ success: [{ put: account, value: n }] }));
  return (writer, key, n) => (n % 2 === 0 ? batch : txn)(writer, key, n);
}

/** All clients patch one value, so they wait for the worker, and for each other's checks. */
async function setSlowSchema({ world, client, prefix }: Stage): Promise<Write> {
  const checked = `${prefix}checked`;
  const items = { allOf: Array.from({ length: 100 }, (_, i) => ({ maximum: i + 1 })) };
  const schema = JSON.stringify({ properties: { list: { items } } });
  await nodesOf(world)[0]!.schemas.set({ prefix: checked, mode: 'enforce', schema });
  await client.put(checked, { list: Array.from({ length: 2500 }, () => 0) });
  return putBeside((n) => ({ success: [{ patch: checked, changes: { n } }] }));
}

/** The range is too long to be checked within an evaluation. */
async function fillRange({ world, client, prefix }: Stage): Promise<Write> {
  const rows = `${prefix}row:`;
  let unchangedSince = 0;
  for (let batch = 0; batch < 4; batch++) {
    const puts = Array.from({ length: 100 }, (_, i) => ({ put: `${rows}${batch}:${i}`, value: 0 }));
    unchangedSince = (await client.batch(puts))[0]!.revision;
  }
  await world.scheduler.sleep(100);
  return putBeside(() => ({ compare: [{ prefix: rows, unchangedSince }] }));
}

/** The patches wait for time slices, in the client's window, and for their turn. */
async function slowDownPatches({ world, prefix }: Stage, onPatch?: () => void): Promise<Write> {
  for (const { running } of world.cluster.hosts) {
    const { idempotency } = running!.node.writer;
    const evaluate = idempotency.evaluate.bind(idempotency);
    const spend = cpuOf(running!.machine);
    idempotency.evaluate = (command, ...rest) => {
      if (command.kind === 'patch' && Buffer.from(command.key.bytes).toString().startsWith(prefix)) {
        spend(PATCH_MS);
        onPatch?.();
      }
      return evaluate(command, ...rest);
    };
  }
  return async (client, key, n) => (await client.patch(key, { n })).revision;
}

/** The client's own patches overload the leader for a moment. */
function stallDuringBurst(stage: Stage): Promise<Write> {
  const { prng, scheduler } = stage.world;
  let patchCount = 0;
  let stalledUntilMs = 0;
  for (const { host } of nodesOf(stage.world)) {
    const refusal = host.proposing.refusal.bind(host.proposing);
    host.proposing.refusal = () => (scheduler.nowMs < stalledUntilMs ? STALLED : refusal());
  }
  return slowDownPatches(stage, () => {
    if (++patchCount % 10 === 0 && patchCount < 40) stalledUntilMs = scheduler.nowMs + prng.between(20, 200);
  });
}

/** Returns a function that takes CPU time: the process reads a later time at once, and has no event until then. */
function cpuOf({ clock, events, scheduler }: SimMachine): (durationMs: number) => void {
  const idleMs = clock.monotonicMs.bind(clock);
  let busyUntilMs = 0;
  let resumption: { cancel(): void } | null = null;
  clock.monotonicMs = () => Math.max(idleMs(), busyUntilMs);
  return (durationMs) => {
    busyUntilMs = clock.monotonicMs() + durationMs;
    events.pause();
    resumption?.cancel();
    resumption = scheduler.schedule(busyUntilMs - idleMs(), () => events.resume(false));
  };
}

/** The values are large, so that each key has a block of its own. */
async function storeOnDisk({ world, client, keys }: Stage): Promise<void> {
  await Promise.all(keys.map((key) => client.put(key, { n: -1, padding: key.repeat(200) })));
  await Promise.all(nodesOf(world).map((node) => node.compact()));
}

/** The batch needs the old value of its other key, which the index covers. */
async function indexOnDisk(stage: Stage): Promise<Write> {
  const indexed = (key: string, n: number): string => `indexed:{${key}}:${n}`;
  await nodesOf(stage.world)[0]!.indexes.create('by-n', { prefix: 'indexed:', fields: ['/n'] });
  const numbers = Array.from({ length: FEW.writesPerKey }, (_, n) => n);
  await storeOnDisk({ ...stage, keys: stage.keys.flatMap((key) => numbers.map((n) => indexed(key, n))) });
  return async (client, key, n) =>
    (await client.batch([key, indexed(key, n)].map((put) => ({ put, value: { n } }))))[0]!.revision;
}

/** The transaction needs room in the memory budget for the values that it reads from disk. */
async function exhaustMemory(stage: Stage): Promise<Write> {
  const { world, prefix, repeat } = stage;
  const large = Array.from({ length: 24 }, (_, i) => `${prefix}large:${i}`);
  await storeOnDisk({ ...stage, keys: large });
  for (const { memory } of nodesOf(world)) {
    repeat(async () => {
      const share = memory.share('response');
      share.resize(memory.maxBytes);
      await world.scheduler.sleep(world.prng.between(20, 100));
      share.release();
      await world.scheduler.sleep(world.prng.between(5, 20));
    });
  }
  return putBeside(() => ({ compare: large.map((key) => ({ key, path: '/n', value: -1 })) }));
}
