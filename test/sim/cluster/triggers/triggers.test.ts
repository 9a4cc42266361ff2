import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sleep } from '../../../../src/ports/backoff.ts';
import { TriggerRun } from './run-triggers.ts';
import { CHECKPOINT_KEY, keys, SHORT_TIMINGS, TriggerWorld, type WorldShape } from './trigger-world.ts';

type Story = (world: TriggerWorld) => Promise<void>;

const SEEDS = Number(process.env['CAIRN_TEST_TRIGGER_SEEDS'] ?? 1);
const SHORT_HISTORY = { historyWindowMs: 2500 };
const NEVER = new Promise<void>(() => undefined);

/** Runs the story, and rejects if a checker finds a violation. */
async function staged(shape: WorldShape, story: Story): Promise<void> {
  const world = new TriggerWorld(shape);
  try {
    await world.start();
    await story(world);
    await world.catchUp();
    world.checker.check();
  } finally {
    world.end();
  }
}

/** Kills the process when the handler has been in its next call but `skipped` for longer than a save takes. */
async function killInCall(world: TriggerWorld, skipped: number, cause: () => unknown): Promise<void> {
  const last = world.calls.length + skipped + 1;
  world.handle = () => (world.calls.length === last ? NEVER : undefined);
  await cause();
  await world.until('the handler is called', () => world.calls.length === last);
  await world.scheduler.runFor(3 * SHORT_TIMINGS.checkpointMs);
  world.kill(world.holder!);
}

test('Rule triggers-miss-nothing: three nodes compete under crashes, pauses and partitions', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    await assert.doesNotReject(
      staged({ seed, nodes: 3 }, (world) => new TriggerRun(world).run()),
      `seed ${seed}`,
    );
  }
});

test('Rule triggers-miss-nothing: a crash in the middle of a large transaction loses none of its keys', async () => {
  const story: Story = async (world) => {
    await world.startPlugins();
    await killInCall(world, 1, () => world.run(world.write(keys(150))));
  };
  await staged({}, story);
});

test('Rule triggers-miss-nothing: a list that fails comes again, also in the next process', async () => {
  const story: Story = async (world) => {
    await world.startPlugins();
    world.handle = () => Promise.reject(new Error('not now'));
    await world.run(world.write(keys(3)));
    await world.scheduler.runFor(5 * SHORT_TIMINGS.checkpointMs);
    world.kill(world.holder!);
    world.handle = () => undefined;
  };
  await staged({}, story);
});

test('Rule triggers-miss-nothing: a state goes on after a crash, and deletions of its first keys follow', async () => {
  const story: Story = async (world) => {
    for (const first of [0, 100, 200]) await world.run(world.write(keys(100, first)));
    await killInCall(world, 1, () => (world.startsPlugins = true));
    await world.run(world.write(['k0001', 'k0299'], ['k0000', 'k0298']));
    await world.catchUp();
    const states = world.checker.taken.filter(({ type, key }) => type === 'state' && key === 'k0000');
    assert.equal(states.length, 1, 'the first list does not come again');
  };
  await staged({}, story);
});

test('Rule triggers-miss-nothing: a handler that has failed for longer than the history gets a reset', async () => {
  const story: Story = async (world) => {
    await world.run(world.write(keys(3)));
    await world.startPlugins();
    world.checker.mayReset = true;
    world.handle = () => Promise.reject(new Error('not now'));
    // The client buffers the first of these changes, but not the last.
    for (const key of keys(30, 3)) {
      await world.run(world.write([key]));
      await world.scheduler.runFor(20);
    }
    await world.run(world.write(['k0001'], ['k0000']));
    await world.scheduler.runFor(2 * SHORT_HISTORY.historyWindowMs);
    await world.run(world.compact());
    await world.restartNodes();
    world.handle = () => undefined;
  };
  await staged(SHORT_HISTORY, story);
});

test('Rule triggers-miss-nothing: a state that takes longer than the history window comes to its end', async () => {
  const story: Story = async (world) => {
    for (let first = 0; first < 1500; first += 100) await world.run(world.write(keys(100, first)));
    world.handle = (list, { machine }) => sleep(machine.clock, list[0]!.type === 'state' ? 400 : 0);
    world.startsPlugins = true;
    for (let i = 0; i < 14; i++) {
      await world.scheduler.runFor(400);
      await world.run(world.write(keys(1, 1400 + i), keys(1, i)));
      await world.run(world.compact());
    }
    world.handle = () => undefined;
  };
  await staged(SHORT_HISTORY, story);
});

test('Rule triggers-miss-nothing: an idle trigger keeps its checkpoint inside the history window', async () => {
  const story: Story = async (world) => {
    await world.startPlugins();
    await world.scheduler.runFor(2 * SHORT_HISTORY.historyWindowMs);
    await world.run(world.writer.put('other', 1).then(() => world.compact()));
    await world.restartNodes();
    await world.run(world.write(keys(1)));
  };
  await staged(SHORT_HISTORY, story);
});

test('Rule triggers-miss-nothing: no save undoes the deletion of the checkpoint', async () => {
  const story: Story = async (world) => {
    await world.startPlugins();
    world.checker.mayReset = true;
    await world.run(world.write(keys(2)));
    await world.catchUp();
    await world.run(world.writer.delete(CHECKPOINT_KEY));
    await world.until('the state comes again', () => world.checker.taken.at(-1)?.type === 'state', 3000);
    const types = world.checker.taken.map(({ type }) => type);
    assert.deepEqual(types, ['put', 'put', 'reset', 'state', 'state']);
  };
  await staged({}, story);
});

test('Rule triggers-miss-nothing: a trigger on all keys gets neither its checkpoint nor its lock', async () => {
  const story: Story = async (world) => {
    world.options = { prefix: '' };
    await world.startPlugins();
    await world.run(world.write(['k', 'triggers/note', 'lock:{job}', 'triggers/a/b/c']));
    await world.scheduler.runFor(2 * SHORT_TIMINGS.idleCheckpointMs);
  };
  await staged({ nodes: 3 }, story);
});
