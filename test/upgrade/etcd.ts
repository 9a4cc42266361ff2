// The etcd keyspace stores versions and leases beside its keys.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { writeEtcd } from '../../src/cli/commands/etcd/keyspace-calls.ts';
import { ALL_ETCD_KEYS } from '../../src/database/commands/etcd/layout.ts';
import { changes, LEASE, LIST, listed, type Listed } from '../cli/commands/etcd/keyspace-node.ts';
import { TODAY, type Build } from './builds.ts';
import type { Nodes } from './nodes.ts';

type Write = (write: Parameters<typeof writeEtcd>[1]) => ReturnType<typeof writeEtcd>;

/** Like `Listed`, but JSON can hold its lease ids. */
export type EtcdKeys = Record<string, Omit<Listed[string], 'lease'> & { readonly lease: string }>;

export async function enableWithLease(nodes: Nodes, build: Build): Promise<void> {
  await nodes.ask('management', 'POST', '/etcd/enable');
  const write = await writerOf(nodes, build);
  await write({ grant: { ID: LEASE, TTL: 86_400 } });
}

/** Each call also raises the version of the key `shared`. Resolves with all keys. */
export async function writeEtcdKeys(nodes: Nodes, build: Build, prefix: string): Promise<EtcdKeys> {
  const write = await writerOf(nodes, build);
  const [leased, freed, gone] = [`${prefix}leased`, `${prefix}freed`, `${prefix}gone`];
  await write(changes({ [leased]: '{"a":1}', [freed]: '1', [gone]: '1' }, LEASE));
  await write(changes({ [freed]: '\xff\0', [gone]: null, shared: prefix }));
  return readEtcdKeys(write);
}

export async function checkEtcdKeys(nodes: Nodes, expected: EtcdKeys): Promise<void> {
  assert.deepEqual(await readEtcdKeys(await writerOf(nodes, TODAY)), expected);
}

/** Revoking the lease must delete exactly its keys. This changes the data, so it is the last check of these nodes. */
export async function checkLeaseRevocation(nodes: Nodes, expected: EtcdKeys): Promise<void> {
  await checkEtcdKeys(nodes, expected);
  const write = await writerOf(nodes, TODAY);
  await write(changes({ shared: 'new' }));
  await write({ revoke: { ID: LEASE }, writable: [ALL_ETCD_KEYS] });
  const remaining = await readEtcdKeys(write);
  assert.deepEqual(Object.keys(remaining), ['log:freed', 'shared', 'table:freed']);
  assert.deepEqual(remaining['shared'], { ...expected['shared'], value: 'new', version: 3 });
}

async function readEtcdKeys(write: Write): Promise<EtcdKeys> {
  const entries = Object.entries(listed(await write(LIST)));
  return Object.fromEntries(entries.map(([key, fields]) => [key, { ...fields, lease: String(fields.lease) }]));
}

/** Uses the build's own code, because today's client refuses the nodes of early releases. */
async function writerOf(nodes: Nodes, build: Build): Promise<Write> {
  const url = pathToFileURL(join(build.root, 'dist/src/cli/commands/etcd/keyspace-calls.js'));
  // Today's client is loaded from the sources, and a module of dist/ would not know it.
  const calls = build === TODAY ? { writeEtcd } : ((await import(url.href)) as { writeEtcd: typeof writeEtcd });
  const client = nodes.client(build);
  return (write) => calls.writeEtcd(client, write);
}
