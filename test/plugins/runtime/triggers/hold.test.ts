import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_JOB_HOLD } from '../../../../src/replication/cluster/mirror-role.ts';
import { type TriggerContext, TIMINGS } from '../../../../src/plugins/runtime/triggers/context.ts';
import { HandlerCalls, TriggerHold } from '../../../../src/plugins/runtime/triggers/handler-calls.ts';
import { pluginWorld } from '../../host/scripted-processes.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';

test('a node reports the hold to a new process first, and then with each ping', async () => {
  const { plugins, processes, scheduler } = pluginWorld(() => false);
  const jobHold = { ...NO_JOB_HOLD, isPossible: true, reason: 'wait' as string | null };
  plugins.start(1, () => true, jobHold);
  Object.assign(jobHold, NO_JOB_HOLD);
  await scheduler.runFor(1500);
  const reports = ['wait', null].map((reason) => ({ type: 'hold', reason }));
  assert.deepEqual(processes[0]!.received, [...reports, { type: 'ping' }]);
});

test('a handler is called neither during a hold, nor on a report from before a pause', async () => {
  const { scheduler } = pluginWorld();
  const clock = new SimClock(scheduler);
  const hold = new TriggerHold(clock);
  const { signal } = new AbortController();
  const context: Partial<TriggerContext> = { clock, timings: TIMINGS, stop: signal };
  let count = 0;
  const calls = new HandlerCalls(context as TriggerContext, () => void count++, hold);
  hold.reported(null);
  await scheduler.runFor(5000);
  const delivered = calls.deliver([], signal);
  await scheduler.runFor(1000);
  hold.reported('a standby was promoted');
  await scheduler.runFor(1000);
  assert.deepEqual([count, calls.problem], [0, 'a standby was promoted']);
  hold.reported(null);
  await scheduler.run(delivered, 1000);
  assert.deepEqual([count, calls.problem], [1, null]);
});

test('a report becomes old although the wall clock was set back', async () => {
  const { scheduler } = pluginWorld();
  const clock = new SimClock(scheduler);
  const hold = new TriggerHold(clock);
  hold.reported(null);
  clock.jumpWall(-3_600_000);
  await scheduler.runFor(5000);
  assert.match(hold.reason ?? '', /paused/);
});
