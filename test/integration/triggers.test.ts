import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { PluginsJson, TriggerJson } from '../../src/base/plugin-json.ts';
import { CairnClient } from '../../src/client/index.ts';
import { TriggerChecker, type TakenChange } from '../sim/checkers/triggers.ts';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, TIMEOUT_MS, until } from './data-directory.ts';

const KEYS = 1000;
const WRITERS = 4;

/** One call of the handler. */
interface Call {
  readonly pid: number;
  readonly nodePid: number;
  readonly changes: readonly TakenChange[];
}

/**
 * The handlers of all nodes append to one file, which so has the order of their calls. They wait
 * first, so that a kill mostly hits a call under way.
 */
function pluginSource(file: string): string {
  return `
    import { appendFileSync } from 'node:fs';
    import { setTimeout } from 'node:timers/promises';
    export default (plugin) => plugin.trigger('all', { prefix: 'k:' }, async (list) => {
      await setTimeout(5);
      const changes = list.map(({ type, key, revision, value }) => ({ type, key, revision, value }));
      const call = { pid: process.pid, nodePid: process.ppid, changes };
      appendFileSync(${JSON.stringify(file)}, '\\n' + JSON.stringify(call) + '.');
    });`;
}

/** A line without its full stop is still being written, or its process was killed in the write. */
function callsIn(file: string): Call[] {
  const lines = readFileSync(file, 'utf8').split('\n');
  return lines.filter((line) => line.endsWith('.')).map((line) => JSON.parse(line.slice(0, -1)) as Call);
}

test('Rule triggers-miss-nothing: writers go on while the process and the node of a trigger are killed', async (t) => {
  const directory = temporaryDirectory(t);
  const [module, file] = [join(directory, 'copy.mjs'), join(directory, 'calls.txt')];
  writeFileSync(module, pluginSource(file));
  writeFileSync(file, '');
  const cluster = await Cluster.start(directory, { partitions: 4, environment: { CAIRN_PLUGINS: `copy=${module}` } });
  afterwards(t, () => cluster.stopAll());
  const client = new CairnClient({ endpoints: NODES.map((node) => cluster.endpoint(node)), deadlineMs: TIMEOUT_MS });
  afterwards(t, () => client.close());
  const statuses = (): Promise<(TriggerJson | undefined)[]> =>
    Promise.all(
      [...cluster.servers.keys()].map(async (node) => {
        const { body } = await cluster.manage(node, '/api/v1/plugins');
        return (JSON.parse(body) as PluginsJson).items[0]?.triggers[0];
      }),
    );
  await until('the trigger runs', async () => (await statuses()).some((status) => (status?.revision ?? 0) > 0));

  const checker = new TriggerChecker();
  let written = 0;
  let isOver = false;
  const write = async (writer: number): Promise<void> => {
    for (let round = 0; !isOver; round++) {
      // Some transactions are larger than a list, and each deletes a key too.
      const [gone, ...puts] = Array.from({ length: round % 50 === 0 ? 150 : 2 }, (_, i) => {
        return `k:${writer}:${(7 * round + i) % KEYS}`;
      });
      const values = puts.map((put) => ({ put, value: ++written }));
      const { revision, results } = await client.txn({ success: [{ delete: gone! }, ...values] });
      if (results[0]?.deleted === true) checker.written({ key: gone!, revision, value: undefined }, true);
      for (const { put, value } of values) checker.written({ key: put, revision, value }, true);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  };
  const writers = Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
  afterwards(t, () => ((isOver = true), writers));

  const killed: number[] = [];
  /** Waits until a process that is alive has handled some changes that are newer than now. */
  const nextHolder = async (): Promise<Call> => {
    const goal = written + 500;
    let last: Call | undefined;
    await until('a process handles new changes', () => {
      last = callsIn(file).at(-1);
      return last !== undefined && !killed.includes(last.pid) && last.changes.some(({ value }) => Number(value) > goal);
    });
    killed.push(last!.pid);
    return last!;
  };
  process.kill((await nextHolder()).pid, 'SIGKILL');
  const { nodePid } = await nextHolder();
  await cluster.stopNode(
    NODES.find((node) => cluster.servers.get(node)!.child.pid === nodePid)!,
    'SIGKILL',
  );
  await nextHolder();
  isOver = true;
  await writers;

  const { newest } = checker;
  await until('both nodes report the last write', async () =>
    (await statuses()).every((status) => (status?.revision ?? 0) >= newest),
  );
  for (const { changes } of callsIn(file)) checker.took(changes);
  checker.check();
  const distinct = new Set(checker.taken.map(({ key, revision }) => `${key}@${revision}`)).size;
  t.diagnostic(`${distinct} changes arrived, and ${checker.taken.length - distinct} of them a second time`);
  assert.equal((await statuses()).filter((status) => status?.runsHere).length, 1);
});
