import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../src/base/errors.ts';
import { BatchAttempts } from '../../src/client/batch-attempts.ts';
import { errorToWire } from '../../src/encoding/codec/client-protocol.ts';

test('rule returned-call-changes-nothing: a failed condition is unknown until a retry has recorded it', () => {
  const attempts = new BatchAttempts(['put'], () => false);
  const outcomeOf = (code: CairnError['code'], isUncertain: boolean, isRecorded: boolean): unknown => {
    const results = [{ error: errorToWire(new CairnError(code, 'no')) }];
    return attempts.decode({ batch: { results } }, isUncertain, isRecorded)[0]!.error!.outcome;
  };
  assert.equal(outcomeOf('precondition_failed', false, false), 'refused');
  assert.equal(outcomeOf('precondition_failed', true, false), 'unknown');
  assert.equal(outcomeOf('precondition_failed', true, true), 'refused');
  assert.equal(outcomeOf('deadline_exceeded', true, true), 'refused');
});
