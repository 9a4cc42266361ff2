import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import { Prng } from '../../../../sim/prng.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { MARK } from '../../../../sim/checkers/encrypted-disks.ts';
import type { Reached } from '../../../../sim/cluster/reached.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { Encrypting } from '../../../../sim/cluster/encryption/encrypting.ts';
import type { FirstKey } from '../../../../sim/cluster/encryption/key-files.ts';

const SEED = 1;
const INTERVAL_MS = 20;
/** They fill more than a log segment, so that the log has a spare with their bytes. */
const KEYS = Array.from({ length: 40 }, (_, i) => `${i}:${MARK}`);
const VALUE = MARK.padEnd(3000, '.');
/** Nothing is flushed unless the test or a rotation asks for it. */
const LIMITS = { ...ROOMY, memtableSizeBytes: 512 * 1024 };
/** So many rounds of a rotation are enough, if nobody keeps its old tables. */
const ROUNDS = 10;

afterEach(() => plantMutations([]));

/** One node turns encryption on, rotates, is given a wrong key meanwhile, and turns it off. The checkers of a run look on. */
async function changeKeys(): Promise<Reached> {
  const world = new StagedCluster(SEED, { nodes: 1, groups: 1, replicationFactor: 1, limits: LIMITS });
  const { cluster, scheduler } = world;
  const host = world.host('n1');
  const prng = new Prng(SEED);
  const encrypting = new Encrypting({
    cluster,
    scheduler,
    prng,
    encryptsBackup: false,
    rotationIntervalMs: INTERVAL_MS,
  });
  const { files } = encrypting;
  const write = async (keys: readonly string[]): Promise<void> => {
    for (const key of keys) assert.equal(await world.run(world.put(host, key, VALUE)), 'ok');
  };
  /** No later record says that the last write is durable, so the start copies it. */
  const restartWith = async (first: FirstKey): Promise<void> => {
    files.removeUnneeded(host);
    files.putFirst(host, first);
    cluster.kill(host, 'exit');
    await world.run(cluster.start(host));
  };
  try {
    files.putFirst(host, 'plain');
    await world.start();
    await write(KEYS);
    await restartWith(files.keys[0]!);
    await encrypting.awaitRotations(ROUNDS * INTERVAL_MS);

    // This flush leaves spares.
    await write(KEYS);
    await world.run(host.running!.node.engine.flush());
    await write(KEYS.slice(0, 2));
    const oldFile = files.of(host);
    await restartWith(files.keys[1]!);
    await world.run(encrypting.startWithWrongKeys(host, oldFile, 'power-loss'));
    await world.until('the node is back with its key', () => host.running !== null);
    const spaces = [spaceOf(world.group(host, 0).replicaId, USER_DATA)];
    const reader = host.running!.node.engine.scan({ spaces, startKey: new Uint8Array(), endKey: null, at: LATEST });
    await scheduler.runFor(ROUNDS * INTERVAL_MS);
    reader.close();
    await encrypting.awaitRotations(ROUNDS * INTERVAL_MS);

    await restartWith('plain');
    await encrypting.finish();
    await world.until('the node is back without keys', () => cluster.isWhole);
    assert.deepEqual(files.of(host).keys, []);
    for (const key of KEYS) assert.equal(await world.run(world.get(host, key)), VALUE);
    return cluster.reached;
  } finally {
    cluster.stopAll();
  }
}

test('rule no-plain-byte-stays: a node turns encryption on, rotates its key and turns it off, and leaves no old byte', async () => {
  const reached = await changeKeys();
  assert.equal(reached.get('starts refused for a missing key'), 1);
  assert.equal(reached.get('keys removed'), 1);
  assert.ok(reached.get('disks searched for plain bytes') > 0);
  assert.ok(reached.get('nonces compared') > KEYS.length);
});

const FINDINGS: Partial<Record<Mutation, RegExp>> = {
  'cipher-nonce-repeats': /nonces-never-repeat/,
  'table-index-plain': /no-plain-byte-stays: .*\.sst has a user's bytes/,
  'log-old-spare-kept': /no-plain-byte-stays: .*\/log\//,
  'log-old-segment-recycled': /no-plain-byte-stays: .*\/log\//,
  'log-copied-in-plain': /no-plain-byte-stays: .*\.log has a user's bytes/,
  'log-old-keys-stay': /liveness: the rotation of n1 has not ended/,
  'rotation-manifest-kept': /no-plain-byte-stays: .*MANIFEST/,
  'rotation-ignores-log': /no-plain-byte-stays: .*\.log has/,
  'rotation-ignores-pinned-tables': /no-plain-byte-stays: .*\.sst has/,
  'rotation-removals-unsynced': /no-plain-byte-stays: .*the removed/,
  'rotation-key-not-listed': /wrong-key-is-not-damage/,
};

for (const [bug, finding] of Object.entries(FINDINGS)) {
  test(`the planted bug ${bug} is found`, async () => {
    plantMutations([bug as Mutation]);
    await assert.rejects(changeKeys(), finding);
  });
}
