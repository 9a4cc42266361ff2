import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import {
  AUTH_CONFIG,
  changed,
  MAX_TOKEN_MS,
  type AccessChange,
  type AuthConfig,
  type SigningKey,
} from '../../../src/database/access/auth-config.ts';
import { Authenticator } from '../../../src/database/access/authenticator.ts';
import type { CairnError } from '../../../src/base/errors.ts';
import type { SettingDefinition, Versioned } from '../../../src/replication/cluster/settings.ts';
import { CopiedSettings } from '../../../src/streams/mirror/copied-settings.ts';
import { prefixRulesOf } from '../../../src/database/schemas/prefix-rule.ts';
import { withIndex, withoutIndex, withSchema, type SchemaSet } from '../../../src/database/schemas/schema-set.ts';

const NOW_MS = Date.UTC(2026, 0, 1);
const LATER_MS = NOW_MS + 3_600_000;
const HASH = 'the hash of a password';

function newKey(): SigningKey {
  return { id: randomBytes(6).toString('base64url'), seed: randomBytes(32).toString('base64url'), createdAtMs: NOW_MS };
}

/** The settings of a cluster, without its meta group. */
class Cluster {
  config: AuthConfig | null = null;
  set: SchemaSet | null = null;
  writeCount = 0;
  readonly known: Authenticator;
  readonly copied: CopiedSettings;

  constructor(clusterId: string) {
    const clock = { wallMs: () => NOW_MS, monotonicMs: () => 0 };
    const options = { isForced: false, maxAgeMs: Infinity, foreign: null, isBehind: false };
    this.known = new Authenticator({ ...options, clusterId, clock });
    this.copied = new CopiedSettings({
      clusterId,
      membership: { map: null },
      access: { latest: async () => this.config, newKey },
      schemas: { latest: async () => this.set },
      settings: { copy: async (definition, next) => this.#copy(definition, next), current: () => null },
    });
  }

  #copy<T extends Versioned>(definition: SettingDefinition<T>, next: (current: T | null) => T | null): void {
    const isAccess = definition.name === AUTH_CONFIG.name;
    const current = (isAccess ? this.config : this.set) as T | null;
    const document = next(current);
    if (document === null) return;
    assert.ok(document.epoch > (current?.epoch ?? 0));
    const stored: unknown = definition.decode(Buffer.from(JSON.stringify(document)));
    this.writeCount++;
    if (isAccess) this.known.changed((this.config = stored as AuthConfig));
    else this.set = stored as SchemaSet;
  }

  change(change: AccessChange, nowMs = NOW_MS): void {
    this.known.changed((this.config = changed(this.config, change, nowMs)!));
  }

  async follow(source: Cluster, isStandby: boolean): Promise<this> {
    await this.copied.adopt((await source.copied.export(isStandby)).json(), isStandby, () => true);
    return this;
  }

  login(user = 'ann'): string {
    const { since } = this.config!.users.find(({ name }) => name === user)!;
    return this.known.tokenFor(user, `l-${newKey().id}`, LATER_MS, since);
  }

  listedToken(id: string): string {
    this.change({ what: 'token', token: { id, user: 'ann', note: '', createdAtMs: NOW_MS, expiresAtMs: LATER_MS } });
    return this.known.tokenFor('ann', id, LATER_MS);
  }

  /** How a read with this token ends. */
  verdict(token: string, key = 'orders/1'): string {
    try {
      return this.known.identify(token).keyRefusal('read', Buffer.from(key))?.code ?? 'ok';
    } catch (error) {
      return (error as CairnError).code;
    }
  }

  addIndex(name: string, field: string): void {
    this.set = withIndex(this.set, { name, prefix: '', fields: [field] }, true);
  }

  get ids(): Record<string, number> {
    return Object.fromEntries(this.set!.indexes!.map(({ name, id }) => [name, id]));
  }
}

function peopled(clusterId = 'a'): Cluster {
  const cluster = new Cluster(clusterId);
  cluster.change({ what: 'administrator', name: 'root', password: HASH, isReset: false, key: newKey() });
  cluster.change({ what: 'role', role: { name: 'clerk', allow: [{ prefix: 'orders/', rights: ['read'] }] } });
  cluster.change({ what: 'user', name: 'ann', password: HASH, roles: ['clerk'] });
  cluster.change({ what: 'enabled', isEnabled: true });
  return cluster;
}

test('a mirror copies an index of array positions, which the export keeps from a mirror below version 14', async () => {
  const source = peopled();
  source.addIndex('first', '$.loc[0]');
  source.addIndex('plain', 'loc');
  const { schemas } = JSON.parse((await source.copied.export(false)).json()) as { schemas: object };
  assert.doesNotMatch(JSON.stringify(schemas), /first/);
  assert.deepEqual(Object.keys((await new Cluster('c').follow(source, false)).ids), ['first', 'plain']);
});

test('no export has a seed, and only that for a standby has password hashes', async () => {
  const source = peopled();
  const [forEdge, forStandby] = [await source.copied.export(false), await source.copied.export(true)];
  for (const { json } of [forEdge, forStandby]) assert.ok(!json().includes(source.config!.keys[0]!.seed));
  assert.deepEqual([forEdge.json().includes(HASH), forStandby.json().includes(HASH)], [false, true]);
});

test('a mirror copies the rules for ranges, which the export keeps from a mirror below version 14', async () => {
  const source = peopled();
  const allow = [
    { start: 'a', end: 'c%FF', rights: ['read'] },
    { key: 'k', rights: ['read'] },
  ] as const;
  source.change({ what: 'role', role: { name: 'clerk', allow } });
  const verdicts = (mirror: Cluster): string[] => ['b', 'd', 'k'].map((key) => mirror.verdict(source.login(), key));
  assert.deepEqual(verdicts(await new Cluster('e').follow(source, false)), ['ok', 'forbidden', 'ok']);
  const { access } = JSON.parse((await source.copied.export(false)).json()) as { access: AuthConfig };
  assert.doesNotMatch(JSON.stringify(access.roles), /"start"/);
});

test('an edge stores no hash and can sign nothing, even if it is sent the export for a standby', async () => {
  const edge = new Cluster('e');
  await edge.copied.adopt((await peopled().copied.export(true)).json(), false, () => true);
  assert.doesNotMatch(JSON.stringify(edge.config), new RegExp(`seed|${HASH}`));
  assert.throws(() => edge.login(), { code: 'unavailable' });
});

test('logins and listed tokens of the source have their rights at an edge, until they are revoked', async () => {
  const source = peopled();
  const tokens = [source.login(), source.listedToken('t-1')];
  const edge = await new Cluster('e').follow(source, false);
  for (const token of tokens) assert.deepEqual([edge.verdict(token), edge.verdict(token, 'x')], ['ok', 'forbidden']);
  for (const token of tokens) {
    const id = source.known.identify(token).proof.tokenId;
    source.change({ what: 'no-token', id, expiresAtMs: LATER_MS, nowMs: NOW_MS });
    assert.equal((await edge.follow(source, false)).verdict(token), 'unauthenticated');
  }
});

test('a token of a third cluster does not count at a mirror, whichever cluster id it names', async () => {
  const standby = await new Cluster('b').follow(peopled(), true);
  for (const id of ['a', 'b', 'c']) assert.equal(standby.verdict(peopled(id).login()), 'unauthenticated');
});

test('a login at a standby counts there, and not at its source', async () => {
  const source = peopled();
  const standby = await new Cluster('b').follow(source, true);
  const login = standby.login();
  assert.deepEqual([standby.verdict(login), source.verdict(login)], ['ok', 'unauthenticated']);
});

test('tokens go on after a promotion there and back, also between clusters with one id', async () => {
  for (const id of ['b', 'a']) {
    const a = peopled();
    const tokens = [a.login(), a.listedToken('t-1')];
    const b = await new Cluster(id).follow(a, true);
    tokens.push(b.login(), b.listedToken('t-2'));
    await a.follow(b, true);
    tokens.push(a.login(), a.listedToken('t-3'));
    await b.follow(a, true);
    for (const cluster of [a, b, await new Cluster('e').follow(a, false)]) {
      assert.deepEqual(new Set(tokens.map((token) => cluster.verdict(token))), new Set(['ok']));
    }
    assert.deepEqual([a.config!.trusted!.length, b.config!.trusted!.length], [1, 1]);
  }
});

test('a replacement of all keys ends the tokens of both clusters, also after the way back', async () => {
  const a = peopled();
  const b = await new Cluster('b').follow(a, true);
  await a.follow(b, true);
  const tokens = [a.login(), b.login()];
  b.change({ what: 'key', key: newKey(), isOnly: true });
  await a.follow(b, true);
  await b.follow(a, true);
  for (const cluster of [a, b]) for (const token of tokens) assert.equal(cluster.verdict(token), 'unauthenticated');
  assert.equal(b.verdict(a.login()), 'ok');
});

test('a rotation at the source ends no login of a standby', async () => {
  const source = peopled();
  const standby = await new Cluster('b').follow(source, true);
  const login = standby.login();
  source.change({ what: 'key', key: newKey(), isOnly: false });
  await standby.follow(source, true);
  assert.deepEqual([standby.verdict(login), standby.verdict(source.login())], ['ok', 'ok']);
});

test('a promoted standby forgets the keys of its source when their longest token has expired', async () => {
  const standby = await new Cluster('b').follow(peopled(), true);
  const counts = [0, MAX_TOKEN_MS - 1, MAX_TOKEN_MS].map((ms) => {
    standby.change({ what: 'key', key: newKey(), isOnly: false }, NOW_MS + ms);
    return standby.config!.trusted!.length;
  });
  assert.deepEqual(counts, [1, 1, 0]);
});

test('a user who is made again after a promotion does not revive a login that the standby never saw', async () => {
  const source = peopled();
  const standby = await new Cluster('b').follow(source, true);
  const bob = { what: 'user', name: 'bob', password: HASH, roles: ['clerk'] } as const;
  source.change(bob);
  const login = source.login('bob');
  source.change({ what: 'no-user', name: 'bob' });
  await standby.follow(source, true);
  standby.change(bob);
  assert.equal(standby.verdict(login), 'unauthenticated');
});

test('the tag changes with the content, and differs between sources at the same epochs', async () => {
  const source = peopled();
  const tagOf = async (cluster: Cluster): Promise<string> => (await cluster.copied.export(false)).tag;
  const tags = [await tagOf(source), await tagOf(peopled())];
  assert.equal(await tagOf(source), tags[0]);
  source.addIndex('i', 'n');
  tags.push(await tagOf(source));
  source.listedToken('t-1');
  tags.push(await tagOf(source));
  assert.equal(new Set(tags).size, 4);
});

test('nothing is written for equal content, for an empty source, or by a replicator that has ended', async () => {
  const source = peopled();
  source.addIndex('i', 'n');
  for (const isStandby of [false, true]) {
    const mirror = await new Cluster('b').follow(new Cluster('a'), isStandby);
    await mirror.copied.adopt((await source.copied.export(isStandby)).json(), isStandby, () => false);
    assert.equal(mirror.writeCount, 0);
    await mirror.follow(source, isStandby);
    await mirror.follow(source, isStandby);
    assert.equal(mirror.writeCount, 2);
  }
});

test('an index keeps its id while its definition stays, and each new one gets an id above the last epoch', async () => {
  const [first, second] = [new Cluster('a'), new Cluster('c')];
  for (const name of ['kept', 'changed', 'dropped']) first.addIndex(name, 'n');
  const mirror = await new Cluster('b').follow(first, false);
  assert.deepEqual([mirror.ids, mirror.set!.epoch], [{ changed: 1, dropped: 2, kept: 3 }, 3]);
  second.addIndex('new', 'n');
  second.addIndex('changed', 'm');
  second.addIndex('kept', '/n');
  await mirror.follow(second, false);
  assert.deepEqual([mirror.ids, mirror.set!.epoch], [{ changed: 4, kept: 3, new: 5 }, 5]);
});

test('a mirror that has lost its last index still knows that it has rows to remove', async () => {
  const source = new Cluster('a');
  source.addIndex('i', 'n');
  const mirror = await new Cluster('b').follow(source, false);
  source.set = withoutIndex(source.set, 1);
  assert.deepEqual((await mirror.follow(source, false)).set!.indexes, []);
});

test('the versions of schemas are those of the source, and go on rising after a promotion', async () => {
  const source = new Cluster('a');
  for (const schema of ['true', 'false', '{}'])
    source.set = withSchema(source.set, { prefix: '', mode: 'warn', schema });
  const { set } = await new Cluster('b').follow(source, true);
  assert.equal(set!.schemas[0]!.version, 3);
  assert.equal(withSchema(set, { prefix: '', mode: 'warn', schema: 'true' })!.schemas[0]!.version, 4);
});

test('a schema of another source replaces a compiled one with the same version', () => {
  const schema = { prefix: '', version: 1, mode: 'enforce', schema: 'true' } as const;
  assert.equal(prefixRulesOf([{ ...schema, schema: 'false' }], prefixRulesOf([schema]))[0]!.source.schema, 'false');
});

test('text that is no export is refused as a whole, and the error shows none of it', async () => {
  const source = peopled();
  source.addIndex('i', 'n');
  const good = (await source.copied.export(true)).json();
  const mirror = new Cluster('b');
  for (const json of [
    '',
    'null',
    '{}',
    good.slice(0, -1),
    good.replace('"publicKey":"', '"publicKey":"x'),
    good.replace('"roles":["clerk"]', '"roles":7'),
    good.replace('"prefix":"orders/"', '"prefix":null'),
    good.replace('"fields":["n"]', '"fields":[]'),
    good.replace('"epoch":4', '"epoch":1'),
  ]) {
    const adopting = mirror.copied.adopt(json, true, () => true);
    await assert.rejects(
      adopting,
      ({ code, message }: CairnError) => code === 'protocol_error' && !message.includes(HASH),
    );
  }
  assert.equal(mirror.writeCount, 0);
});
