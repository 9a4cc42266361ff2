import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnClient, QueryError, SchemaError } from '../../../src/client/index.js';
import * as seventh from './program-of-0-6-0.js';
import * as sixth from './program-of-0-5-0.js';
import * as fifth from './program-of-0-4-0.js';
import * as third from './program-of-0-2-0.js';
import * as second from './program-of-0-1-1.js';

// The build checks the types of these programs. Here run the parts whose types the releases disagree on.

const endpoints = ['127.0.0.1:1'];

test('a program of release 0.1.1 reads `violations` from `extra`', () => {
  const violations = [{ path: '/a', message: 'expected a number' }];
  const error = new SchemaError('schema_violation', 'message', 'refused', { extra: { violations } });
  assert.deepEqual(second.describe(error, violations).slice(0, 3), [violations, violations, violations]);
});

test('a program of release 0.2.0 reads the path of a mistake in a query', () => {
  const error = new QueryError('invalid_query', 'message', 'refused', { extra: { path: '/filter' } });
  assert.equal(third.describe(error), '/filter');
});

test('a program of release 0.4.0 creates a client with `sameCluster`', async () => {
  const client = fifth.connect(endpoints);
  await client.close();
  assert.ok(client instanceof CairnClient);
});

test('a program of release 0.5.0 makes a page of its own', () => {
  assert.equal(sixth.nextLink(sixth.resultsForTests('abc').page), '/players?after=abc');
});

test('a program of release 0.6.0 serializes its errors in its own way', () => {
  assert.equal(JSON.stringify(new seventh.PublicError('overloaded', 'message', 'not_executed')), '"overloaded"');
});

test('`getMany` of the Keyv adapter uses the `get` of a subclass', async (t) => {
  const store = new second.UpperCaseStore({ endpoints, maxAttempts: 1 });
  t.after(() => store.disconnect());
  assert.deepEqual(await store.getMany(['a', 'b']), ['A', 'B']);
});
