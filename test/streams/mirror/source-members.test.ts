import assert from 'node:assert/strict';
import { test } from 'node:test';
import { learnedMembers, usableMembers, type SourceMembers } from '../../../src/streams/mirror/source-members.ts';

const addressesOf = (...hosts: string[]) => hosts.map((host) => ({ host, port: 9090 }));
const ENDPOINTS = addressesOf('n1');

function learn(stored: SourceMembers | undefined, connected: string, ...members: string[]): SourceMembers | undefined {
  return learnedMembers(stored, ENDPOINTS, { endpoint: `${connected}:9090`, clusterId: 'c' }, addressesOf(...members));
}

test('a mirror learns of further members from a member that it has learned', () => {
  const stored = learn(learn(undefined, 'n1', 'n1', 'n2'), 'n2', 'n2', 'n3');
  assert.deepEqual(usableMembers(stored, ENDPOINTS), [
    { host: 'n2', port: 9090, learnedIn: 'c' },
    { host: 'n3', port: 9090, learnedIn: 'c' },
  ]);
});

test('a mirror that reaches its source through a proxy learns no member', () => {
  assert.equal(learn(undefined, 'n1', '10.0.0.1', '10.0.0.2'), undefined);
});

test('a node that is no longer a member leaves the stored members as they are', () => {
  const stored = learn(undefined, 'n1', 'n1', 'n2');
  assert.equal(learn(stored, 'n1', 'n2'), stored);
});

test('a mirror that is pointed at other addresses does not use its stored members', () => {
  assert.deepEqual(usableMembers(learn(undefined, 'n1', 'n1', 'n2'), addressesOf('staging')), []);
});
