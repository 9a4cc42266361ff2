// The etcd keyspace needs cluster version 14. Until it is enabled, its keys are ordinary keys that users may own.
import assert from 'node:assert/strict';
import type { MirrorStatusJson } from '../../src/base/mirror-json.js';
import { writeEtcd } from '../../src/cli/commands/etcd/keyspace-calls.js';
import type { CairnClient } from '../../src/client/index.js';
import { ALL_ETCD_KEYS } from '../../src/database/commands/etcd/layout.js';
import { changes, LEASE, LIST, listed, type Listed } from '../cli/commands/etcd/keyspace-node.js';
import { until } from '../integration/data-directory.js';
import { TODAY, type Build } from './builds.js';
import type { Nodes } from './nodes.js';

const OWN_KEYS = ['state{etcd}', '{etcd}mine', 'leases{etcd}mine'];

/** An enabled keyspace would reject the expiry and the reserved keys. */
export async function writeOwnKeys(nodes: Nodes, old: Build): Promise<void> {
  const puts = [...OWN_KEYS, 'a', 'b', 'c', 'd'].map((put) => ({ put, value: 1, ttlSeconds: 3600 }));
  await nodes.client(old).batch(puts, { atomic: true });
}

/** The cluster runs today's build at the version of the release, which has written the keys of `writeOwnKeys`. */
export async function upgradeAndEnable(nodes: Nodes, old: Build): Promise<Listed> {
  const enable = async (): Promise<string> => {
    const { status, body } = await nodes.call<{ detail?: string }>('management', 'POST', '/etcd/enable');
    return `${status} ${body.detail}`;
  };
  assert.match(await enable(), /^501 .*cluster version 14.*`cairn cluster upgrade`/);
  assert.equal((await nodes.ask<{ enabled: boolean }>('management', 'GET', '/etcd')).enabled, false);
  await nodes.ask('management', 'POST', '/cluster/upgrade');
  assert.match(await enable(), /^412 /);
  const oldClient = nodes.client(old);
  for (const key of OWN_KEYS) assert.ok((await oldClient.getRaw(key))?.expiresAt);
  await writeOwnKeys(nodes, old);
  for (const key of OWN_KEYS) {
    assert.ok((await enable()).includes(`has "${key}"`));
    await oldClient.delete(key);
  }
  assert.match(await enable(), /^200 /);

  const client = nodes.client(TODAY);
  await writeEtcd(client, { grant: { ID: LEASE, TTL: 3600 } });
  await oldClient.put('{etcd}mine', 1);
  await oldClient.put('{etcd}gone', 1);
  await writeEtcd(client, changes({ mine: '2', gone: null, raw: '\xff' }, LEASE));
  const keys = listed(await writeEtcd(client, LIST));
  assert.deepEqual([Object.keys(keys), keys['mine']!.version], [['mine', 'raw'], 2]);
  return keys;
}

export function untilStandbyIsRefused(standby: Nodes): Promise<void> {
  return until('the standby names the remedy', async () => {
    const { error = '' } = await standby.ask<MirrorStatusJson>('management', 'GET', '/mirror');
    return /etcd keyspace.*`cairn cluster upgrade`/.test(error);
  });
}

export async function checkKeyspace(nodes: Nodes, expected: Listed): Promise<void> {
  assert.deepEqual(listed(await writeEtcd(nodes.client(TODAY), LIST)), expected);
}

/** Like `Listed`, but JSON can hold its lease ids. */
export type EtcdKeys = Record<string, Omit<Listed[string], 'lease'> & { readonly lease: string }>;

export async function enableWithLease(nodes: Nodes): Promise<void> {
  await nodes.ask('management', 'POST', '/etcd/enable');
  await writeEtcd(nodes.client(TODAY), { grant: { ID: LEASE, TTL: 86_400 } });
}

/** Each call also raises the version of the key `shared`. Resolves with all keys. */
export async function writeEtcdKeys(nodes: Nodes, prefix: string): Promise<EtcdKeys> {
  const client = nodes.client(TODAY);
  const [leased, freed, gone] = [`${prefix}leased`, `${prefix}freed`, `${prefix}gone`];
  await writeEtcd(client, changes({ [leased]: '{"a":1}', [freed]: '1', [gone]: '1' }, LEASE));
  await writeEtcd(client, changes({ [freed]: '\xff\0', [gone]: null, shared: prefix }));
  return readEtcdKeys(client);
}

export async function checkEtcdKeys(nodes: Nodes, expected: EtcdKeys): Promise<void> {
  assert.deepEqual(await readEtcdKeys(nodes.client(TODAY)), expected);
}

/** Revoking the lease must delete exactly its keys. This changes the data, so it is the last check of these nodes. */
export async function checkLeaseRevocation(nodes: Nodes, expected: EtcdKeys): Promise<void> {
  await checkEtcdKeys(nodes, expected);
  const client = nodes.client(TODAY);
  await writeEtcd(client, changes({ shared: 'new' }));
  await writeEtcd(client, { revoke: { ID: LEASE }, writable: [ALL_ETCD_KEYS] });
  const remaining = await readEtcdKeys(client);
  assert.deepEqual(Object.keys(remaining), ['log:freed', 'shared', 'table:freed']);
  assert.deepEqual(remaining['shared'], { ...expected['shared'], value: 'new', version: 3 });
}

async function readEtcdKeys(client: CairnClient): Promise<EtcdKeys> {
  const entries = Object.entries(listed(await writeEtcd(client, LIST)));
  return Object.fromEntries(entries.map(([key, fields]) => [key, { ...fields, lease: String(fields.lease) }]));
}
