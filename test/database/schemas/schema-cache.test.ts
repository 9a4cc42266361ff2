import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER, type LogFields } from '../../../src/base/logger.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { RowReader, RowWriter } from '../../../src/replication/groups/rows.ts';
import { SchemaCache } from '../../../src/database/schemas/schema-cache.ts';
import { ValueChecker } from '../../../src/database/schemas/value-checker.ts';
import type { State, Version } from '../../../src/database/commands/state.ts';
import { putOf } from '../../../sim/writing.ts';
import { PLAIN_STATE } from '../commands/plain-state.ts';

const leading = (term: number): Group => ({ partition: 0, raft: { term } }) as unknown as Group;

function knowing(epoch: number): SchemaCache {
  const known = new SchemaCache({ longChecks: null as never, clock: { monotonicMs: () => 0 }, logger: SILENT_LOGGER });
  if (epoch > 0) known.changed({ epoch, schemas: [] });
  return known;
}

/** What a leader finds in its partition after the entry of another one. */
function stateAfter(other: SchemaCache): State {
  const rows = new RowWriter().open(new PayloadSlabs(1024));
  other.adopt(leading(1), rows);
  const reader = new RowReader().open(rows.payload, 0, rows.length, 5);
  assert.ok(reader.next());
  const { recordStart, recordLength } = reader;
  const version: Version = { revision: 5, bytes: rows.payload, recordStart, recordLength };
  return { revision: 5, read: () => version, ...PLAIN_STATE };
}

test('Rule schemas-never-go-back: a leader with older schemas than its partition takes no writes until it knows the newer ones', () => {
  const behind = knowing(2);
  const state = stateAfter(knowing(3));
  assert.equal((behind.refusal(leading(1), state) as { code: string }).code, 'not_ready');
  assert.equal((knowing(0).refusal(leading(1), state) as { code: string }).code, 'not_ready');
  behind.changed({ epoch: 3, schemas: [] });
  assert.equal(behind.refusal(leading(1), state), null);
  assert.equal(behind.isBehind(leading(1)), false);
});

test('the first entry that newer schemas have checked says so, in each partition once', () => {
  const known = knowing(2);
  const group = leading(1);
  assert.equal(known.refusal(group, stateAfter(knowing(1))), null);
  assert.ok(known.isBehind(group));
  known.adopted(group);
  assert.equal(known.isBehind(group), false);
  known.changed({ epoch: 3, schemas: [] });
  assert.ok(known.isBehind(group));
});

test('a schema that only warns logs what it expects, and nothing of key and value', () => {
  const cards = { additionalProperties: { properties: { number: { type: 'integer' } } } };
  const schema = JSON.stringify({ properties: { cards }, additionalProperties: false });
  const lines: LogFields[] = [];
  const logger = { ...SILENT_LOGGER, warn: (fields: LogFields) => void lines.push(fields) };
  let nowMs = 0;
  const known = new SchemaCache({ longChecks: null as never, clock: { monotonicMs: () => (nowMs += 1000) }, logger });
  known.changed({ epoch: 1, schemas: [{ prefix: 'user/', mode: 'warn', version: 1, schema }] });
  const checker = new ValueChecker(known);
  for (const value of ['{"cards":{"secret":{"number":"secret, found secret"}}}', '{"secret":"secret"}']) {
    const put = putOf(1, 'user/secret', value);
    checker.begin(1000, null);
    assert.equal(checker.violation(put.key, put), null);
    checker.appended(null as never, false);
  }
  assert.deepEqual(lines[0], { prefix: 'user/', path: '/cards/*/number', message: 'expected an integer', warnings: 1 });
  assert.equal(lines[1]!['path'], '/*');
  assert.doesNotMatch(JSON.stringify(lines), /secret/);
});
