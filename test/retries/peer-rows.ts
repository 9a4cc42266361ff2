// The requests between the nodes of a cluster. An RPC with several kinds of request has a row for each kind that
// writes, and one for its reads.
import assert from 'node:assert/strict';
import type { Host } from '../../sim/cluster/host.ts';
import { keyed, named, put, putOf, write, type WriteTarget } from '../../sim/writing.ts';
import { CairnError } from '../../src/base/errors.ts';
import type { AccessChange } from '../../src/database/access/auth-config.ts';
import type { Command } from '../../src/database/commands/command.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import type { QuietPeriod } from '../../src/database/etcd/watch/quiet-rows.ts';
import type { SplitRequest } from '../../src/database/splits/requests.ts';
import { peerWire } from '../../src/encoding/codec/peer-protocol.ts';
import type { NodeState } from '../../src/replication/cluster/members/cluster-map.ts';
import { jsonCodec } from '../../src/replication/peers/rpc.ts';
import type { Node } from '../../src/server/node/node.ts';
import { changes } from '../cli/commands/etcd/keyspace-node.ts';
import { PRETEND_VERSION } from '../base/pretend-version.ts';
import { fencedRequest, PARTITIONS, requestSentOnce, type PeerStage, type Story } from './peer-stage.ts';
import { reads, type Row, type Rows } from './row.ts';
import type { SimTrial } from './slow-peers.ts';

type Change = (node: Node, stage: PeerStage) => Promise<unknown>;

/** The caller makes one change, and then the leader makes another. */
function changed(kind: string, state: Story['state'], call: Change, later: Change, before?: Change): Row<SimTrial> {
  return fencedRequest({
    kind,
    state,
    call: (stage) => call(stage.caller, stage),
    later: (stage) => later(stage.leader, stage),
    ...(before && { before: (stage) => before(stage.leader, stage) }),
  });
}

function inTurn(...steps: Change[]): Change {
  return async (node, stage) => {
    for (const step of steps) await step(node, stage);
  };
}

// Keys

function txnOf({ leader }: PeerStage, keys: readonly string[], value: number): Command {
  const success = keys.map((key) => ({ ...putOf(leader.service.partitionCount, key, String(value)), condition: null }));
  return { kind: 'txn', compares: [], success, failure: [] };
}

/** Repeats a write whose outcome is unknown, as the client does. */
async function writeInSession(service: WriteTarget, command: Command): Promise<void> {
  const slot = { client: new Uint8Array(16), slot: 0, sequence: 1 };
  for (const repeated of [false, true, true]) {
    if (!((await write(named(service, { ...slot, repeated }), command)) instanceof CairnError)) return;
  }
  assert.fail('the write has not succeeded');
}

async function mustWrite(service: WriteTarget, command: Command): Promise<void> {
  const outcome = await write(service, command);
  if (outcome instanceof CairnError) throw outcome;
}

function ofKeys(call: (stage: PeerStage) => Promise<unknown>, keysOf = (stage: PeerStage) => stage.keys): Story {
  return {
    call,
    later: (stage) => mustWrite(stage.leader.service, txnOf(stage, keysOf(stage), 2)),
    async state(stage) {
      const { versions } = await stage.leader.service.multiGet(
        keysOf(stage).map((key) => Buffer.from(key)),
        { at: 0 },
      );
      return versions.map((version) => [Buffer.from(version!.value).toString(), version!.revision]);
    },
  };
}

/** The partition of the etcd keyspace must decide this transaction, and another node leads its first key. */
function keysWithEtcdKey({ keys }: PeerStage): string[] {
  const { partition } = hashKey(Buffer.from('{etcd}a'), PARTITIONS);
  return [keys[(partition + 1) % PARTITIONS]!, '{etcd}a'];
}

// Members and splits

const mapOf = ({ leader }: PeerStage): unknown => {
  const { nodes, leaderZone, autoSplit, split } = leader.membership.map!;
  return { nodes, leaderZone, autoSplit, isSplitting: split !== undefined && split.stage !== 'cancelled' };
};
const setState =
  (state: NodeState): Change =>
  (node, { other }) =>
    node.membership.request({ kind: 'state', nodeId: other.identity.nodeId, state });
const setWeight =
  (weight: number): Change =>
  (node) =>
    node.membership.request({ kind: 'weight', nodeId: 'n1', weight });
const setLeaderZone =
  (zone: string | null): Change =>
  (node) =>
    node.membership.request({ kind: 'leader-zone', zone });
const askSplits =
  (request: SplitRequest): Change =>
  (node) =>
    node.splits.request(request);
const SPLIT = { kind: 'split', partitions: 2 * PARTITIONS } as const;

/** A split waits for every node, so it can be cancelled at any time. */
const stopOther: Change = async (_, stage) => stage.cluster.kill(stage.host(stage.other.identity.nodeId), 'exit');

function splitStep(kind: string): Row<SimTrial> {
  const keys = (): string[] => ['k1', 'k2', 'k3', 'k4'];
  const call = async (stage: PeerStage): Promise<void> => {
    const { cluster } = stage;
    await stage.leader.splits.request(SPLIT);
    const hasSplit = ({ running }: Host): boolean => running?.node.host.groups.length === SPLIT.partitions;
    while (!cluster.hosts.every(hasSplit) || !cluster.isWhole) await cluster.sleep(100);
    await cluster.sleep(3000);
  };
  const { later, state } = ofKeys(call, keys);
  // A partition that is sealed again would take no more writes.
  const isWritable = async (stage: PeerStage): Promise<unknown> => {
    await mustWrite(
      stage.leader.service,
      txnOf(
        stage,
        stage.keys.map((key) => `${key}-new`),
        3,
      ),
    );
    return [await state(stage), mapOf(stage)];
  };
  return fencedRequest({ kind, isOnlyFirst: true, call, later, state: isWritable });
}

async function startBeforeUpgrade(stage: PeerStage): Promise<void> {
  const { cluster } = stage;
  await stage.start();
  for (const host of cluster.hosts) {
    cluster.kill(host, 'exit');
    host.highestVersion = PRETEND_VERSION;
  }
  await stage.start();
}

// Settings

const TOKEN = { id: 'token', user: 'root', note: '', createdAtMs: 0 };
const access =
  (change: AccessChange | ((node: Node, nowMs: number) => AccessChange)): Change =>
  (node) =>
    node.access.change('', typeof change === 'function' ? change(node, node.host.clusterClocks.wallMs) : change);
const setAdministrator = (password: string, isReset: boolean): Change =>
  access((node) => ({ what: 'administrator', name: 'root', password, isReset, key: node.access.newKey() }));
const setUser = (password: string): Change => access({ what: 'user', name: 'ann', password, roles: [] });
const setRole = (prefix: string): Change =>
  access({ what: 'role', role: { name: 'viewer', allow: [{ prefix, rights: ['read'] }] } });
const replaceKeys = access((node) => ({ what: 'key', key: node.access.newKey(), isOnly: true }));

function accessChanged(call: Change, later: Change, ...before: Change[]): Row<SimTrial> {
  const withAdministrator = inTurn(setAdministrator('first', false), ...before);
  return changed('change', ({ leader }) => leader.access.latest(), call, later, withAdministrator);
}

const schemasOf = ({ leader }: PeerStage): unknown => leader.schemas.list();
const setSchema =
  (schema: string): Change =>
  (node) =>
    node.schemas.set({ prefix: 'k', mode: 'enforce', schema });

const feedsOf = async ({ leader }: PeerStage): Promise<unknown> =>
  (await leader.feeds!.list()).map(({ name, state }) => [name, state === 'paused']);
const createFeed: Change = (node) =>
  node.feeds!.put(null, 'orders', { prefix: 'k', sink: { type: 'webhook', url: 'https://receiver.invalid/' } });
const pauseFeed: Change = (node) => node.feeds!.pause(null, 'orders');
const resumeFeed: Change = (node) => node.feeds!.resume(null, 'orders');
const deleteFeed: Change = (node) => node.feeds!.delete(null, 'orders');

const backupOf = ({ leader }: PeerStage): unknown => leader.backups!.plan;
const setBackup =
  (address: string): Change =>
  (node) =>
    node.backups!.set({ address, settings: {}, keep: '7d', baseEveryMs: 86_400_000 });

// The etcd keyspace

const LEASE = { ID: 7n };
const QUIET = {
  number: peerWire.Rpc.ETCD_QUIET,
  request: jsonCodec<object>('a request'),
  response: jsonCodec<{ found: QuietPeriod[] }>('a response'),
};
const enableEtcd: Change = (node) => node.etcd.keyspace.enable();

/** A node stores the periods of its watchers only after minutes, so the trial sends the request in its place. */
function askQuiet({ caller }: PeerStage, kind: 'store' | 'find', lengthInRevisions: number): Promise<unknown> {
  const after = caller.historyBegin.revision;
  const request = { kind, periods: [['watcher', { after, to: after + lengthInRevisions }]] };
  return caller.etcd.keyspace.callLeader(QUIET, request, () => assert.fail('the caller leads the keyspace'));
}

export const PEER_ROWS: Rows<SimTrial> = {
  ...reads('peer ', [
    ...['CALL (read)', 'GETS', 'PART', 'QUERY_STEP', 'CHANGES', 'RUN', 'REPAIR', 'FIND_RECORD', 'INDEX_PROGRESS'],
    ...['LOAD', 'SLOW_REQUESTS', 'DISK_USAGE'],
    ...['REPORT', 'STATUS', 'HISTORY', 'VERIFY', 'CONFIRM_TERMS', 'ETCD_ADDRESS'],
    ...['MEMBERSHIP (gone)', 'SPLIT (progress)', 'SPLIT_STEP (report, flush)', 'ACCESS (known)'],
    ...['BACKUP (progress, find, key)', 'FEEDS (progress, find)', 'ETCD_LEASE (ttl, keys, list)', 'ETCD_QUIET (find)'],
    // These requests only raise the revision of later writes.
    ...['INSTANT', 'OUTCOMES'],
  ]),

  'peer CALL': requestSentOnce(
    ofKeys(({ caller, keys }) => writeInSession(caller.service, putOf(PARTITIONS, keys[0]!, '1'))),
  ),
  'peer LOCK': requestSentOnce(ofKeys((stage) => writeInSession(stage.leader.service, txnOf(stage, stage.keys, 1)))),
  'peer COORDINATE': requestSentOnce(
    ofKeys((stage) => writeInSession(stage.caller.service, txnOf(stage, keysWithEtcdKey(stage), 1)), keysWithEtcdKey),
  ),
  // The request names the attempt of a transaction.
  'peer END_LOCK': fencedRequest(ofKeys((stage) => mustWrite(stage.leader.service, txnOf(stage, stage.keys, 1)))),
  // A reservation has the fingerprint of its request, and is never replaced.
  'peer CLAIM': fencedRequest(
    ofKeys((stage) => mustWrite(keyed(stage.caller.service, 'key'), txnOf(stage, stage.keys, 1))),
  ),
  'peer WRITE_CLAIM': fencedRequest(
    ofKeys(async ({ caller, keys }) => {
      for (const key of keys) assert.equal((await put(keyed(caller.service, `for-${key}`), key, '1')).code, 'ok');
    }),
  ),

  'peer MEMBERSHIP (drain)': changed('state', mapOf, setState('draining'), setState('active')),
  'peer MEMBERSHIP (undrain)': changed('state', mapOf, setState('active'), setState('draining'), setState('draining')),
  'peer MEMBERSHIP (removal)': changed('state', mapOf, setState('leaving'), setState('active')),
  'peer MEMBERSHIP (weight)': changed('weight', mapOf, setWeight(2), setWeight(3)),
  // The retry changes nothing, so it does not raise the epoch.
  'peer MEMBERSHIP (same weight)': changed('weight', mapOf, setWeight(1), setWeight(3)),
  'peer MEMBERSHIP (leader zone)': changed(
    'leader-zone',
    mapOf,
    (node, stage) => setLeaderZone(stage.host(stage.leader.identity.nodeId).zone)(node, stage),
    setLeaderZone(null),
  ),
  'peer MEMBERSHIP (lead)': fencedRequest({
    kind: 'lead',
    isToLeader: true,
    call: ({ caller, other }) => caller.membership.lead(0, other.identity.nodeId),
    async later({ leader, cluster }) {
      // A leader hands over only to a follower that has caught up.
      await cluster.sleep(1000);
      await leader.membership.lead(0, leader.identity.nodeId);
      await cluster.sleep(1000);
    },
    state: ({ cluster }) => cluster.leaderOf(0)?.name,
  }),
  // The caller forwards what another node has announced. That node then announces its true client port again.
  'peer MEMBERSHIP (join)': changed(
    'join',
    ({ leader }) => leader.membership.map,
    (node, { other }) => {
      const entry = node.membership.map!.nodes.find(({ nodeId }) => nodeId === other.identity.nodeId)!;
      return node.membership.handle({ kind: 'join', ...entry, clientPort: 1 }, entry.nodeId);
    },
    async (node, { cluster }) => {
      while (node.membership.map!.nodes.some(({ clientPort }) => clientPort === 1)) await cluster.sleep(100);
    },
  ),
  // The cluster version only rises.
  'peer UPGRADE': fencedRequest({
    start: startBeforeUpgrade,
    kind: 'upgrade',
    call: async ({ caller }) => assert.equal(await caller.upgrade.run(), PRETEND_VERSION),
    later: (stage) => setWeight(3)(stage.leader, stage),
    state: ({ leader }) => leader.membership.map,
  }),

  'peer SPLIT (split)': changed('split', mapOf, askSplits(SPLIT), askSplits({ kind: 'cancel' }), stopOther),
  'peer SPLIT (cancel)': changed(
    'cancel',
    mapOf,
    askSplits({ kind: 'cancel' }),
    askSplits(SPLIT),
    inTurn(stopOther, askSplits(SPLIT)),
  ),
  'peer SPLIT (automatic)': changed(
    'automatic',
    mapOf,
    askSplits({ kind: 'automatic', enabled: true }),
    askSplits({ kind: 'automatic', enabled: false }),
  ),
  'peer SPLIT_STEP (hold)': splitStep('hold'),
  'peer SPLIT_STEP (seal)': splitStep('seal'),
  'peer SPLIT_STEP (prepare)': splitStep('prepare'),

  'peer ACCESS (administrator)': accessChanged(setAdministrator('second', true), setAdministrator('third', true)),
  'peer ACCESS (user)': accessChanged(setUser('first'), setUser('second')),
  'peer ACCESS (role)': accessChanged(setRole(''), setRole('public/')),
  'peer ACCESS (token)': accessChanged(
    access((_, nowMs) => ({ what: 'token', token: { ...TOKEN, expiresAtMs: Math.round(nowMs) + 3_600_000 } })),
    access((_, nowMs) => ({ what: 'no-token', id: TOKEN.id, nowMs, expiresAtMs: Math.round(nowMs) + 3_600_000 })),
  ),
  'peer ACCESS (deletion)': accessChanged(
    access({ what: 'no-user', name: 'ann' }),
    setUser('second'),
    setUser('first'),
  ),
  'peer ACCESS (authentication)': accessChanged(
    access({ what: 'enabled', isEnabled: false }),
    access({ what: 'enabled', isEnabled: true }),
  ),
  'peer ACCESS (signing key)': accessChanged(replaceKeys, replaceKeys),

  'peer SCHEMAS (set)': changed('set', schemasOf, setSchema('{"type":"string"}'), setSchema('{"type":"number"}')),
  'peer SCHEMAS (remove)': changed(
    'remove',
    schemasOf,
    (node) => node.schemas.remove('k'),
    setSchema('{"type":"number"}'),
    setSchema('{"type":"string"}'),
  ),

  'peer SETTING': changed(
    'swap',
    async ({ leader }) => (await leader.indexes.list()).map(({ name }) => name),
    (node) => node.indexes.create('by-n', { prefix: 'k', fields: ['n'] }),
    (node) => node.indexes.remove('by-n'),
  ),
  'peer SETTING (new feed)': changed('swap', feedsOf, createFeed, deleteFeed),
  'peer SETTING (paused feed)': changed('swap', feedsOf, pauseFeed, resumeFeed, createFeed),
  'peer SETTING (resumed feed)': changed('swap', feedsOf, resumeFeed, pauseFeed, inTurn(createFeed, pauseFeed)),
  'peer SETTING (deleted feed)': changed('swap', feedsOf, deleteFeed, createFeed, createFeed),
  'peer FEEDS (skip)': requestSentOnce({
    kind: 'skip',
    before: (stage) => createFeed(stage.leader, stage),
    call: ({ caller }) => assert.rejects(caller.feeds!.skip(null, 'orders', 'batch'), { code: 'deadline_exceeded' }),
    later: (stage) => pauseFeed(stage.leader, stage),
    state: feedsOf,
  }),

  'peer BACKUP (start)': changed('set', backupOf, setBackup('/backup'), setBackup('')),
  'peer BACKUP (stop)': changed('set', backupOf, setBackup(''), setBackup('/backup'), setBackup('/backup')),
  // Only the owner of the job gets a lease. The job moves to another node while the leader cannot write to the target.
  'peer BACKUP (lease)': fencedRequest({
    kind: 'lease',
    isOnlyFirst: true,
    before: (stage) => setBackup('/backup')(stage.leader, stage),
    call: async (stage) => (stage.withoutTarget = stage.metaLeader()!),
    later: (stage) => setBackup('')(stage.leader, stage),
    state: backupOf,
  }),

  // Enabling does nothing once the keyspace has its state, and a heartbeat changes no key.
  'peer ETCD_POSITION': changed(
    'enable',
    (stage) => stage.get(stage.metaLeader()!, '{etcd}a'),
    enableEtcd,
    (node) => node.etcd.kv(null).write(changes({ a: '1' })),
  ),
  // A renewal only extends a lease that exists.
  'peer ETCD_LEASE (renew)': changed(
    'renew',
    async ({ leader }) => (await leader.etcd.lessor.ask({ kind: 'list' })).names,
    (node) => node.etcd.leases(null).keepAlive(LEASE),
    (node) => node.etcd.leases(null).revoke(LEASE),
    inTurn(enableEtcd, (node) => node.etcd.leases(null).grant({ ...LEASE, TTL: 3600 })),
  ),
  // Periods are merged, so a period only grows.
  'peer ETCD_QUIET (store)': fencedRequest({
    kind: 'store',
    before: (stage) => enableEtcd(stage.leader, stage),
    call: (stage) => askQuiet(stage, 'store', 10),
    later: (stage) => askQuiet(stage, 'store', 20),
    state: (stage) => askQuiet(stage, 'find', 20),
  }),
};
