import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { ALL_KEYS } from '../../../src/base/key-ranges.ts';
import { deletedBy } from '../../../src/database/commands/delete-unchanged.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { deleteStep } from '../../../src/database/service/range-deletion.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { named, put, write } from '../../../sim/writing.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const GROUPS = 4;
const KEYS = Array.from({ length: 12 }, (_, i) => `job:${i + 10}`);
const RANGE = { startKey: '', endKey: null, at: null, pageLimit: 100 } as const;

/** Three nodes whose tables have the keys. Returns the service of one, and the last revision. */
async function filled(): Promise<{ world: StagedCluster; service: Service; upTo: number }> {
  const world = new StagedCluster(1, { nodes: 3, groups: GROUPS });
  await world.start();
  const { service } = world.cluster.hosts[0]!.running!.node;
  const written = await world.run(Promise.all(KEYS.map((key) => put(service, key, '1', { ttlSeconds: 3600 }))));
  assert.ok(written.every(({ code }) => code === 'ok'));
  for (const { running } of world.cluster.hosts) await world.run(running!.node.engine.flush());
  return { world, service, upTo: Math.max(...written.map(({ revision }) => revision)) };
}

/** Deletes all keys, and writes one again between the scan and the delete. */
async function deleteBesideWrite(): Promise<[deleted: number, left: string[]]> {
  const { world, service } = await filled();
  const overtaken: Pick<Service, 'openScan' | 'write' | 'partitionCount'> = {
    partitionCount: GROUPS,
    openScan: (options) => service.openScan(options),
    write(command, done) {
      assert.equal(command.kind, 'deleteUnchanged');
      void put(service, 'job:15', '2').then(() => service.write(command, done));
    },
  };
  const deletion = { ...ALL_KEYS, upTo: 0, isDry: false };
  const { deleted } = await world.run(
    deleteStep(overtaken, { monotonicMs: () => 0 }, deletion, [ALL_KEYS], { isOpen: true }),
  );
  const left = await world.run(world.cluster.client(world.cluster.hosts[1]!.name).scan(RANGE));
  assert.ok(left.kind === 'snapshot');
  world.cluster.stopAll();
  return [deleted, left.items.map(({ key }) => key)];
}

test('Rule range-deletes-spare-newer-keys: a key that is written between the scan and the delete stays', async () => {
  assert.deepEqual(await deleteBesideWrite(), [11, ['job:15']]);
});

test('a step that fails after it has deleted keys does not claim that nothing was executed', async () => {
  const { world, service } = await filled();
  const unavailable = new CairnError('unavailable', 'no leader', { extra: { deleted: 2 } });
  const step = (faults: Partial<Pick<Service, 'openScan' | 'write'>>): ReturnType<typeof deleteStep> => {
    const sound = {
      partitionCount: GROUPS,
      openScan: service.openScan.bind(service),
      write: service.write.bind(service),
    };
    const deletion = { ...ALL_KEYS, upTo: 0, isDry: false };
    return world.run(
      deleteStep({ ...sound, ...faults }, { monotonicMs: () => 0 }, deletion, [ALL_KEYS], { isOpen: true }),
    );
  };
  await assert.rejects(step({ write: (_command, done) => done(unavailable) }), {
    extra: { deleted: 2, outcome: 'unknown' },
  });
  const { deleted, lastKey, failure } = await step({
    async openScan(options) {
      const scan = await service.openScan(options);
      const read = scan.read.bind(scan);
      let pages = 0;
      scan.read = (_items, ...rest) => (pages++ === 0 ? read(1, ...rest) : Promise.reject(unavailable));
      return scan;
    },
  });
  assert.deepEqual([deleted, Buffer.from(lastKey!).toString(), failure], [1, KEYS[0], unavailable]);
  world.cluster.stopAll();
});

test('a page that fails in one partition counts the others, and counts all keys once when it is repeated', async () => {
  const { world, service, upTo } = await filled();
  const keys = KEYS.map((key) => hashKey(Buffer.from(key), GROUPS));
  const page = { kind: 'deleteUnchanged', keys, upTo } as const;
  const session = named(service, { client: new Uint8Array(16), slot: 0, sequence: 1, repeated: false });
  const full = keys[0]!.partition;
  const { proposing } = world.cluster.leaderOf(full)!.running!.node.host;
  const append = proposing.append.bind(proposing);
  proposing.append = (group, ...rest) =>
    group.partition === full ? new CairnError('disk_full', 'no space') : append(group, ...rest);
  const failed = await world.run(write(session, page));
  assert.ok(failed instanceof CairnError && failed.code === 'disk_full');
  assert.equal(deletedBy(failed), keys.filter(({ partition }) => partition !== full).length);
  proposing.append = append;
  assert.equal(deletedBy(await world.run(write(session, page))), KEYS.length);
  world.cluster.stopAll();
});
