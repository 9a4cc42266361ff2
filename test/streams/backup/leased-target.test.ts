import assert from 'node:assert/strict';
import test from 'node:test';
import { changesName } from '../../../src/streams/backup/format/names.ts';
import { LeasedTarget } from '../../../src/streams/backup/write/leased-target.ts';
import { DEFAULT_TUNING } from '../../../src/streams/backup/write/tuning.ts';
import { isOurs, nextLease, type BackupWriters } from '../../../src/streams/backup/write/writers.ts';
import { Prng } from '../../../sim/prng.ts';
import { MemoryTarget, type TargetFault } from '../../../sim/ports/memory-target.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';

const SECOND = 1000;

/** A target, and clusters that write to it. */
class World {
  readonly machine = SimMachine.first(new Prng(1));
  readonly files = new Map<string, Uint8Array>();

  /** A process of a cluster. */
  writer(
    writer: string,
    cluster: Cluster,
    fault: () => TargetFault | null = () => null,
    files = this.files,
  ): LeasedTarget {
    const { clock } = this.machine;
    const address = files === this.files ? 'first' : 'second';
    return new LeasedTarget({
      target: new MemoryTarget({ files, clock, fault }),
      writer,
      isOurs: (lease) => isOurs(cluster, lease),
      next: (before) => nextLease(cluster, writer, address, before),
      heard: () => cluster.heard,
      jobHold: cluster.jobHold,
      clock,
      tuning: DEFAULT_TUNING,
    });
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.machine.scheduler.run(promise, 100 * SECOND);
  }

  pass(ms: number): Promise<void> {
    return this.machine.scheduler.runFor(ms);
  }

  get nowMs(): number {
    return this.machine.scheduler.nowMs;
  }
}

/** What the meta group of a cluster knows. */
class Cluster {
  heard: string | null = null;
  readonly jobHold = {
    isPossible: true,
    reason: null as string | null,
    pass: () => (this.jobHold.reason === null ? Promise.resolve() : Promise.reject(new Error(this.jobHold.reason))),
  };
  #writers: BackupWriters | null = null;

  latest(): Promise<BackupWriters | null> {
    return Promise.resolve(this.#writers);
  }

  change(next: (writers: BackupWriters | null) => BackupWriters | null): Promise<BackupWriters | null> {
    this.#writers = next(this.#writers) ?? this.#writers;
    return Promise.resolve(this.#writers);
  }

  copy(): Cluster {
    const copy = new Cluster();
    copy.#writers = this.#writers;
    return copy;
  }
}

test('the next leader writes at once if it has heard of the one before, else when that one has been silent', async () => {
  const [world, cluster] = [new World(), new Cluster()];
  await world.run(world.writer('a', cluster).take(() => false));
  cluster.heard = 'a';
  await world.run(world.writer('b', cluster).take(() => false));
  assert.ok(world.nowMs < SECOND, `${world.nowMs}`);
  await world.run(world.writer('c', cluster).take(() => false));
  assert.ok(world.nowMs > 5 * SECOND && world.nowMs < 8 * SECOND, `${world.nowMs}`);
});

test('a target that always answers slowly is taken over too', async () => {
  const [world, cluster] = [new World(), new Cluster()];
  await world.run(world.writer('a', cluster).take(() => false));
  await world.run(world.writer('b', cluster, () => ({ slowMs: 3000 })).take(() => false));
  assert.ok(world.nowMs < 30 * SECOND, `${world.nowMs}`);
});

test('who does not lead any more stops waiting for a target', async () => {
  const [world, cluster] = [new World(), new Cluster()];
  await world.run(world.writer('a', cluster).take(() => false));
  await assert.rejects(world.run(world.writer('b', cluster).take(() => true)), { code: 'unavailable' });
  assert.ok(world.nowMs < SECOND, `${world.nowMs}`);
});

test('a leader that was replaced writes nothing until it takes the target again', async () => {
  const [world, cluster] = [new World(), new Cluster()];
  const [a, b] = [world.writer('a', cluster), world.writer('b', cluster)];
  await world.run(a.take(() => false));
  cluster.heard = 'a';
  await world.run(b.take(() => false));
  await world.pass(6 * SECOND);
  await assert.rejects(world.run(a.write('x', new Uint8Array(1))), { code: 'unavailable' });
  assert.ok(a.isLost && !a.isHeld && !b.isLost);
  await world.run(b.write('x', new Uint8Array(1)));
  cluster.heard = 'b';
  await world.run(a.take(() => false));
  await world.run(a.write('y', new Uint8Array(1)));
  assert.deepEqual([...world.files.keys()], ['lease.json', 'x', 'y']);
});

test('a copy is refused for good, also when the original is silent or its target slow', async () => {
  for (const slowMs of [0, 2000]) {
    const [world, cluster] = [new World(), new Cluster()];
    const original = world.writer('a', cluster);
    await world.run(original.take(() => false));
    const copied = cluster.copy();
    const taken = assert.rejects(
      world.writer('b', copied, () => ({ slowMs })).take(() => false),
      { code: 'backup_refused' },
    );
    for (let i = 0; i < 10; i++) {
      await world.pass(SECOND);
      await world.run(original.keep());
    }
    await world.run(taken);
    await world.pass(100 * SECOND);
    await assert.rejects(world.run(world.writer('c', copied).take(() => false)), { code: 'backup_refused' });
    assert.ok(!original.isLost);
  }
});

test('of two clusters with the same data that begin at once, one goes on', async () => {
  const [world, cluster] = [new World(), new Cluster()];
  await world.run(world.writer('a', cluster).take(() => false));
  const both = [world.writer('b', cluster.copy()), world.writer('c', cluster.copy())];
  const taken = await world.run(Promise.allSettled(both.map((each) => each.take(() => false))));
  assert.equal(taken.filter(({ status }) => status === 'fulfilled').length, 1);
});

test('a cluster knows its last lease in a target after many other leaders, which wrote elsewhere or could not', async () => {
  const [world, cluster, elsewhere] = [new World(), new Cluster(), new Map<string, Uint8Array>()];
  const lead = async (name: string, fault: TargetFault | null, files = world.files): Promise<void> => {
    await world.run(world.writer(name, cluster, () => fault, files).take(() => false));
    cluster.heard = name;
  };
  await lead('a', null);
  await lead('b', 'is-full');
  for (let i = 0; i < 300; i++) await lead(`elsewhere${i}`, null, elsewhere);
  for (let i = 0; i < 300; i++) await lead(`full${i}`, 'is-full');
  assert.match(Buffer.from(world.files.get('lease.json')!).toString(), /^{"writer":"a","beat":1}$/);
  await lead('c', null);
  assert.match(Buffer.from(world.files.get('lease.json')!).toString(), /"c"/);
  assert.ok((await cluster.latest())!.leases.length <= 100);
});

test('files can be removed from a full target', async () => {
  const [world, cluster] = [new World(), new Cluster()];
  let fault: TargetFault | null = null;
  const [a, b] = [world.writer('a', cluster, () => fault), world.writer('b', cluster, () => fault)];
  await world.run(a.take(() => false));
  await world.run(a.write('x', new Uint8Array(1)));
  await world.run(a.write('y', new Uint8Array(1)));
  fault = 'is-full';
  await world.pass(6 * SECOND);
  await assert.rejects(world.run(a.write('z', new Uint8Array(1))), { code: 'disk_full' });
  await world.run(a.remove('x'));
  // Also by the next leader.
  await world.run(b.take(() => false));
  await world.run(b.remove('y'));
  assert.deepEqual([...world.files.keys()], ['lease.json']);
  fault = null;
  await world.run(b.write('z', new Uint8Array(1)));
  assert.ok(b.isHeld);
});

test('Rule readers-notice-a-rewind: a snapshot from just before the last file is refused', async () => {
  const [world, cluster] = [new World(), new Cluster()];
  const original = world.writer('a', cluster);
  await world.run(original.take(() => false));
  const snapshot = cluster.copy();
  await world.run(original.write(changesName(1, 2), new Uint8Array(1)));
  await assert.rejects(world.run(world.writer('b', snapshot).take(() => false)), { code: 'backup_refused' });
});

test('Rule former-sources-hold-their-jobs: no file is written if a hold begins at any step of a renewal', async () => {
  for (const step of ['read of the lease', 'write of the lease']) {
    const [world, cluster] = [new World(), new Cluster()];
    const target = world.writer('a', cluster, () => ({ slowMs: 100 }));
    await world.run(target.take(() => false));
    const lease = world.files.get('lease.json');
    const written = target.write(changesName(1, 2), new Uint8Array(1));
    await world.pass(step === 'read of the lease' ? 10 : 110);
    cluster.jobHold.reason = 'a standby was promoted';
    await assert.rejects(world.run(written), /promoted/);
    await assert.rejects(world.run(target.remove('lease.json')), /promoted/);
    assert.deepEqual([...world.files.keys()], ['lease.json']);
    if (step === 'read of the lease') assert.equal(world.files.get('lease.json'), lease);
  }
});
