// Two PostgreSQL servers under Patroni elect their primary through the JSON gateway of three nodes.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Loopback } from '../../../bench/runner/loopback.ts';
import { Cluster, NODES } from '../../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { enableKeyspace } from '../../server/api/etcd/etcd-node.ts';
import { missing } from '../tool.ts';
import { PatroniMember, POSTGRES_FOLDER, SCOPE } from './patroni-member.ts';

type Pair = readonly [PatroniMember, PatroniMember];

const SAMPLE_PAUSE_MS = 150;
const skip =
  missing('patroni') || (POSTGRES_FOLDER === '' && 'PostgreSQL is not installed (Debian: apt-get install postgresql)');

/** Samples the roles until the test ends. The first server is asked twice, so a quick failover is not an overlap. */
function sampleRoles(t: TestContext, [first, second]: Pair): { samples: number; overlaps: number } {
  const state = { samples: 0, overlaps: 0, isOver: false };
  const sample = async (): Promise<void> => {
    for (; !state.isOver; state.samples++) {
      if ((await first.isPrimary()) && (await second.isPrimary()) && (await first.isPrimary())) state.overlaps++;
      await pause(SAMPLE_PAUSE_MS);
    }
  };
  const sampling = sample();
  afterwards(t, async () => {
    state.isOver = true;
    await sampling;
  });
  return state;
}

/** Writes a row, and waits until both servers have it. Resolves with the primary and the standby. */
async function replicate(members: Pair, id: number): Promise<Pair> {
  const insert = `CREATE TABLE IF NOT EXISTS t (id int UNIQUE); INSERT INTO t VALUES (${id}) ON CONFLICT DO NOTHING`;
  let [primary, standby] = members;
  await until(`row ${id} is replicated`, async () => {
    if (await standby.isPrimary()) [primary, standby] = [standby, primary];
    return (await primary.sql(insert)) !== null && (await standby.sql('SELECT max(id) FROM t')) === String(id);
  });
  return [primary, standby];
}

/** Unlike the members, patronictl finds the nodes in the member list. */
async function listMembers(t: TestContext, { host }: URL): Promise<string> {
  const file = join(temporaryDirectory(t), 'patronictl.yml');
  writeFileSync(file, JSON.stringify({ scope: SCOPE, etcd3: { host } }));
  return (await promisify(execFile)('patronictl', ['-c', file, 'list'])).stdout;
}

test('PostgreSQL under Patroni fails over while nodes are killed, and never has two primaries', { skip }, async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { started: [], partitions: 1 });
  afterwards(t, () => cluster.stopAll());
  const firstPort = await (await Loopback.claim(cluster.host)).port(NODES.length);
  const stores = NODES.map((_, i) => new URL(`http://${cluster.host}:${firstPort + i}`));
  const start = (name: string): Promise<void> =>
    cluster.startNode(name, { CAIRN_ETCD_PORT: stores[NODES.indexOf(name)]!.port });
  await Promise.all(NODES.map(start));
  await cluster.whole();
  await enableKeyspace(`http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}`);
  const members = await Promise.all([PatroniMember.start(t, 'pg1', stores), PatroniMember.start(t, 'pg2', stores)]);
  const roles = sampleRoles(t, members);

  try {
    let [primary, standby] = await replicate(members, 1);
    assert.match(await listMembers(t, stores[0]!), /pg1.*pg2/s);

    // The primary still runs, so only its lease keeps the standby from being promoted too early.
    primary.setConnected(false);
    for (const name of NODES) {
      await cluster.stopNode(name, 'SIGKILL');
      await cluster.whole();
      await start(name);
      await cluster.whole();
    }
    await until('the standby is promoted after the lease has expired', () => standby.isPrimary());
    primary.setConnected(true);
    [primary, standby] = await replicate(members, 2);

    await Promise.all([cluster.stopNode('n1', 'SIGKILL'), primary.stop()]);
    await until('the standby is promoted after the primary has stopped', () => standby.isPrimary());
    await until('both rows are there', async () => (await standby.sql('SELECT count(*) FROM t')) === '2');
    assert.equal(roles.overlaps, 0, 'both servers were primaries');
    t.diagnostic(`${roles.samples} samples had at most one primary`);
  } catch (error) {
    for (const { name, log } of members) t.diagnostic(`${name}: ${log.slice(-10_000)}`);
    throw error;
  }
});
