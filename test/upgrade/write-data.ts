// Fills nodes with everything that their build offers, through its own client, and then kills them.
// The first half of the data is in tables by then, and the second half only in the log.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { BatchOperation, BatchResult, CairnClient } from '../../src/client/index.ts';
import { until, valueOf } from '../integration/data-directory.ts';
import { backUpSettings, backUpTo, startBackup } from './backups.ts';
import { clientUrl, hasFeature, type Build } from './builds.ts';
import { writeEdge } from './edge.ts';
import { FIXTURE_KEY_NAME, keyFlags, writeKeyFile } from './encryption.ts';
import { enableWithLease, writeEtcdKeys, type EtcdKeys } from './etcd.ts';
import { writeFeed } from './feeds.ts';
import { writeIndexes } from './indexes.ts';
import type { Nodes } from './nodes.ts';
import { readLayout, splitInto, withoutAutomaticSplits, type Layout } from './partition-counts.ts';
import { newestRevision, readState, type State, type Stored } from './stored-state.ts';
import { writeUsers, type Users } from './users.ts';

/** What the data must show when it is opened. A fixture keeps this as JSON, so members are only ever added. */
export interface Written {
  readonly state: State;
  /** Keys that were deleted or have expired. */
  readonly absent: readonly string[];
  /** The versions of the key `history`, the oldest first. Null is a delete. */
  readonly history: readonly { readonly revision: number; readonly value: string | null }[];
  /** Of the put of the key `expired`. */
  readonly expiredRevision: number;
  /** Data format 1 has none of these. */
  readonly features?: Features;
  /** Versions below 16 do not report their layout. */
  readonly layout?: Layout;
}

export interface WriteOptions {
  /** The cluster starts with one partition, and splits between the two halves of the data. */
  readonly splits?: boolean;
}

export interface Features {
  readonly users: Users;
  readonly schemas: unknown;
  /** Fencing tokens of a program that has died. */
  readonly held: { readonly lock: number; readonly election: number };
  /** Writes with an Idempotency-Key. */
  readonly answered: readonly Answered[];
  /** The backup has all keys up to here. Null without one. */
  readonly backupRevision: number | null;
  /** The prefixes that have indexes. Versions below 8 have none. */
  readonly indexed?: readonly string[];
  /** Of a paused feed. Its node has the zone `a`, which is the leader zone. Versions below 10 have neither. */
  readonly feedSecret?: string;
  /** Versions below 14 have no etcd keyspace. */
  readonly etcdKeys?: EtcdKeys;
}

export interface Answered {
  readonly method: string;
  readonly path: string;
  readonly key: string;
  readonly body: object;
  readonly answer: unknown;
}

const PARTITIONS_AFTER_SPLIT = 4;
/** 31 years. */
const LONG_TTL = { ttlSeconds: 1e9 };
/** They lie in several partitions. */
const LAST_KEYS = Array.from({ length: 8 }, (_, i) => `last:${i}`);
/** The feed is paused before it has anything to send. */
const UNUSED_URL = 'http://sink.invalid';
const HOLDER = fileURLToPath(new URL('./dying-holder.ts', import.meta.url));

/**
 * Starts the founders and leaves the nodes killed. Of three founders, n3 gives its partitions to n4
 * on the way. A node alone keeps a backup in `backup` beside its directory, if its build can.
 */
export async function writeData(
  nodes: Nodes,
  build: Build,
  founders: readonly string[],
  { splits = false }: WriteOptions = {},
): Promise<Written> {
  if (splits) nodes.partitions = null;
  const isAlone = founders.length === 1;
  const hasFeed = isAlone && hasFeature(build, 'feeds');
  if (hasFeed) nodes.flags = ['--zone', 'a', '--feed-allow', UNUSED_URL];
  const isEncrypted = hasFeature(build, 'encrypted-backups');
  if (isEncrypted) writeKeyFile(nodes.folder);
  nodes.flags = [...nodes.flags, ...keyFlags('--encryption-key-file', nodes.folder)];
  await nodes.start(build, founders);
  const users = build.version === null ? null : await writeUsers(nodes);
  const client = nodes.client(build);

  const { revision: expiredRevision } = await surely(() => client.put('expired', 1, { ttlSeconds: 1 }));
  await writeValues(client, 'table:');
  const history = await writeHistory(client, ['first', null, 'second']);
  if (users !== null) await writeChanges(nodes, client, 'table:');
  const hasIndexes = hasFeature(build, 'indexes');
  if (hasIndexes) await writeIndexes(nodes, client, 'table:');
  const hasEtcd = hasFeature(build, 'etcd');
  if (hasEtcd) await enableWithLease(nodes, build);
  if (hasEtcd) await writeEtcdKeys(nodes, build, 'table:');
  if (!isAlone) await withoutAutomaticSplits(nodes, build, () => replaceNode(nodes, build));
  await flush(nodes);
  const hasBackup = isAlone && users !== null;
  if (hasBackup) await startBackup(nodes, join(nodes.folder, 'backup'), isEncrypted ? FIXTURE_KEY_NAME : undefined);

  if (hasFeed) await nodes.ask('management', 'PUT', '/cluster/leader-zone', { body: { zone: 'a' } });
  const feedSecret = hasFeed ? await writeFeed(nodes, UNUSED_URL) : null;
  // The backup and the feed span the split. No compaction follows, so the tables are those that the split has written.
  if (splits) await splitAfterWrite(nodes, client);

  await writeValues(client, 'log:');
  history.push(...(await writeHistory(client, [null, 'third'])));
  await surely(() => client.put('table:item:1', 'replaced in the log'));
  await surely(() => client.delete('table:item:2'));
  const absent = ['expired', 'table:item:2', 'table:item:0', 'log:item:0'];
  await until('the key has expired', async () => (await client.get('expired')) === null);
  if (users === null) {
    const state = await readWritten(client);
    await nodes.stop('SIGKILL');
    return { state, absent, history, expiredRevision };
  }

  await writeChanges(nodes, client, 'log:');
  if (hasIndexes) await writeIndexes(nodes, client, 'log:');
  const etcdKeys = hasEtcd ? await writeEtcdKeys(nodes, build, 'log:') : null;
  if (hasFeed && hasFeature(build, 'mirrors')) await writeEdge(nodes, build);
  const held = await holdLocks(nodes, build);
  const schemas = await nodes.ask('http', 'GET', '/schemas');
  const answered = [...answeredOf('table:'), ...answeredOf('log:')];
  const answers = await Promise.all(answered.map(async (write) => ({ ...write, answer: await send(nodes, write) })));
  const state = await readWritten(client);
  const backupRevision = hasBackup ? newestRevision(state) : null;
  if (hasBackup) await backUpSettings(nodes, join(nodes.folder, 'backup'), ['log:user:', 'log:draft:']);
  if (backupRevision !== null) await backUpTo(nodes, backupRevision);
  const layout = hasFeature(build, 'splits') ? await readLayout(nodes) : null;
  const last = await dieInTransaction(nodes, client);
  const features = {
    users,
    schemas,
    held,
    answered: answers,
    backupRevision,
    indexed: hasIndexes ? ['table:', 'log:'] : [],
    ...(feedSecret !== null && { feedSecret }),
    ...(etcdKeys !== null && { etcdKeys }),
  };
  return {
    state: { ...state, ...last },
    absent,
    history,
    expiredRevision,
    features,
    ...(layout !== null && { layout }),
  };
}

/** The client of data format 1 does not repeat a write whose answer was lost with a leader. */
async function surely<T>(write: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await write();
    } catch (error) {
      const { outcome } = error as { outcome?: string };
      if (attempt === 10 || (outcome !== 'unknown' && outcome !== 'not_executed')) throw error;
    }
  }
}

export async function writeValues(client: CairnClient, prefix: string): Promise<void> {
  const json = { contentType: 'application/json' };
  const allBytes = Uint8Array.from({ length: 256 }, (_, i) => i);
  const writes = [
    () => client.put(`${prefix}object`, { name: 'Zoë', tags: ['a', null, 1.5], nested: { deep: true } }),
    () => client.put(`${prefix}null`, null),
    () => client.putRaw(`${prefix}digits`, Buffer.from('[1.10, 12345678901234567890]'), json),
    () => client.putRaw(`${prefix}pretty`, Buffer.from('{\n  "a": 1\n}'), json),
    () => client.putRaw(`${prefix}image`, allBytes, { contentType: 'image/png', ...LONG_TTL }),
    () => client.putRaw(`${prefix}empty`, new Uint8Array(0)),
    () => client.put(`${prefix}large`, valueOf(prefix, 0, 1000).repeat(200)),
    () => client.put(`${prefix}document`, valueOf(prefix, 1, 500).repeat(10), LONG_TTL),
    () => client.put(`${prefix}session`, { user: 'ann' }, LONG_TTL),
    () => client.put(`${prefix}{tag}:schlüssel/鍵`, 1),
    () => client.put(`${prefix}${'long'.repeat(250)}`, 2),
    () => client.put(Buffer.from(`${prefix}\x00\xff\xfe`, 'latin1'), 3),
  ];
  await Promise.all(writes.map(surely));
  const items = Array.from({ length: 100 }, (_, i): BatchOperation => {
    return { put: `${prefix}item:${i}`, value: valueOf(prefix, i, 60), ...(i % 10 === 5 && LONG_TTL) };
  });
  await surely(async () => {
    // The clients of releases up to 0.11.0 report a failed operation only in its result.
    const results: readonly BatchResult[] = await client.batch(items);
    for (const { error } of results) if (error !== undefined) throw error;
  });
  await surely(() => client.delete(`${prefix}item:0`));
}

async function writeHistory(client: CairnClient, values: (string | null)[]): Promise<Written['history'][number][]> {
  const versions = [];
  for (const value of values) {
    const { revision } = await surely(() => (value === null ? client.delete('history') : client.put('history', value)));
    versions.push({ revision, value });
  }
  return versions;
}

/** The writes that data format 1 does not have. */
async function writeChanges(nodes: Nodes, client: CairnClient, prefix: string): Promise<void> {
  const schema = { type: 'object', required: ['name'], properties: { name: { type: 'string' } } };
  for (const path of [`/schemas/${prefix}user:`, `/schemas/${prefix}draft:?mode=warn`]) {
    const isEverywhere = async (): Promise<boolean> =>
      (await nodes.call('http', 'PUT', path, { body: schema })).status === 200;
    await until(`all partitions use ${path}`, isEverywhere);
  }
  await client.put(`${prefix}user:1`, { name: 'Ann' });
  await client.patch(`${prefix}user:1`, { age: 41 });
  await client.put(`${prefix}lease`, 'web1', { ttlSeconds: 3600 });
  await client.touch(`${prefix}lease`, LONG_TTL);
  const accounts = Array.from({ length: 8 }, (_, i) => `${prefix}account:${i}`);
  await client.batch(
    accounts.map((put) => ({ put, value: 100 })),
    { atomic: true },
  );
  await client.txn({ success: accounts.map((increment, i) => ({ increment, by: i % 2 === 0 ? 5 : -5 })) });
  await client.deleteRange({ prefix: `${prefix}item:9` });
  for (const write of answeredOf(prefix)) await send(nodes, write);
}

export function answeredOf(prefix: string): Omit<Answered, 'answer'>[] {
  const success = ['a', 'b', 'c'].map((name) => ({ op: 'increment', key: `${prefix}once:${name}` }));
  return [
    { method: 'PUT', path: `/kv/${prefix}once`, key: `${prefix}put`, body: { value: 1 } },
    { method: 'POST', path: '/kv/txn', key: `${prefix}txn`, body: { success } },
  ];
}

export function send(nodes: Nodes, { method, path, key, body }: Omit<Answered, 'answer'>): Promise<unknown> {
  return nodes.ask('http', method, path, { body, headers: { 'idempotency-key': key } });
}

async function replaceNode(nodes: Nodes, build: Build): Promise<void> {
  await nodes.start(build, ['n4']);
  await until('n3 has left the cluster', async () => {
    const { code } = await nodes.cairn(build, ['node', 'remove', 'n3']);
    // 3: an attempt whose answer was lost has removed it.
    return code === 0 || code === 3;
  });
  await nodes.stop('SIGKILL', ['n3']);
  fs.rmSync(nodes.directory('n3'), { recursive: true });
}

/** The write gives the incremental backup a change from the parent partition. */
async function splitAfterWrite(nodes: Nodes, client: CairnClient): Promise<void> {
  assert.equal((await readLayout(nodes)).partitions, 1);
  await client.put('before-split', true);
  await splitInto(nodes, PARTITIONS_AFTER_SPLIT);
}

export async function flush(nodes: Nodes): Promise<void> {
  for (const node of nodes.names) {
    await nodes.ask('management', 'POST', '/compact', { node });
    const files = fs.readdirSync(nodes.directory(node), { recursive: true }) as string[];
    assert.ok(
      files.some((file) => file.endsWith('.sst')),
      `expected tables, found ${files.join(', ')}`,
    );
  }
}

async function holdLocks(nodes: Nodes, build: Build): Promise<Features['held']> {
  const { code, out, err } = await nodes.node([HOLDER, clientUrl(build.root), nodes.endpoints.join(), nodes.token]);
  assert.equal(code, 0, err);
  return JSON.parse(out) as Features['held'];
}

/** What the writing build shows is what every later one must show. */
async function readWritten(client: CairnClient): Promise<State> {
  const state = await readState(client);
  assert.ok(Object.keys(state).length > 200, `expected all keys, found ${Object.keys(state).join(', ')}`);
  return state;
}

/** The locks of a transaction end some 20 ms after its answer, so a kill at once mostly leaves them open. */
async function dieInTransaction(nodes: Nodes, client: CairnClient): Promise<State> {
  const { revision } = await client.txn({ success: LAST_KEYS.map((put) => ({ put, value: true })) });
  await nodes.stop('SIGKILL');
  const stored: Stored = { value: 'true', contentType: 'application/json', revision, expiresAt: null };
  return Object.fromEntries(LAST_KEYS.map((key) => [key, stored]));
}
