import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KeyEvent } from '../../../../sim/checkers/etcd/calls.ts';
import { Timeline } from '../../../../sim/checkers/etcd/timeline.ts';
import { checkWatch, type WatchMessage } from '../../../../sim/checkers/etcd/watches.ts';
import { created, ENABLED, entry, rowOf } from './histories.ts';

const A: KeyEvent = { kind: 'put', item: created('a', 20), previous: null };
const B: KeyEvent = { kind: 'put', item: created('b', 20), previous: null };
const UPDATE: KeyEvent = { kind: 'put', item: { ...A.item, mod: 30, version: 2 }, previous: A.item };

function check(start: number, ...received: WatchMessage[]): void {
  const timeline = new Timeline([ENABLED, entry(20, rowOf(A.item), rowOf(B.item)), entry(30, rowOf(UPDATE.item))]);
  const messages = received.map((message) => ({ ...message, ceiling: 30, historyFloor: 0 }));
  checkWatch({ node: 'n1', key: 'a', end: 'z', withPrevious: true, without: null, start, messages }, timeline);
}

function events(...list: KeyEvent[]): WatchMessage {
  return { kind: 'events', events: list };
}

test('missing, repeated, reordered, split and wrong events are reported (rule etcd-watches-skip-nothing)', () => {
  check(20, events(A, B), events(UPDATE));
  check(21, events(UPDATE));
  for (const wrong of [
    [events(UPDATE)],
    [events(A, B), events(A, B)],
    [events(B, A)],
    [events(A), events(B)],
    [events(A, B, { ...UPDATE, previous: null })],
  ]) {
    assert.throws(() => check(20, ...wrong), { rule: 'etcd-watches-skip-nothing' });
  }
});

test('progress must lie between the last event and the next event (rule etcd-progress-follows-events)', () => {
  const progress = (revision: number): void => check(20, events(A, B), { kind: 'progress', revision });
  progress(20);
  progress(29);
  assert.throws(() => progress(19), { rule: 'etcd-progress-follows-events' });
  assert.throws(() => progress(30), { rule: 'etcd-progress-follows-events' });
});

test('a watch is compacted only if it starts below the last Compact', () => {
  check(9, { kind: 'compacted', revision: 10 });
  for (const revision of [10, 20]) {
    assert.throws(() => check(10, { kind: 'compacted', revision }), { rule: 'etcd-watches-skip-nothing' });
  }
});
