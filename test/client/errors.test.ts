import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { CairnError } from '../../src/base/errors.ts';
import { atCaller, clientError, ConflictError, unavailable } from '../../src/client/errors.ts';

test('an error as JSON has its message, but neither its stack nor its cause', () => {
  assert.equal(
    JSON.stringify(unavailable('no node', new Error('refused'))),
    '{"name":"UnavailableError","message":"no node","code":"unavailable","outcome":"not_executed","extra":{}}',
  );
});

test('console.log shows the violations of a schema, also in the results of a batch', () => {
  const extra = { violations: [{ path: '/age', message: 'expected a number' }] };
  const error = clientError(new CairnError('schema_violation', 'invalid', { extra }));
  for (const printed of [atCaller(error), [{ error }]]) assert.match(inspect(printed), /path: '\/age'/);
  assert.deepEqual(error.extra, extra);
});

test("an application's subclass of an error matches only its own instances", () => {
  class SoldOut extends ConflictError {}
  const errors = [SoldOut, ConflictError].map((type) => new type('precondition_failed', '', 'refused'));
  const values: unknown[] = [...errors, { name: 'ConflictError' }, null, 'text'];
  assert.deepEqual(
    values.filter((value) => value instanceof SoldOut),
    [errors[0]],
  );
  assert.deepEqual(
    values.filter((value) => value instanceof ConflictError),
    errors,
  );
});
