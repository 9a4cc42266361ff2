import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LogMessage } from '../../../src/base/plugin-messages.ts';
import { MAX_BURST_LINES, MAX_LINES_PER_SECOND, pluginLog } from '../../../src/plugins/runtime/plugin-log.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';

class Log {
  readonly sent: LogMessage[] = [];
  readonly clock = new ManualClock();
  isBehind = false;
  readonly logger = pluginLog(
    'info',
    { send: (line) => this.sent.push(line), isBehind: () => this.isBehind },
    this.clock,
  );
}

test('lines below the level of the node are not sent, and no field changes the level', () => {
  const { logger, sent } = new Log();
  logger.debug('hidden');
  logger.warn({ level: 10, plugin: 'other' }, 'hello %s', 'ann');
  assert.deepEqual(sent, [
    { type: 'log', level: 'warn', fields: { _level: 10, _plugin: 'other' }, message: 'hello ann' },
  ]);
});

test('an error keeps its stack under any name, and cycles and BigInts do no harm', () => {
  const { logger, sent } = new Log();
  const cycle: Record<string, unknown> = { count: 2n };
  cycle['self'] = cycle;
  logger.error({ reason: new RangeError('too far'), cycle }, 'first');
  logger.error(new Error('alone'));
  assert.match(JSON.stringify(sent[0]!.fields['reason']), /RangeError: too far\\n +at .*plugin-log\.test/);
  assert.deepEqual(sent[0]!.fields['cycle'], { count: 2, self: '[Circular]' });
  assert.equal(sent[1]!.message, 'alone');
  assert.match(JSON.stringify(sent[1]!.fields['err']), /Error: alone\\n +at /);
});

test('a plugin that logs in a loop gets a burst, then a steady rate, and a count of the rest', () => {
  const { logger, sent, clock } = new Log();
  for (let i = 0; i < 50_000; i++) logger.info({ i }, 'again');
  assert.equal(sent.splice(0).length, MAX_BURST_LINES);
  clock.advance(1000);
  assert.deepEqual(
    sent.splice(0).map(({ level, fields }) => [level, fields['dropped']]),
    [['warn', 50_000 - MAX_BURST_LINES]],
  );
  const child = logger.child({ part: 'child' });
  for (let i = 0; i < 50_000; i++) child.info('again');
  assert.equal(sent.length, MAX_LINES_PER_SECOND);
});

test('lines are dropped while the node does not read', () => {
  const log = new Log();
  log.isBehind = true;
  log.logger.error('lost');
  assert.deepEqual(log.sent, []);
});

test('a long line is truncated', () => {
  const { logger, sent } = new Log();
  logger.info({ text: 'a'.repeat(1 << 20) }, 'b'.repeat(1 << 20));
  assert.ok(JSON.stringify(sent).length < 17_000);
  assert.match(String(sent[0]!.fields['truncated']), /^\{"text":"aaa/);
});
