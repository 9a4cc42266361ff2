import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  changedConfiguration,
  initialConfiguration,
  type Configuration,
} from '../../../src/replication/raft/configuration.ts';
import { steadyMajority, type WorkingReplica } from '../../../sim/checkers/steady-majority.ts';

const THREE = initialConfiguration(['n1', 'n2', 'n3']);

/** Replicas n1, n2, ... that have worked since the given times; Infinity for one that does not. */
function replicas(sincesMs: readonly number[], configuration: Configuration = THREE): WorkingReplica[] {
  return sincesMs
    .map((sinceMs, i) => ({ node: `n${i + 1}`, id: i + 1, configuration, sinceMs }))
    .filter(({ sinceMs }) => sinceMs < Infinity);
}

const linked = (): number => 0;

test('the majority that has worked for the longest time counts', () => {
  assert.deepEqual(steadyMajority(replicas([500, 100, 300]), linked), { nodes: ['n2', 'n3'], sinceMs: 300 });
  assert.equal(steadyMajority(replicas([500, Infinity, Infinity]), linked), null);
});

test('a majority whose members can not talk to each other is none', () => {
  const cut = (a: string, b: string): number => (a === 'n1' && b === 'n2' ? Infinity : 50);
  assert.deepEqual(steadyMajority(replicas([0, 0, 10]), cut), { nodes: ['n1', 'n3'], sinceMs: 50 });
  assert.equal(steadyMajority(replicas([0, 0, Infinity]), cut), null);
});

test('the majority includes the node that is needed', () => {
  assert.deepEqual(steadyMajority(replicas([500, 100, 300]), linked, 'n1'), { nodes: ['n1', 'n2'], sinceMs: 500 });
});

test('while the voters change, a majority of the old and one of the new ones are needed', () => {
  const joint = changedConfiguration(THREE, { remove: [2, 3] }, 4)!;
  assert.ok(joint.joint);
  assert.equal(steadyMajority(replicas([0, Infinity, Infinity], joint), linked), null);
  assert.equal(steadyMajority(replicas([Infinity, 0, 0], joint), linked), null);
  assert.deepEqual(steadyMajority(replicas([0, 0, Infinity], joint), linked)?.nodes, ['n1', 'n2']);
});
