import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PluginJson } from '../../src/base/plugin-json.ts';
import { listProcesses } from '../../src/platform/child-processes/process-list.ts';
import { startPluginNode, type PluginAnswer, type PluginNode } from '../plugins/runtime/start-plugin-node.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const FLAGS = ['--partitions', '4', '--request-timeout', '60s'];

/** Each call leaves its id in a file before anything can go wrong, so a repeated call would show. */
const FAULTY = `
import { spawn } from 'node:child_process';
import { appendFileSync } from 'node:fs';

const kept = [];
const FAULTS = {
  none: () => process.pid,
  spawns: () => spawn('sleep', ['600']).pid,
  throws() { throw new Error('a bug'); },
  throwsLater: () => new Promise(() => setImmediate(() => { throw new Error('a late bug'); })),
  exits: () => process.exit(3),
  loops(log) { log.warn('the loop begins'); for (;;); },
  logs(log) { for (let i = 0; i < 100_000; i++) log.info({ i }, 'one more line'); },
  fillsHeap() { for (;;) kept.push(new Array(10_000).fill(kept.length)); },
  fillsBuffers() { while (kept.length < 128) kept.push(Buffer.alloc(8 << 20, 1)); for (;;); },
};

export default function faulty(plugin) {
  plugin.route('POST', '/:fault/:id', ({ params }) => {
    appendFileSync(plugin.options.calls, params.id + '\\n');
    return FAULTS[params.fault](plugin.log);
  });
}`;

const HEALTHY = `
export default function healthy(plugin) {
  plugin.route('POST', '/count', async ({ cairn }) => (await cairn.txn({ success: [{ increment: 'count' }] })).succeeded);
}`;

/** Each plugin gets its faults one after the other. `error` is that of the status after a restart. */
const FAULTS: Readonly<Record<string, readonly { fault: string; status: number; error?: RegExp }[]>> = {
  looping: [{ fault: 'loops', status: 504, error: /did not respond for 10 s/ }],
  crashing: [
    { fault: 'throws', status: 500 },
    { fault: 'logs', status: 200 },
    { fault: 'exits', status: 504, error: /exited with code 3/ },
    { fault: 'throwsLater', status: 504, error: /an exception was not caught: Error: a late bug/ },
    { fault: 'fillsHeap', status: 504, error: /the heap has reached memory-mb, which is 64/ },
    { fault: 'fillsBuffers', status: 504, error: /out of memory: expected at most 640 MB with Buffers/ },
  ],
};

function childrenOf(node: PluginNode): number[] {
  return listProcesses().flatMap(({ pid, parent }) => (parent === node.child.pid ? [pid] : []));
}

async function statusOf(node: PluginNode, plugin: string): Promise<PluginJson> {
  return (await node.plugins()).find(({ name }) => name === plugin)!;
}

/** Calls the routes of the faulty plugins, and notes the status that each call got. */
class FaultyCalls {
  readonly statuses: number[] = [];
  readonly #node: PluginNode;

  constructor(node: PluginNode) {
    this.#node = node;
  }

  async call(plugin: string, fault: string): Promise<number> {
    const id = this.statuses.push(0) - 1;
    return (this.statuses[id] = (await this.#node.call('POST', `/${plugin}/${fault}/${id}`)).status);
  }

  async suffer(plugin: string): Promise<void> {
    let restarts = 0;
    for (const { fault, status, error } of FAULTS[plugin]!) {
      assert.equal(await this.call(plugin, fault), status, fault);
      await until(`${plugin} answers after it ${fault}`, async () => (await this.call(plugin, 'none')) === 200);
      const now = await statusOf(this.#node, plugin);
      if (error !== undefined) assert.match(now.error ?? '', error);
      assert.deepEqual([now.state, now.restarts], ['running', error === undefined ? restarts : ++restarts], fault);
    }
  }
}

// The loop takes ten seconds, in which the other tests run.
test('the processes of plugins', { concurrency: true }, async (all) => {
  const faults = all.test(
    'Rule plugins-cost-only-their-calls: a plugin that throws, loops, exits or fills its memory fails nothing else',
    async (t) => {
      const callsFile = join(temporaryDirectory(t), 'calls');
      const faulty = { source: FAULTY, options: { calls: callsFile }, 'memory-mb': 64 };
      const plugins = { looping: faulty, crashing: faulty, healthy: { source: HEALTHY } };
      const node = await startPluginNode({ plugins, flags: FLAGS });
      afterwards(t, () => node.close());
      const client = node.client();
      const calls = new FaultyCalls(node);

      let isOver = false;
      const repeat = async (work: (round: number) => Promise<unknown>): Promise<number> => {
        for (let round = 0; ; round++) {
          if (isOver) return round;
          await work(round);
        }
      };
      const ok = ({ status, text, json }: PluginAnswer): unknown => (assert.equal(status, 200, text), json?.['value']);
      const writeAndRead = (key: string): Promise<number> =>
        repeat(async (value) => {
          ok(await node.http('PUT', `/api/v1/kv/${key}`, { value }));
          assert.equal(ok(await node.http('GET', `/api/v1/kv/${key}`)), value);
        });
      const bystander = (plugin: string): Promise<number> =>
        repeat(() => calls.call(plugin, 'none').then(() => sleep(5)));
      const load = Promise.all([
        repeat(async () => ok(await node.call('POST', '/healthy/count'))),
        repeat(async () => {
          const answer = await fetch(`http://${node.host}:${node.managementPort}/readyz`);
          assert.equal(answer.status, 200, await answer.text());
          await sleep(20);
        }),
        repeat((value) => client.put('binary', value)),
        ...['a', 'b', 'c', 'd'].map(writeAndRead),
        ...Object.keys(FAULTS).map(bystander),
      ]);
      const suffered = Promise.all(Object.keys(FAULTS).map((plugin) => calls.suffer(plugin)));
      await Promise.race([suffered, load]).finally(() => (isOver = true));
      const rounds = await load;
      t.diagnostic(`rounds of each caller: ${rounds.join(', ')}`);

      assert.ok(rounds.every((count) => count > 10));
      assert.equal((await client.get('count'))?.value, rounds[0]);
      assert.equal((await statusOf(node, 'healthy')).restarts, 0);
      assert.equal(childrenOf(node).length, 3);

      const executed = readFileSync(callsFile, 'utf8').trim().split('\n').map(Number);
      const once = new Set(executed);
      assert.equal(once.size, executed.length, 'no call is repeated');
      assert.deepEqual(
        [...new Set(calls.statuses)].sort((a, b) => a - b),
        [200, 500, 503, 504],
      );
      for (const [id, status] of calls.statuses.entries()) {
        if (status !== 504) assert.equal(once.has(id), status !== 503, `call ${id} got ${status}`);
      }
      const lines = node.lines.filter((line) => line.includes('one more line')).length;
      assert.ok(lines > 900 && lines < 10_000, `${lines} of 100,000 lines are in the log`);
    },
  );

  const orphans = all.test('a process ends with its children, also in a loop after kill -9 of its node', async (t) => {
    const faulty = { source: FAULTY, options: { calls: join(temporaryDirectory(t), 'calls') } };
    const node = await startPluginNode({ plugins: { looping: faulty, idle: faulty, exiting: faulty }, flags: FLAGS });
    const children = childrenOf(node);
    const left = (): number[] => listProcesses().flatMap(({ pid }) => (children.includes(pid) ? [pid] : []));
    afterwards(t, () => left().forEach((pid) => process.kill(pid, 'SIGKILL')));
    afterwards(t, () => node.close());
    assert.equal(children.length, 3);
    for (const name of ['looping', 'idle', 'exiting']) {
      children.push(Number((await node.call('POST', `/${name}/spawns/0`)).text));
    }
    assert.equal(left().length, 6);
    await node.call('POST', '/exiting/exits/0');
    await until('a process that exits takes its child along', () => left().length === 4);
    const lost = assert.rejects(node.call('POST', '/looping/loops/1'));
    await until('the loop runs', () => node.lines.some((line) => line.includes('the loop begins')));
    await node.stop('SIGKILL');
    await lost;
    await until('all processes have ended', () => left().length === 0);
  });

  const wrongModules = all.test('a module that is wrong has failed with the cause, and its node serves', async (t) => {
    const mistakes: Readonly<Record<string, readonly [source: string, error: RegExp]>> = {
      unexported: [
        'export function setup() {}',
        /unexported\.mjs: expected `export default .* found no default export/,
      ],
      unloadable: ['export default (', /unloadable\.mjs can't be loaded .*node --check.*SyntaxError/],
      misconfigured: [
        'import { OptionsError } from "cairn-kv/plugin"; export default () => { throw new OptionsError("no rate"); };',
        /^no rate/,
      ],
      misrouted: ['export default async (p) => p.route("GET", "a", () => 1);', /setup has failed: .*with a slash/],
    };
    const plugins = Object.fromEntries(Object.entries(mistakes).map(([name, [source]]) => [name, { source }]));
    const node = await startPluginNode({ plugins, flags: FLAGS, waits: false });
    afterwards(t, () => node.close());
    await node.client().put('key', 1);
    for (const [name, [, error]] of Object.entries(mistakes)) {
      await until(`${name} has failed`, async () => (await statusOf(node, name)).state === 'failed');
      assert.match((await statusOf(node, name)).error ?? '', error);
      assert.equal((await node.call('GET', `/${name}/a`)).json['code'], 'plugin_unavailable');
    }
  });

  const busy = all.test('Rule busy-triggers-keep-their-lock: two triggers block their thread in turn', async (t) => {
    // Each call outlasts the lock's ttl, and both together outlast the silence that the node allows.
    const source = `export default (plugin) => {
      for (const name of ['a', 'b']) plugin.trigger(name, { prefix: 'job' }, () => {
        plugin.log.warn('a call begins');
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5600);
      });
    };`;
    const node = await startPluginNode({ plugins: { busy: { source } }, flags: FLAGS });
    afterwards(t, () => node.close());
    const reach = (goal: number): Promise<void> =>
      until('both triggers advance', async () =>
        (await statusOf(node, 'busy')).triggers.every(({ revision }) => revision >= goal),
      );
    const client = node.client();
    const locks = (): Promise<unknown> => client.getMany(['lock:{triggers/busy/a}', 'lock:{triggers/busy/b}']);
    await reach(1);
    const before = await locks();
    await reach((await client.put('job', 1)).revision);
    assert.deepEqual(await locks(), before);
    assert.equal(node.lines.filter((line) => line.includes('a call begins')).length, 2);
  });

  const none = all.test('a node without plugins has no child process', async (t) => {
    const node = await startPluginNode({ plugins: {}, flags: FLAGS });
    afterwards(t, () => node.close());
    await node.client().put('key', 1);
    assert.deepEqual([await node.plugins(), childrenOf(node)], [[], []]);
  });

  await Promise.all([faults, orphans, wrongModules, busy, none]);
});
