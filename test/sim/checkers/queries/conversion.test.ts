import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkConversion } from '../../../../sim/checkers/queries/conversion.ts';
import type { StoredSet } from '../../../../sim/checkers/queries/index-rows.ts';
import { REVISIONS_PER_MS } from '../../../../src/base/times.ts';

const WINDOW_MS = 1000;
const ENDS_AT = 30 + WINDOW_MS * REVISIONS_PER_MS;
const TEXT = { name: 'at', prefix: '', fields: ['at'], id: 1 };
const SUCCESSOR = { ...TEXT, id: 2, ordersTimes: true } as const;
const BUILDING: StoredSet = { epoch: 2, revision: 10, schemas: [], indexes: [TEXT, SUCCESSOR] };
const SWITCHED: StoredSet = { ...BUILDING, epoch: 3, revision: 30, switched: { revision: 20, endsAt: ENDS_AT } };
const VIOLATION = { rule: 'switch-after-successors' };

const endedAt = (revision: number): StoredSet => ({ epoch: 4, revision, schemas: [], indexes: [SUCCESSOR] });
const readyAt = (...revisions: number[]) => revisions.map((revision) => new Map([[SUCCESSOR.id, revision]]));

test('Rule switch-after-successors: each successor must be whole in every partition at the revision of the switch', () => {
  checkConversion([BUILDING, SWITCHED], readyAt(15, 20), WINDOW_MS);
  assert.throws(() => checkConversion([BUILDING, SWITCHED], readyAt(15, 21), WINDOW_MS), VIOLATION);
  assert.throws(() => checkConversion([BUILDING, SWITCHED], [...readyAt(15), new Map()], WINDOW_MS), VIOLATION);
});

test('Rule switch-after-successors: only a user removes a text index earlier than one history window after the switch', () => {
  checkConversion([BUILDING, SWITCHED, endedAt(ENDS_AT)], readyAt(20), WINDOW_MS);
  checkConversion([BUILDING, { ...endedAt(20), indexes: [] }], readyAt(20), WINDOW_MS);
  assert.throws(() => checkConversion([BUILDING, SWITCHED, endedAt(ENDS_AT / 2)], readyAt(20), WINDOW_MS), VIOLATION);
  assert.throws(() => checkConversion([BUILDING, endedAt(2 * ENDS_AT)], readyAt(20), WINDOW_MS), VIOLATION);
});
