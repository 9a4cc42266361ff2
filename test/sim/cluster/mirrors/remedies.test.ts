// Each test provokes a warning or an error of a mirror, and then does what its text says.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { masterKey, NO_KEYS } from '../../../../src/encoding/codec/encryption-keys.ts';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { PAIR, stateOf, thirdSite } from './promotion-stories.ts';
import { Site } from '../../../../sim/cluster/mirrors/site.ts';

const STALE = { consistency: 'stale' } as const;

function encrypt(world: MirrorWorld, site: Site): Promise<void> {
  const key = masterKey(new Uint8Array(32).fill(7));
  site.moreOptions = { encryptionKeys: { writingId: key.id, keys: [key] } };
  return world.restart(site);
}

for (const kind of ['edge', 'standby'] as const) {
  test(`a plain ${kind} of an encrypted source warns, also offline, until it has a key`, () =>
    staged({ kind }, async (world) => {
      const { a, b } = world;
      assert.equal(b.status().warnings, undefined);
      await encrypt(world, a);
      await world.catchUp();
      world.cutLink();
      await world.restart(b);
      assert.match(b.status().warnings!.join(), /plain text.*--encryption-key-file/);
      await encrypt(world, b);
      assert.equal(b.status().warnings, undefined);
    }));

  test(`a new ${kind} copies nothing from an encrypted source until it has a key or chooses plain`, () =>
    staged({ kind }, async (world) => {
      const { a, b, scheduler, reached, swarm, prng } = world;
      await encrypt(world, a);
      const shared = { scheduler, reached, swarm, skewMs: 0, tuning: undefined, network: a.cluster.network };
      const c = new Site({ ...shared, name: 'c', prng: prng.fork() });
      c.following = { ...b.following!, standby: kind === 'edge' ? '' : 'c' };
      await world.run(c.start());
      await world.until('the mirror refuses', () => /--encryption-key-file/.test(c.status().error ?? ''));
      await scheduler.runFor(10_000);
      assert.equal(c.mark, 0);
      c.moreOptions = { encryptionKeys: NO_KEYS };
      await world.restart(c);
      await world.until('the mirror has its copy', () => c.mark > 0);
      assert.equal(c.status().warnings, undefined);
    }));
}

test('a mirror that has met another cluster follows again when its address is corrected', () =>
  staged({}, async (world) => {
    const { a, b, scheduler, reached, swarm, prng } = world;
    const shared = { scheduler, reached, swarm, skewMs: 0, tuning: undefined, network: a.cluster.network };
    const other = new Site({ ...shared, name: 'c', prng: prng.fork() });
    await world.run(other.start());
    b.following = { ...b.following!, endpoints: other.endpoints };
    await world.restart(b);
    await world.until('the edge has diverged', () => b.hasDiverged);
    assert.match(b.status().error!, /--mirror-from is wrong/);
    await world.put('a/1', 1);
    b.following = { ...b.following, endpoints: a.endpoints };
    await world.restart(b);
    await world.catchUp();
    assert.equal(await world.get(b, 'a/1', STALE), 1);
    other.cluster.stopAll();
  }));

test('a diverged edge counts its staleness from the promotion, and is read without its limit', () => {
  const story: Story = async (world) => {
    const edge = await thirdSite(world, '');
    edge.following = { ...edge.following!, endpoints: world.a.endpoints };
    await world.restart(edge);
    world.cutLink();
    await world.promote({ force: true });
    await world.put('a/lost', 1, { site: world.a });
    await world.pass(20_000);
    edge.following = { ...edge.following, endpoints: world.b.endpoints, maxStalenessMs: 10_000 };
    await world.restart(edge);
    await world.until('the edge has diverged', () => stateOf(edge).divergence !== null);
    assert.ok(edge.status().stalenessMs! >= 20_000);
    assert.match(edge.status().error!, /cairn export --consistency stale PREFIX/);
    await assert.rejects(world.get(edge, 'a/lost', STALE), /start it without that option/);
    edge.following = { ...edge.following, maxStalenessMs: Infinity };
    await world.restart(edge);
    assert.equal(await world.get(edge, 'a/lost', STALE), 1);
    edge.cluster.stopAll();
  };
  return staged(PAIR, story, { catchesUp: false });
});
