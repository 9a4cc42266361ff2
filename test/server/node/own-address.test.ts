import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ownAddress } from '../../../src/server/node/peer-links.ts';

const JOINED = { cluster: [], nodeId: 'n2', advertiseHost: '', host: '10.0.0.2' };
const CONTACTS = [{ nodeId: 'n2', incarnation: 'two', host: '10.0.0.1', port: 9091 }];

test('a node that joined is where its options say, or where it was if they name no address for others', () => {
  const hostOf = (options: Partial<typeof JOINED>): string =>
    ownAddress({ ...JOINED, ...options }, CONTACTS, 9091).host;
  assert.equal(hostOf({}), '10.0.0.2');
  assert.equal(hostOf({ advertiseHost: 'n2.example' }), 'n2.example');
  assert.equal(hostOf({ host: '0.0.0.0' }), '10.0.0.1');
});
