import assert from 'node:assert/strict';
import test from 'node:test';
import { proposedName } from '../../../src/console/indexes/index-name.ts';

test('a proposed name says what the index has, and is free', () => {
  const definition = { prefix: 'order:', fields: ['status', 'address.city', 'tags[]'] };
  const name = 'order-by-status-address-city-tags';
  assert.equal(proposedName(definition, []), name);
  assert.equal(proposedName(definition, [name, `${name}-2`]), `${name}-3`);
});

test('a proposed name has only what a node allows, whatever the paths', () => {
  assert.equal(proposedName({ prefix: '', fields: ['名前'] }, []), 'by');
  assert.match(proposedName({ prefix: '-', fields: ['é'.padEnd(500, 'a')] }, []), /^[a-z][a-z-]{0,63}$/);
});
