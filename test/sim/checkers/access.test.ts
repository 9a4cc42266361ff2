import assert from 'node:assert/strict';
import test from 'node:test';
import { checkAccess, type AccessCall, type AccessChange, type UserRights } from '../../../sim/checkers/access.ts';

const MAX_AGE = 1000;
const ALL: UserRights = { read: [''], write: [''], login: 1 };
const READS: UserRights = { read: ['order:'], write: [], login: 1 };

let epoch = 0;

/** A change in [invoked, invoked + 10]. */
function change(invoked: number, ann: UserRights | null, rest: Partial<AccessChange> = {}): AccessChange {
  const users = new Map(ann === null ? [] : [['ann', ann]]);
  return {
    state: { isOn: true, users },
    invoked,
    returned: invoked + 10,
    heard: invoked + 10,
    epoch: ++epoch,
    pending: [],
    removed: [],
    ...rest,
  };
}

/** A write of Ann at n1 in [invoked, invoked + 5]. */
function call(invoked: number, rest: Partial<AccessCall> = {}): AccessCall {
  const who = { node: 'n1', user: 'ann', login: 1 };
  const needs = [{ right: 'write', startKey: 'order:1', endKey: 'order:1\0' }] as const;
  return { ...who, needs, invoked, returned: invoked + 5, isRefused: false, epochElsewhere: null, ...rest };
}

function isRight(changes: readonly AccessChange[], ...calls: readonly AccessCall[]): boolean {
  return checkAccess(changes, calls, MAX_AGE) === null;
}

test('a right that was taken away does not count once the change was answered', () => {
  const changes = [change(100, ALL), change(200, READS)];
  assert.ok(isRight(changes, call(150), call(203), call(209)));
  assert.match(
    checkAccess(changes, [call(211)], MAX_AGE)!,
    /ann with login 1 to n1 .* was carried out, and is forbidden/,
  );
  const read = { right: 'read', startKey: 'order:1', endKey: 'order:2' } as const;
  assert.ok(isRight(changes, call(211, { needs: [read] })));
  assert.ok(!isRight(changes, call(211, { needs: [{ ...read, endKey: null }] })));
  assert.ok(!isRight(changes, call(211, { needs: [read, { ...read, startKey: 'key:1' }] })));
});

test('a change that was never answered counts or not', () => {
  const changes = [change(100, ALL), change(200, null, { returned: Infinity, epoch: Infinity })];
  assert.ok(isRight(changes, call(300), call(300, { isRefused: true })));
  assert.ok(!isRight(changes, call(190, { isRefused: true })));
});

test('a node that has not confirmed a change goes on until --auth-max-age, the others do not', () => {
  const changes = [change(100, ALL), change(200, null, { pending: ['n1'] })];
  assert.ok(isRight(changes, call(1200)));
  assert.ok(!isRight(changes, call(1211)));
  assert.ok(!isRight(changes, call(211, { node: 'n2' })));
});

test('a removed node that has never heard of a user lets everybody in, but nodes that know better refuse its calls', () => {
  const changes = [change(100, ALL, { pending: ['n1'], removed: ['n1'], epoch: 7 })];
  const nobody = { user: '', login: null };
  assert.ok(isRight(changes, call(5000, nobody)));
  assert.ok(isRight(changes, call(5000, { ...nobody, epochElsewhere: 6 })));
  assert.ok(!isRight(changes, call(5000, { ...nobody, epochElsewhere: 7 })));
  assert.ok(!isRight(changes, call(5000, { ...nobody, node: 'n2' })));
});

test('an earlier login of a user does not count, and a certificate does', () => {
  const changes = [change(100, ALL), change(200, { ...ALL, login: 2 })];
  assert.ok(isRight(changes, call(300, { login: 2 }), call(300, { login: null })));
  assert.ok(!isRight(changes, call(300)));
});

test('a call is refused only if it was not allowed at some time since all nodes agreed', () => {
  const refused = { isRefused: true };
  const changes = [change(100, null), change(200, ALL, { pending: ['n2'] }), change(300, ALL)];
  assert.ok(isRight(changes, call(295, refused), call(305, refused)));
  assert.ok(!isRight(changes, call(311, refused)));
});

test('while authentication is turned on, a call may be forwarded without its user, and so be refused', () => {
  const off = { isOn: false, users: new Map([['ann', ALL]]) };
  const changes = [change(100, ALL, { state: off }), change(200, ALL)];
  assert.ok(isRight(changes, call(205, { isRefused: true })));
  assert.ok(!isRight(changes, call(150, { isRefused: true }), call(211, { isRefused: true })));
});
