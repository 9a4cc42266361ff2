import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LISTED, type AccessChange } from '../../../../src/database/access/auth-config.ts';
import { Logins } from '../../../../src/database/access/logins.ts';
import type { Role } from '../../../../src/base/roles.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { revisionToMs } from '../../../../src/base/times.ts';
import type { Node } from '../../../../src/server/node/node.ts';
import type { Sinks } from '../../../../src/ports/sink.ts';
import { PLAIN_PASSWORDS } from '../../../database/access/memory-access.ts';
import { INLINE_COMPRESSOR } from '../../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../../sim/ports/memory-target.ts';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';

const PASSWORD = 'correct horse';
const HASH = `hash of ${PASSWORD}`;
const CLERK: Role = { name: 'clerk', allow: [{ prefix: 'a/', rights: ['read'] }] };
const SCHEMA = { prefix: 'b/', mode: 'enforce', schema: '{"type":"number"}' } as const;
const READ_ONLY = { code: 'read_only' };
const DAY_MS = 86_400_000;
const LATE_MIRROR = { startsMirror: false };

async function change(world: MirrorWorld, wanted: AccessChange): Promise<void> {
  await world.run(world.source.node.access.change('', wanted));
}

async function listedToken(world: MirrorWorld, user: string, lifeMs = 3_600_000): Promise<string> {
  const { access } = world.source.node;
  const createdAtMs = access.known.nowMs;
  const token = {
    id: LISTED + access.randomText(12),
    user,
    note: '',
    createdAtMs,
    expiresAtMs: createdAtMs + lifeMs,
  };
  await change(world, { what: 'token', token });
  return access.known.tokenFor(user, token.id, token.expiresAtMs);
}

/** Makes users and starts the mirror. Authentication stays off, as the clients of the world have no tokens. */
async function startWithUsers(world: MirrorWorld): Promise<void> {
  const key = world.a.node.access.newKey();
  await change(world, { what: 'administrator', name: 'root', password: HASH, isReset: false, key });
  await change(world, { what: 'role', role: CLERK });
  await change(world, { what: 'user', name: 'ann', password: HASH, roles: ['clerk'] });
  world.a.token = world.b.token = await listedToken(world, 'root');
  await world.startMirror();
}

async function login(world: MirrorWorld, { metaLeader, node }: Site): Promise<string> {
  const logins = new Logins(node.access, PLAIN_PASSWORDS, metaLeader!.machine.clock);
  return (await world.run(logins.login('ann', PASSWORD, 'here'))).token;
}

/** How a read with this token ends on each node of the site, without repetitions. */
function verdict({ nodes }: Site, token: string, key = 'a/1'): string {
  const codes = nodes.map(({ access }) => {
    try {
      return access.known.identify(token).keyRefusal('read', Buffer.from(key))?.code ?? 'ok';
    } catch (error) {
      return (error as CairnError).code;
    }
  });
  return [...new Set(codes)].join();
}

function seedsOf({ node }: Site): string[] {
  return node.access.known.set!.keys.map(({ seed }) => seed);
}

/** Also searches what was deleted or overwritten. The log is not compressed, so it shows all that was stored. */
function isOnDisk({ cluster }: Site, text: string): boolean {
  return cluster.hosts.some(({ machine }) =>
    machine.disk.remains().some(({ bytes }) => Buffer.from(bytes).includes(text)),
  );
}

function changesOf({ access, schemas, indexes, settings }: Node): (() => Promise<unknown>)[] {
  const administrator = { name: 'eve', password: HASH, isReset: true, key: access.newKey() };
  return [
    () => access.change('', { what: 'administrator', ...administrator }),
    () => access.change('root', { what: 'role', role: CLERK }),
    () => access.change('root', { what: 'no-user', name: 'ann' }),
    () => access.change('root', { what: 'key', key: access.newKey(), isOnly: true }),
    () =>
      access.handle({ kind: 'change', by: '', epoch: access.known.epoch, change: { what: 'no-user', name: 'ann' } }),
    () => schemas.set(SCHEMA),
    () => schemas.remove('none/'),
    () => schemas.handle({ kind: 'set', ...SCHEMA, epoch: schemas.known.epoch }),
    () => indexes.create('i', { prefix: '', fields: ['n'] }),
    () => indexes.remove('none'),
    () => settings.restore('any', {}),
  ];
}

test('rights hold at an edge, also offline and after a restart, and its disk has no seed and no hash', async () => {
  const story: Story = async (world) => {
    await startWithUsers(world);
    const tokens = [await login(world, world.a), await listedToken(world, 'ann')];
    await world.until('the edge knows the token', () => verdict(world.b, tokens[1]!) === 'ok');
    const secrets = [HASH, ...seedsOf(world.a)];
    for (const secret of secrets)
      assert.deepEqual([isOnDisk(world.a, secret), isOnDisk(world.b, secret)], [true, false]);
    assert.deepEqual([isOnDisk(world.b, '"clerk"'), isOnDisk(world.b, '"seed"')], [true, false]);
    world.cutLink();
    await world.restart(world.b, 'power-loss');
    await change(world, { what: 'no-user', name: 'ann' });
    await world.pass(2 * world.b.node.access.known.maxAgeMs);
    for (const token of tokens)
      assert.deepEqual([verdict(world.b, token), verdict(world.b, token, 'c/1')], ['ok', 'forbidden']);
    world.healLink();
    await world.until('the tokens end', () => tokens.every((token) => verdict(world.b, token) === 'unauthenticated'));
  };
  await staged({}, story, LATE_MIRROR);
});

/** A token of 20 seconds counts at each node of the mirror, also after `meanwhile`, and ends on time. */
async function expiresOnTime(world: MirrorWorld, meanwhile: () => unknown): Promise<void> {
  world.healLink();
  const endMs = world.scheduler.nowMs + 20_000;
  const token = await listedToken(world, 'ann', 20_000);
  await world.until('the mirror takes the token', () => verdict(world.b, token) === 'ok', 6000);
  await meanwhile();
  await world.pass(endMs - 5000 - world.scheduler.nowMs);
  assert.equal(verdict(world.b, token), 'ok');
  await world.pass(8000);
  assert.equal(verdict(world.b, token), 'unauthenticated');
}

for (const skewMs of [DAY_MS, -DAY_MS]) {
  const clock = `a day ${skewMs > 0 ? 'ahead' : 'behind'}`;
  test(`tokens expire by the source's time at a mirror that is ${clock}, also offline and after a restart`, async () => {
    const story: Story = async (world) => {
      await startWithUsers(world);
      // Each node of the mirror learns the source's time by itself.
      await world.pass(1000);
      assert.doesNotMatch(verdict(world.b, world.a.token), /unauthenticated/);
      await expiresOnTime(world, () => undefined);
      await expiresOnTime(world, () => world.cutLink());
      await expiresOnTime(world, async () => {
        world.cutLink();
        world.b.kill('exit');
        await world.pass(4000);
        await world.restart(world.b);
      });
    };
    await staged({ skewMs, mirrorNodes: skewMs > 0 ? 3 : 1 }, story, LATE_MIRROR);
  });
}

/** The clock of the source is wrong for one write. Its revisions then stay a day ahead. */
async function putRevisionsAhead(world: MirrorWorld): Promise<void> {
  const { clock } = world.a.metaLeader!.machine;
  clock.jumpWall(DAY_MS);
  await world.pass(100);
  const revision = await world.put('a/1', 1);
  clock.jumpWall(-DAY_MS);
  await world.pass(2000);
  assert.ok(revisionToMs(revision) > world.a.node.access.known.nowMs + DAY_MS / 2);
}

test('tokens expire on time at a mirror whose source has revisions far ahead of its clock', async () => {
  const story: Story = async (world) => {
    await putRevisionsAhead(world);
    await startWithUsers(world);
    await expiresOnTime(world, () => undefined);
  };
  await staged({}, story, LATE_MIRROR);
});

test('a fenced source judges tokens by its own clock, and a promoted standby forgets that of its source', async () => {
  const story: Story = async (world) => {
    const { a, b } = world;
    await putRevisionsAhead(world);
    await startWithUsers(world);
    world.cutLink();
    await world.promote({ force: true });
    assert.equal(b.node.mirror.role.state.revisionsAheadMs, undefined);
    world.healLink();
    await world.until('the old source has diverged', () => a.status().state === 'diverged');
    await world.pass(2000);
    assert.equal(verdict(a, a.token), 'ok');
  };
  await staged({ kind: 'standby' }, story, { ...LATE_MIRROR, catchesUp: false });
});

test('an offline edge counts the time for which it was suspended, and ignores a clock that is set back', async () => {
  const story: Story = async (world) => {
    await startWithUsers(world);
    const { clock } = world.b.metaLeader!.machine;
    await expiresOnTime(world, () => {
      world.cutLink();
      clock.jumpWall(-DAY_MS);
    });
    clock.jumpWall(3 * DAY_MS);
    await world.pass(2000);
    assert.equal(verdict(world.b, world.a.token), 'unauthenticated');
    world.healLink();
    await world.until('the token counts again', () => verdict(world.b, world.a.token) === 'ok', 15_000);
  };
  await staged({}, story, LATE_MIRROR);
});

test('an edge refuses logins, and each mirror all changes of rights, schemas and indexes', async () => {
  for (const kind of ['edge', 'standby'] as const) {
    const story: Story = async (world) => {
      await startWithUsers(world);
      for (const call of changesOf(world.b.node)) await assert.rejects(world.run(call()), READ_ONLY);
      if (kind === 'edge') await assert.rejects(login(world, world.b), READ_ONLY);
      else assert.equal(verdict(world.b, await login(world, world.b)), 'ok');
    };
    await staged({ kind }, story, LATE_MIRROR);
  }
});

test('tokens and schemas go on after a promotion there and back, and no seed leaves its cluster', async () => {
  const story: Story = async (world) => {
    await startWithUsers(world);
    await world.run(world.a.node.schemas.set(SCHEMA));
    const tokens: string[] = [];
    for (let round = 0; round < 2; round++) {
      tokens.push(await login(world, world.source), await login(world, world.mirror), await listedToken(world, 'ann'));
      await world.catchUp();
      await world.promote();
      await assert.rejects(world.put('b/1', 'no number'), { code: 'schema_violation' });
      await assert.rejects(world.run(world.mirror.node.schemas.remove('b/')), READ_ONLY);
      const isKnown = (token: string): boolean => [world.a, world.b].every((site) => verdict(site, token) === 'ok');
      await world.until('all tokens count at both sites', () => tokens.every(isKnown));
    }
    assert.deepEqual(
      [isOnDisk(world.b, seedsOf(world.a)[0]!), isOnDisk(world.a, seedsOf(world.b)[0]!)],
      [false, false],
    );
  };
  await staged({ kind: 'standby', mirrorNodes: 3 }, story, LATE_MIRROR);
});

test('each change of rights during a promotion is refused, or is in the new source', async () => {
  const story: Story = async (world) => {
    await startWithUsers(world);
    const { access } = world.a.node;
    const answered: string[] = [];
    // The leader's own handler stands for a node that has not heard of the fence.
    const changeUntilRefused = async (): Promise<void> => {
      for (let n = 0; ; n++) {
        const role = { ...CLERK, name: `r${n}` };
        try {
          await access.handle({ kind: 'change', by: '', epoch: access.known.epoch, change: { what: 'role', role } });
          answered.push(role.name);
        } catch (error) {
          if (error instanceof CairnError && error.code === 'read_only') return;
          assert.equal((error as CairnError).code, 'not_ready');
          await world.scheduler.sleep(1);
        }
      }
    };
    const changing = changeUntilRefused();
    await world.promote();
    await world.run(changing);
    const stored = (await world.run(world.b.node.access.latest()))!.roles.map(({ name }) => name);
    assert.ok(answered.length > 0);
    assert.deepEqual(stored, ['admin', 'clerk', ...answered].sort());
  };
  await staged({ kind: 'standby', sourceNodes: 3 }, story, LATE_MIRROR);
});

test('a change of rights does not follow a change of the role that is in the log but not applied', async () => {
  const story: Story = async (world) => {
    await startWithUsers(world);
    const { access, mirror } = world.a.node;
    const first = mirror.role.setting.change((state) => state);
    const wanted = { what: 'no-user', name: 'ann' } as const;
    const second = access.handle({ kind: 'change', by: '', epoch: access.known.epoch, change: wanted });
    await assert.rejects(world.run(second), { code: 'not_ready', message: /turning into a mirror/ });
    await world.run(first);
  };
  await staged({}, story, LATE_MIRROR);
});

test('the backup and the feeds of a fenced source stop, and go on after its promotion', async () => {
  const story: Story = async (world) => {
    const files = new Map<string, Uint8Array>();
    let delivered = '';
    const sinks: Sinks = {
      allowed: [],
      compressor: INLINE_COMPRESSOR,
      check: () => Promise.resolve(),
      open: () => ({ send: async (body) => void (delivered += Buffer.from(body).toString()), close: () => undefined }),
      openFolder: () => assert.fail('no feed has a folder'),
    };
    const backups = { openTarget: () => new MemoryTarget({ files }), compressor: INLINE_COMPRESSOR };
    world.a.moreOptions = { backups, feeds: { sinks } };
    await world.restart(world.a);
    await world.startMirror();
    const { backups: backup, feeds } = world.a.node;
    const plan = { address: '/backup', settings: {}, keep: '1h', baseEveryMs: 3_600_000 };
    const feed = { prefix: 'a/', sink: { type: 'webhook', url: 'https://receiver.invalid/' } };
    await world.run(backup!.set(plan));
    await world.run(feeds!.put(null, 'f', feed));
    await world.put('a/before', 1);
    await world.until('both run', () => delivered.includes('a/before') && backup!.progress?.state === 'following');
    await world.promote();
    await world.until('both stop', () => backup!.job.assignment === null && feeds!.job.assignment === null);
    await world.put('a/between', 2);
    await world.catchUp();
    assert.match((await world.run(backup!.status()))!.progress!.trouble!, /is a mirror/);
    assert.match((await world.run(feeds!.get('f'))).error!, /is a mirror/);
    await assert.rejects(world.run(backup!.set(plan)), READ_ONLY);
    await assert.rejects(world.run(feeds!.put(null, 'g', feed)), READ_ONLY);
    await assert.rejects(world.run(feeds!.resume(null, 'f')), READ_ONLY);
    assert.ok(!delivered.includes('a/between'));
    await world.promote();
    const afterMs = revisionToMs(await world.put('a/after', 3));
    await world.until('the feed goes on', () => delivered.includes('a/between') && delivered.includes('a/after'));
    await world.until('the backup goes on', () => (backup!.progress?.restorableUntilMs ?? 0) >= afterMs);
  };
  await staged({ kind: 'standby' }, story, LATE_MIRROR);
});
