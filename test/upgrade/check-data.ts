// Checks running nodes against what write-data.ts has written. The checks write only keys with LATER,
// so they can be repeated on the same nodes.
import assert from 'node:assert/strict';
import { LockHeldError, SchemaError, type CairnClient } from '../../src/client/index.ts';
import { TIMEOUT_MS } from '../integration/data-directory.ts';
import { assertRestored, restore } from './backups.ts';
import { TODAY } from './builds.ts';
import { checkEtcdKeys, checkLeaseRevocation } from './etcd.ts';
import { checkIndexes } from './indexes.ts';
import type { Nodes } from './nodes.ts';
import { readLayout } from './partition-counts.ts';
import { LATER, newestRevision, readEach, readState } from './stored-state.ts';
import { checkRestoredUsers, checkUsers } from './users.ts';
import { send, type Features, type Written } from './write-data.ts';

export async function checkData(nodes: Nodes, written: Written): Promise<void> {
  const client = nodes.client(TODAY);
  await checkState(client, written);
  if (written.layout !== undefined) assert.deepEqual(await readLayout(nodes), written.layout);
  await checkHistory(client, written);
  await checkWritesGoOn(client, written);
  if (written.features !== undefined) {
    await checkUsers(nodes, written.features.users);
    await checkSchemas(nodes, client, written.features);
    await checkLocks(client, written.features);
    if (written.features.etcdKeys !== undefined) await checkEtcdKeys(nodes, written.features.etcdKeys);
    for (const prefix of written.features.indexed ?? []) await checkIndexes(nodes, prefix);
    for (const write of written.features.answered) assert.deepEqual(await send(nodes, write), write.answer);
  }
  // A compaction reads every old table, and today's build writes what it has found.
  await Promise.all(nodes.names.map((node) => nodes.ask('management', 'POST', '/compact', { node })));
  await checkState(client, written);
}

/** The client of every release can do this. */
export async function checkState(client: CairnClient, { state, absent }: Written): Promise<void> {
  assert.deepEqual(await readState(client), state);
  assert.deepEqual(await readEach(client, [...Object.keys(state), ...absent]), state);
}

/** `nodes` has none yet. */
export async function checkBackup(nodes: Nodes, address: string, { state, features }: Written): Promise<void> {
  const { backupRevision, users } = features!;
  await restore(nodes, address);
  const client = nodes.client(TODAY);
  const copied = Object.entries(state).filter(([, { revision }]) => revision <= backupRevision!);
  assertRestored(await readState(client), Object.fromEntries(copied));
  await checkRestoredUsers(nodes, users);
  for (const prefix of features!.indexed ?? []) await checkIndexes(nodes, prefix);
  assert.deepEqual(withoutVersions(await nodes.ask('http', 'GET', '/schemas')), withoutVersions(features!.schemas));
  if (features!.etcdKeys !== undefined) await checkLeaseRevocation(nodes, features!.etcdKeys);
}

function withoutVersions(schemas: unknown): object[] {
  return (schemas as { items: object[] }).items.map((schema) => ({ ...schema, version: 0 }));
}

async function checkHistory(client: CairnClient, { history, expiredRevision }: Written): Promise<void> {
  for (const { revision, value } of history) {
    assert.deepEqual(await client.get('history', { at: revision }), value === null ? null : { value, revision });
  }
  const listed = [];
  for await (const version of client.versions('history')) {
    if (!version.deleted) listed.unshift({ revision: version.revision, value: version.value });
  }
  // A write that was sent twice has one more version.
  const isAnswered = ({ revision }: { revision: number }): boolean => history.some((one) => one.revision === revision);
  assert.deepEqual(
    listed.filter(isAnswered),
    history.filter(({ value }) => value !== null),
  );
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  for await (const { type } of client.watch({ key: 'expired', since: expiredRevision, signal })) {
    assert.equal(type, 'expire');
    break;
  }
}

async function checkWritesGoOn(client: CairnClient, { state }: Written): Promise<void> {
  const keys = Array.from({ length: 16 }, (_, i) => `${LATER}${i}`);
  const newest = newestRevision(state);
  const check = async (key: string): Promise<void> => {
    const { revision } = await client.put(key, key);
    assert.ok(revision > newest, `expected a revision above ${newest}, found ${revision}`);
    assert.deepEqual(await client.get(key), { value: key, revision });
  };
  await Promise.all(keys.map(check));
  // It locks every old key that it compares, so it fails if an old lock never ends. An etcd key cannot be locked.
  const compare = Object.entries(state)
    .filter(([key]) => !key.includes('{etcd}'))
    .map(([key, { revision }]) => ({ key: Buffer.from(key, 'latin1'), revision }));
  assert.ok((await client.txn({ compare, success: [{ increment: `${LATER}count` }] })).succeeded);
}

async function checkSchemas(nodes: Nodes, client: CairnClient, { schemas }: Features): Promise<void> {
  assert.deepEqual(await nodes.ask('http', 'GET', '/schemas'), schemas);
  for (const prefix of ['table:', 'log:']) {
    await assert.rejects(client.put(`${prefix}user:${LATER}`, { name: 7 }), SchemaError);
    await client.put(`${prefix}user:${LATER}`, { name: 'Ben' });
    await client.put(`${prefix}draft:${LATER}`, { name: 7 });
  }
}

async function checkLocks(client: CairnClient, { held }: Features): Promise<void> {
  await assert.rejects(
    client.lock('nightly', { waitSeconds: 0 }, () => undefined),
    LockHeldError,
  );
  assert.equal((await client.get('lock:{nightly}'))?.revision, held.lock);
  assert.deepEqual(await client.leader('scheduler'), { value: { address: 'web1' }, token: held.election });
}
