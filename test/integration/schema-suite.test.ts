import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isRemote, LACKS_SCHEMA_SUITE, schemaGroups } from '../encoding/json/schema/suite.ts';
import { temporaryDirectory } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

const HEADERS = { 'Content-Type': 'application/json' };

test('the public test suite for JSON Schema passes over HTTP', { skip: LACKS_SCHEMA_SUITE }, async (t) => {
  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '1']);
  t.after(() => node.stop());
  const call = async (path: string, body: string): Promise<number> => {
    const url = `http://127.0.0.1:${node.httpPort}/api/v1/${path}`;
    const response = await fetch(url, { method: 'PUT', body, headers: HEADERS });
    await response.arrayBuffer();
    return response.status;
  };
  let values = 0;
  for (const group of schemaGroups()) {
    const status = await call('schemas/suite:', group.schema.toString());
    assert.equal(status, isRemote(group) ? 400 : 200, group.name);
    if (isRemote(group)) continue;
    const statuses = await Promise.all(
      group.values.map(({ value }, i) => call(`kv/suite:${i}`, `{"value":${value.toString()}}`)),
    );
    group.values.forEach(({ name, isValid }, i) =>
      assert.equal(statuses[i], isValid ? 200 : 422, `${group.name}: ${name}`),
    );
    values += statuses.length;
  }
  assert.equal(values, 1250);
});
