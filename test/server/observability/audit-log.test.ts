import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AuditLog } from '../../../src/server/observability/audit-log.ts';
import { LogLines } from '../api/log-lines.ts';
import { MemoryFile } from '../api/memory-file.ts';
import { ManualClock } from '../api/binary/harness.ts';

const LINE = { user: 'ann', address: '10.0.0.7', requestId: 'a-1', what: 'get', key: 'orders/7' };

function start(): { audit: AuditLog; file: MemoryFile; clock: ManualClock; log: LogLines } {
  const [file, clock, log] = [new MemoryFile(), new ManualClock(), new LogLines()];
  return { audit: new AuditLog({ nodeId: 'n1', file, clock, logger: log }), file, clock, log };
}

/** Lets the writes end that have begun. */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

test('requests share a write, which comes soon after them', async () => {
  const { audit, file, clock } = start();
  for (let i = 0; i < 3; i++) assert.equal(audit.record({ ...LINE, status: 200 + i }), true);
  assert.equal(file.texts[0], '');
  clock.advance(100);
  await settled();
  const { time, ...first } = file.lines[0]!;
  assert.deepEqual(first, { node: 'n1', ...LINE, status: 200 });
  assert.match(String(time), /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
  assert.deepEqual(
    file.lines.map(({ status }) => status),
    [200, 201, 202],
  );
});

test('a full disk delays lines, and is told once a minute', async () => {
  const { audit, file, clock, log } = start();
  file.room = 30;
  audit.record(LINE);
  for (let i = 0; i < 30; i++) {
    clock.advance(1000);
    await settled();
  }
  assert.equal(file.texts[0]?.length, 30);
  assert.equal(log.of('the audit log can not be written; trying again').length, 1);
  audit.record({ ...LINE, key: 'b' });
  file.room = Infinity;
  for (let i = 0; i < 2; i++) {
    clock.advance(1000);
    await settled();
  }
  assert.deepEqual(
    file.lines.map(({ key }) => key),
    ['orders/7', 'b'],
  );
  assert.equal(audit.lostLines, 0);
});

test('lines that the memory has no room for are counted and told, and no request notices', async () => {
  const { audit, file, clock, log } = start();
  file.room = 0;
  const large = { ...LINE, key: 'x'.repeat(1 << 20) };
  const kept = Array.from({ length: 40 }, () => audit.record(large)).filter(Boolean).length;
  assert.ok(kept >= 16 && kept < 20, `${kept} of 40 are kept`);
  assert.equal(audit.lostLines, 40 - kept);
  assert.deepEqual(log.of('lines of the audit log are lost: the disk is full or too slow'), [{ lostLines: 1 }]);
  await settled();
  file.room = Infinity;
  clock.advance(1000);
  await settled();
  assert.equal(file.lines.length, kept);
});

test('after a rename the log goes on in a new file, with a whole line', async () => {
  const { audit, file, clock } = start();
  audit.record({ ...LINE, key: 'first' });
  clock.advance(100);
  await settled();
  file.room = 40;
  audit.record({ ...LINE, key: 'second' });
  clock.advance(100);
  await settled();
  file.room = Infinity;
  audit.reopen();
  await settled();
  assert.equal(file.texts.length, 2);
  assert.match(file.texts[0]!, /"key":"first"\}\n\{"time":[^\n]{32}$/);
  assert.match(file.texts[1]!, /^\{"time":.*"key":"second"\}\n$/);
});

test('a node that ends writes what waits, and loses it only if the disk takes nothing', async () => {
  const well = start();
  well.audit.record(LINE);
  await well.audit.close();
  assert.deepEqual([well.file.lines.length, well.file.isClosed], [1, true]);
  const full = start();
  full.file.room = 0;
  for (let i = 0; i < 3; i++) full.audit.record(LINE);
  full.clock.advance(100);
  await settled();
  full.audit.record(LINE);
  await full.audit.close();
  assert.deepEqual([full.audit.lostLines, full.file.isClosed], [4, true]);
});
