import assert from 'node:assert/strict';
import test from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { PluginJson } from '../../../src/base/plugin-json.ts';
import { ABANDONED_MS, MAX_PLUGIN_CALLS } from '../../../src/plugins/host/calls-under-way.ts';
import { QueuePool } from '../../../src/ports/queue-pool.ts';
import { pluginWorld, REQUEST_TIMEOUT_MS, type PluginWorld } from './scripted-processes.ts';

const CALL = { method: 'POST', path: '/transfer', query: '', body: null, user: null, token: '' };

/** `results` gets the code of each error, and 'answer' for an answer. */
function call({ plugins }: PluginWorld, results: string[] = [], bytes = 0): number {
  const bank = plugins.named('bank')!;
  return bank.call({ ...CALL, bytes, refusal: () => null }, (result) =>
    results.push(result instanceof CairnError ? result.code : 'answer'),
  );
}

function statusOf({ plugins }: PluginWorld): PluginJson {
  return plugins.status()[0]!;
}

test('a plugin starts when its node is ready, and takes calls when its setup is done', async () => {
  let isReady = false;
  const world = pluginWorld(() => isReady);
  await world.scheduler.runFor(60_000);
  assert.equal(world.processes.length, 0);
  isReady = true;
  await world.scheduler.runFor(100);
  assert.deepEqual(statusOf(world), { name: 'bank', state: 'starting', restarts: 0, routes: [], triggers: [] });
  assert.throws(() => call(world), { code: 'plugin_unavailable' });
  const process = world.processes[0]!.ready();
  const results: string[] = [];
  process.say({ type: 'answer', id: call(world, results), json: '1' });
  assert.deepEqual([results, world.counts()], [['answer'], { ok: 1, unavailable: 1 }]);
});

test('the pauses between starts double from 0.1 to 30 s, and begin anew after a process has run for a while', async () => {
  const world = pluginWorld();
  const { scheduler, processes } = world;
  const pauseAfterExit = async (): Promise<number> => {
    const [count, exitedMs] = [processes.length, scheduler.nowMs];
    processes.at(-1)!.exit('its process exited with code 1');
    assert.equal(statusOf(world).state, 'failed');
    await scheduler.runUntil(() => processes.length > count);
    processes.at(-1)!.ready();
    return Math.round(scheduler.nowMs - exitedMs);
  };
  const pauses: number[] = [];
  while (pauses.length < 11) pauses.push(await pauseAfterExit());
  assert.deepEqual(pauses, [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 30_000, 30_000]);
  await scheduler.runFor(10_001);
  assert.equal(await pauseAfterExit(), 100);
  const { state, restarts, error } = statusOf(world);
  assert.deepEqual([state, restarts, error], ['running', 12, 'its process exited with code 1']);
});

test('a process that is silent for 10 s is killed, also if it logs, and one that answers is not', async () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  await world.scheduler.runFor(60_500);
  process.isSilent = true;
  for (let i = 0; i < 10; i++) {
    await world.scheduler.runFor(1000);
    process.say({ type: 'log', level: 'info', fields: { plugin: 'another' }, message: 'still here' });
  }
  assert.equal(process.hasEnded, false);
  assert.equal(world.log.all.at(-1)!['plugin'], 'bank');
  await world.scheduler.runFor(1000);
  assert.equal(process.hasEnded, true);
  assert.match(statusOf(world).error!, /did not respond for 10 s/);
});

test('the status names the error of a setup rather than the exit, and no trigger of an ended process runs', () => {
  const world = pluginWorld();
  const process = world.processes[0]!;
  process.say({ type: 'ready', routes: [], triggers: [{ name: 'view', runsHere: true, revision: 7, lagSeconds: 1 }] });
  process.say({ type: 'failed', error: 'x is not defined' });
  process.exit('its process exited with code 1');
  const { error, triggers } = statusOf(world);
  assert.deepEqual([error, triggers], ['x is not defined', [{ name: 'view', runsHere: false, revision: 7 }]]);
});

test('calls of a process that ends have an unknown outcome, and the next process does not get them', async () => {
  const world = pluginWorld();
  world.processes[0]!.ready();
  const results: string[] = [];
  call(world, results);
  call(world, results);
  world.processes[0]!.exit('its process got SIGSEGV');
  await world.scheduler.runFor(2 * REQUEST_TIMEOUT_MS);
  assert.deepEqual([results, world.counts()], [['deadline_exceeded', 'deadline_exceeded'], { lost: 2 }]);
  assert.deepEqual(world.processes[1]!.ready().calls, []);
});

test('each call has its own deadline, is cancelled then, and ends once', async () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  const results: string[] = [];
  const first = call(world, results);
  await world.scheduler.runFor(1000);
  call(world, results);
  await world.scheduler.runFor(REQUEST_TIMEOUT_MS - 500);
  assert.deepEqual(results, ['deadline_exceeded']);
  assert.deepEqual(
    process.received.filter(({ type }) => type === 'cancel'),
    [{ type: 'cancel', id: first }],
  );
  process.say({ type: 'answer', id: first, json: '1' });
  await world.scheduler.runFor(1000);
  assert.deepEqual([results.length, world.counts()], [2, { timeout: 2 }]);
});

test('a cancelled call keeps its place among the 256 until it ends, or for 10 s', async () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  const ids = Array.from({ length: MAX_PLUGIN_CALLS }, () => call(world));
  for (const id of ids) world.plugins.named('bank')!.cancel(id);
  const { queue } = world.plugins.named('bank')!;
  call(world);
  assert.equal(queue.length, 1);
  process.say({ type: 'answer', id: ids[0]!, json: '1' });
  assert.equal(queue.length, 0);
  call(world);
  await world.scheduler.runFor(ABANDONED_MS + 1);
  call(world);
  assert.equal(queue.length, 0);
  assert.deepEqual(world.counts(), { overloaded: 1, timeout: 1, cancelled: MAX_PLUGIN_CALLS });
});

test('a queued call keeps a copy of its body, and a cancelled call is never sent', () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  const bank = world.plugins.named('bank')!;
  const [first] = Array.from({ length: MAX_PLUGIN_CALLS }, () => call(world));
  bank.cancel(call(world));
  const body = Uint8Array.of(7);
  const id = bank.call({ ...CALL, body, bytes: 1, refusal: () => null }, () => {});
  body.fill(0);
  process.say({ type: 'answer', id: first!, json: '1' });
  assert.deepEqual(process.received.at(-1), { ...CALL, type: 'call', id, body: Uint8Array.of(7) });
});

test('when the process ends, queued calls are reported as not executed, and the next process has all permits', async () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  for (let i = 0; i <= MAX_PLUGIN_CALLS; i++) call(world);
  process.exit('its process exited with code 1');
  assert.deepEqual(world.counts(), { lost: MAX_PLUGIN_CALLS, unavailable: 1 });
  await world.scheduler.runFor(200);
  world.processes[1]!.ready();
  for (let i = 0; i <= MAX_PLUGIN_CALLS; i++) call(world);
  assert.equal(world.plugins.named('bank')!.queue.length, 1);
});

test('the bodies under way have at most 64 MiB', () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  const [id] = Array.from({ length: 4 }, () => call(world, [], 16 << 20));
  assert.throws(() => call(world, [], 1), { code: 'overloaded', message: /64 MiB/ });
  process.say({ type: 'answer', id: id!, problem: { status: 422, code: 'refused', message: 'no' } });
  call(world, [], 16 << 20);
  assert.deepEqual(world.counts(), { refused: 1, overloaded: 1 });
});

test('bodies count against the pool until their process exits', () => {
  const pool = new QueuePool(16 << 20);
  const world = pluginWorld(() => true, pool);
  const process = world.processes[0]!.ready();
  for (let i = 0; i <= MAX_PLUGIN_CALLS; i++) call(world, [], 64 << 10);
  assert.throws(() => call(world, [], 16 << 20), { code: 'overloaded', message: /pool of 16 MiB/ });
  process.exit('its process got SIGKILL');
  for (const { what, length, bytes } of pool.quotas) assert.deepEqual([length, bytes], [0, 0], what);
});

test('a stop lets calls under way end, takes no new ones, and starts no process again', async () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  const results: string[] = [];
  const id = call(world, results);
  const stopped = world.plugins.stop(5000);
  assert.equal(process.received.at(-1)!.type, 'stop');
  assert.throws(() => call(world), { code: 'plugin_unavailable' });
  process.say({ type: 'answer', id, json: '1' });
  process.exit('its process exited with code 0');
  await stopped;
  await world.scheduler.runFor(60_000);
  assert.deepEqual([results, world.processes.length], [['answer'], 1]);
  assert.deepEqual(
    world.log.all.filter(({ level }) => level !== 'info'),
    [],
  );
});

test('a process that does not stop in time is killed', async () => {
  const world = pluginWorld();
  const process = world.processes[0]!.ready();
  await world.scheduler.run(world.plugins.stop(5000));
  assert.deepEqual([process.hasEnded, world.scheduler.nowMs], [true, 5000]);
});

test('a stop before the start or between two starts leaves nothing to run', async () => {
  let isReady = false;
  const [early, paused] = [pluginWorld(() => isReady), pluginWorld()];
  paused.processes[0]!.exit('its process exited with code 1');
  for (const { plugins, scheduler } of [early, paused]) {
    await plugins.stop(5000);
    isReady = true;
    await scheduler.runFor(60_000);
  }
  assert.deepEqual([early.processes.length, paused.processes.length], [0, 1]);
});

test('a plugin with a wrong option is not started again, and its status has the remedy', async () => {
  const world = pluginWorld();
  world.processes[0]!.say({ type: 'failed', error: 'options: found "scores"', isPermanent: true });
  world.processes[0]!.exit('its process exited with code 1');
  await world.scheduler.runFor(100_000);
  assert.deepEqual([statusOf(world).state, world.processes.length], ['failed', 1]);
  assert.match(statusOf(world).error!, /"scores".*stays stopped.*restart the node/);
  await world.plugins.stop(1000);
});
