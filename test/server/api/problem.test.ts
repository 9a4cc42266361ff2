import assert from 'node:assert/strict';
import test from 'node:test';
import { errorFromWire } from '../../../src/encoding/codec/client-protocol.ts';
import { problemOf, startFixture } from './http/http-fixture.ts';

test('an error code of a later version, sent by another node, is answered as internal', async (t) => {
  const { service, fetch } = await startFixture(t);
  const headers = { 'content-type': 'application/json' };
  // The second one is a member that every object of JavaScript has.
  for (const code of ['schema_failed', 'constructor']) {
    service.writeError = errorFromWire({ code, message: 'from a newer leader', extra: [] });
    const put = await problemOf(await fetch('/api/v1/kv/a', { method: 'PUT', headers, body: '{"value":1}' }));
    assert.deepEqual([put['status'], put['code'], put['detail']], [500, 'internal', 'from a newer leader']);
    const batch = await fetch('/api/v1/kv/batch', { method: 'POST', headers, body: '{"a":1}' });
    const { results } = (await batch.json()) as { results: { a: { error: { code: string } } } };
    assert.deepEqual([batch.status, results.a.error.code], [409, 'internal']);
  }
});
