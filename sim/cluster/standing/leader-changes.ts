import { steadyMajority } from '../../checkers/steady-majority.ts';
import type { Election } from '../raft-watch.ts';
import { RECONNECT_MS, type Health } from './health.ts';

/**
 * If a leader was deposed while it was unreachable, its successor may be elected up to this long after it is reachable
 * again.
 */
const ELECTION_MS = 2_000;

/**
 * Rule pre-vote-and-check-quorum: a voter that hears from a leader does not help to replace it. So
 * a leader that a majority can follow stays leader. There are two exceptions. The leader may ask a
 * member to stand, and if that member ends too early, somebody else is elected. And the leader may
 * meet a member that was in a later term before; the next election is then in a term above that
 * one.
 */
export class LeaderChanges {
  readonly #health: Health;
  readonly #nowMs: () => number;
  readonly #last = new Map<number, Election>();

  constructor(health: Health, nowMs: () => number) {
    this.#health = health;
    this.#nowMs = nowMs;
  }

  /** A group has a new leader. Says which rule is broken, or null. */
  elected(election: Election): string | null {
    const { node, groupId, term, isHandedOver } = election;
    const before = this.#last.get(groupId);
    this.#last.set(groupId, election);
    if (before === undefined || isHandedOver || node === before.node || term !== before.term + 1) return null;
    const replicas = this.#health.workingReplicas(groupId);
    const majority = steadyMajority(replicas, this.#health.linkSinceMs, before.node);
    if (majority === null || majority.sinceMs + RECONNECT_MS + ELECTION_MS > this.#nowMs()) return null;
    const deposed = `${node} replaced ${before.node} in term ${term}`;
    return `Rule pre-vote-and-check-quorum: group ${groupId}: ${deposed}, but ${majority.nodes.join(', ')} could all hear ${before.node}`;
  }
}
