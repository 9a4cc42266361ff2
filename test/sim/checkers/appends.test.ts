import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkRoom, FIRST_CHECKOUT, messageKey, SQUATTER, type RoomAnswer } from '../../../sim/checkers/appends.ts';
import { RowHistory } from '../../../sim/checkers/queries/row-history.ts';
import { USER_DATA } from '../../../src/storage/lsm/row-key.ts';

const KEYS = { room: 'room', counter: 'last', prefix: 'message:', orders: 'order:' };

type Write = readonly [revision: number, key: string, payload: string | null];

function appended(revision: number, number: number, id: number): Write[] {
  return [
    [revision, KEYS.counter, String(number)],
    [revision, messageKey(KEYS, number), String(id)],
  ];
}

function room(revision: number, value: object): Write {
  return [revision, KEYS.room, JSON.stringify(value)];
}

function check(writes: readonly Write[], ...answers: RoomAnswer[]): void {
  const history = new RowHistory();
  for (const [revision, key, payload] of writes)
    history.add({ namespace: USER_DATA, key, revision, payload, isJson: true, expiresAt: Infinity });
  checkRoom(KEYS, history, answers);
}

test('an append may take the key of a squatter only after its deletion', () => {
  const key = messageKey(KEYS, 1);
  check([[1, key, SQUATTER], [2, key, null], ...appended(3, 1, 7)], { kind: 'append', id: 7, number: 1, revision: 3 });
  assert.throws(() => check([[1, key, SQUATTER], ...appended(3, 1, 7)]), /has overwritten/);
});

test('a gap, numbers out of order, and a call that appends twice are violations', () => {
  assert.throws(() => check([...appended(1, 1, 7), ...appended(2, 3, 8)]), /version 2 of last is 3/);
  assert.throws(() => check([...appended(2, 1, 7), ...appended(1, 2, 8)]), /version 1 of last is 2/);
  assert.throws(() => check([...appended(1, 1, 7), ...appended(2, 2, 7)]), /call 7 has appended @1 and @2/);
});

test('a checkout must write its message and its order at one revision', () => {
  const order = (revision: number): Write => [revision, KEYS.orders + FIRST_CHECKOUT, String(FIRST_CHECKOUT)];
  const message = appended(1, 1, FIRST_CHECKOUT);
  check([...message, order(1)]);
  for (const writes of [message, [order(1)], [...message, order(2)]]) assert.throws(() => check(writes), /only one of/);
});

test('an answered append must be in the history', () => {
  assert.throws(() => check(appended(1, 1, 7), { kind: 'append', id: 8, number: 1, revision: 1 }), /call 8/);
});

test('an update that is lost or runs twice is a violation', () => {
  const first = room(1, { joins: 1, members: [7] });
  assert.throws(() => check([first, room(2, { joins: 1, members: [8] })]), /updates lose nothing/);
  assert.throws(() => check([first, room(2, { joins: 2, members: [7] })]), /updates lose nothing/);
  assert.throws(() => check([first], { kind: 'join', id: 8, revision: 2 }), /lacks the member 8/);
});

test('a comparison with a filter must fit the room at its revision', () => {
  const writes = [room(1, { speakers: ['ann'] }), room(3, { speakers: [] })];
  check(writes, { kind: 'filter', speaker: 'ann', succeeded: true, revision: 2 });
  assert.throws(
    () => check(writes, { kind: 'filter', speaker: 'ann', succeeded: true, revision: 3 }),
    /a filter for ann/,
  );
});
