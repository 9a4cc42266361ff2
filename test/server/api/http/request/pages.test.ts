import assert from 'node:assert/strict';
import test from 'node:test';
import { PageParameters } from '../../../../../src/server/api/http/request/pages.ts';

test('the parameters of a cursor have the text that earlier releases gave them, and are escaped in a link', () => {
  for (const prefix of ['', 'user', 'user:1/', 'a"b\\', 'é &=+%\n']) {
    const parameters = new PageParameters(new Map(Object.entries({ prefix, cursor: 'x', limit: '10' })));
    assert.equal(parameters.text, `["limit","10"],${JSON.stringify(['prefix', prefix])}`);
    assert.equal(parameters.queryText, `limit=10&prefix=${encodeURIComponent(prefix)}&`);
  }
});
