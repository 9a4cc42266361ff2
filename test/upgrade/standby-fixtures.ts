// A standby gets the idempotency records of its source only during a planned promotion. So the release promotes the
// standby and switches back. Each cluster then holds records of writes that the other has executed.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { afterwards } from '../integration/data-directory.ts';
import { buildOf, TODAY } from './builds.ts';
import { packFixture, unpackFixture } from './fixtures.ts';
import { promote } from './mirrors.ts';
import { Nodes, nodesOf } from './nodes.ts';
import { RELEASES } from './releases.ts';
import { readState, type State } from './stored-state.ts';
import { answeredOf, flush, send, type Answered } from './write-data.ts';

export interface WrittenStandby {
  readonly state: State;
  /** The source has executed these writes, and the standby has inherited their records. */
  readonly atSource: readonly Answered[];
  /** The standby has executed these writes while it was the source. */
  readonly atStandby: readonly Answered[];
}

export interface StandbyPair {
  readonly source: Nodes;
  readonly standby: Nodes;
}

/** The release that writes each archive. */
export const STANDBY_FIXTURES: Readonly<Record<string, string>> = { 'standby-0.12.0': '0.12.0' };

const NODE = ['n1'];

/** Returns the file of the archive. */
export async function makeStandbyFixture(name: string): Promise<string> {
  const build = await buildOf(RELEASES.find((release) => release.name === STANDBY_FIXTURES[name])!);
  return packFixture(name, NODE, async (standby): Promise<WrittenStandby> => {
    const source = await sourceOf(standby);
    const { flags } = source;
    try {
      // Only a cluster that has data stays the source with the flags of a standby.
      source.flags = [];
      await source.start(build, NODE);
      const inTables = await writeOnce(source, 'table:');
      await source.stop('SIGTERM');
      source.flags = flags;
      await Promise.all([source.start(build, NODE), standby.start(build, NODE)]);
      await promote(standby);
      const atStandby = await writeOnce(standby, 'switched:');
      await flush(standby);
      await promote(source);
      const inLog = await writeOnce(source, 'log:');
      await promote(standby);
      await promote(source);
      const state = await readState(standby.client(build));
      await Promise.all([source.stop('SIGKILL'), standby.stop('SIGKILL')]);
      // This reserve of disk space has a megabyte of random bytes, and a node creates it again.
      for (const nodes of [source, standby]) fs.rmSync(join(nodes.directory('n1'), 'cairn.ballast.start'));
      return { state, atSource: [...inTables, ...inLog], atStandby };
    } finally {
      await source.close();
    }
  });
}

/** Returns stopped nodes. */
export async function unpackStandby(t: TestContext, name: string): Promise<[StandbyPair, WrittenStandby]> {
  const standby = await nodesOf(t, NODE);
  const written = unpackFixture<WrittenStandby>(name, standby);
  const source = await sourceOf(standby);
  afterwards(t, () => source.close());
  return [{ source, standby }, written];
}

/** Each retry must get the first answer, and change nothing. */
export async function checkRetries(nodes: Nodes, { state, atSource, atStandby }: WrittenStandby): Promise<void> {
  for (const write of [...atSource, ...atStandby]) assert.deepEqual(await send(nodes, write), write.answer, write.key);
  assert.deepEqual(await readState(nodes.client(TODAY)), state);
}

/** Makes each cluster a standby of the other. Their partition counts differ, so a record changes its partition. */
async function sourceOf(standby: Nodes): Promise<Nodes> {
  const source = await Nodes.claim(join(standby.folder, 'source'), NODE);
  source.partitions = 2;
  source.clockShiftMs = standby.clockShiftMs;
  source.flags = ['--standby', 'first', '--mirror-from', standby.endpointOf('n1')];
  standby.flags = ['--standby', 'second', '--mirror-from', source.endpointOf('n1')];
  return source;
}

async function writeOnce(nodes: Nodes, prefix: string): Promise<Answered[]> {
  const append = { op: 'append', prefix: `${prefix}{chat}:`, counter: `${prefix}{chat}last`, value: 'Hi' };
  const values = Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [`${prefix}batch:${name}`, 1]));
  await nodes.ask('http', 'PUT', `/kv/${prefix}account`, { body: { value: { credits: 0 } } });
  const writes = [
    ...answeredOf(prefix),
    { method: 'PATCH', path: `/kv/${prefix}account`, key: `${prefix}update`, body: { $inc: { credits: 5 } } },
    { method: 'POST', path: '/kv/txn', key: `${prefix}append`, body: { success: [append] } },
    { method: 'POST', path: '/kv/batch', key: `${prefix}batch`, body: values },
  ];
  return Promise.all(writes.map(async (write) => ({ ...write, answer: await send(nodes, write) })));
}
