// Finds the cause of each change of the keyspace: an acknowledged write, the expiry of a lease, or a request whose
// outcome is unknown. The model must make exactly the same change for that cause. A rejected request can be no cause,
// and no request can be the cause of two changes.

import { isDeepStrictEqual } from 'node:util';
import { InvariantViolation } from '../invariant-violation.ts';
import { show, type Call, type NativeWrite, type Request } from './calls.ts';
import { endedLeases, type LeaseDeadlines } from './leases.ts';
import { execute } from './model.ts';
import { KEY_PREFIX, type Step, type Timeline } from './timeline.ts';

const RULE = 'etcd-one-revision-per-write';

/** How many changes had no acknowledged write as their cause. */
export interface OtherCauses {
  readonly expiries: number;
  readonly unacknowledged: number;
}

/** Throws an InvariantViolation. */
export function checkWrites(timeline: Timeline, calls: readonly Call[], deadlines: LeaseDeadlines): OtherCauses {
  const others = withoutAcknowledged(timeline, calls);
  const requested = others.filter((step) => !isExpiry(step, deadlines));
  const unknown = calls.filter(({ outcome }) => outcome.kind === 'unknown');
  const causes = new Map<Call, Step>();
  // Two deletions can have the same effect, so an earlier step may have to take another cause (bipartite matching).
  const assign = (step: Step, tried: Set<Call>): boolean =>
    unknown.some((call) => {
      if (tried.has(call) || call.sentMs > step.appendedMs || !hasEffect(call.request, step)) return false;
      tried.add(call);
      if (causes.has(call) && !assign(causes.get(call)!, tried)) return false;
      causes.set(call, step);
      return true;
    });
  for (const step of requested) if (!assign(step, new Set())) throw withoutCause(step, deadlines);
  return { expiries: others.length - requested.length, unacknowledged: requested.length };
}

/** Checks the acknowledged writes, and returns the remaining steps. The first step has enabled the keyspace. */
function withoutAcknowledged(timeline: Timeline, calls: readonly Call[]): Step[] {
  const [first, ...later] = timeline.steps;
  const steps = new Map(later.map((step) => [step.revision, step]));
  for (const call of calls) {
    const { request, outcome } = call;
    if (outcome.kind !== 'response' || outcome.result.hasWritten !== true) continue;
    const { revision } = outcome;
    const isBeforeEnable = revision < (first?.revision ?? Infinity);
    if (isBeforeEnable && request.kind === 'native' && isStored(request, revision, timeline)) continue;
    const step = steps.get(revision);
    if (step === undefined) throw new InvariantViolation(RULE, `the log has no entry of its own for ${show(call)}`);
    if (!hasEffect(request, step)) {
      const expected = execute(step.before, request, revision);
      const events = show(typeof expected === 'string' ? expected : expected.events);
      throw new InvariantViolation(RULE, `expected ${events}, found ${show(step.events)}, for ${show(call)}`);
    }
    steps.delete(revision);
  }
  return [...steps.values()];
}

function isStored({ writes }: NativeWrite, revision: number, { rows }: Timeline): boolean {
  return writes.every(({ key, value }) => (rows.find(KEY_PREFIX + key, revision)?.payload ?? null) === value);
}

function hasEffect(request: Request, { before, revision, state, events }: Step): boolean {
  const expected = execute(before, request, revision);
  if (typeof expected === 'string' || expected.result.hasWritten !== true) return false;
  return isDeepStrictEqual(expected.events, events) && isDeepStrictEqual(expected.state, state);
}

function isExpiry(step: Step, deadlines: LeaseDeadlines): boolean {
  const [id] = endedLeases(step);
  if (id === undefined || !hasEffect({ kind: 'revoke', id }, step)) return false;
  return step.appendedMs >= deadlines.earliestExpiryMs(id, step.revision - 1);
}

function withoutCause(step: Step, deadlines: LeaseDeadlines): InvariantViolation {
  const { revision, appendedMs, events, state } = step;
  const entry = `the entry @${revision} at ${appendedMs} ms with the events ${show(events)}`;
  const [id] = endedLeases(step);
  if (id === undefined) return new InvariantViolation(RULE, `no request explains ${entry}, leaving ${show(state)}`);
  if (!hasEffect({ kind: 'revoke', id }, step)) {
    return new InvariantViolation('keys-end-with-their-lease', `${entry} ends lease ${id}, leaving ${show(state)}`);
  }
  const earliestMs = deadlines.earliestExpiryMs(id, revision - 1);
  return new InvariantViolation('leases-last-their-ttl', `${entry} ends lease ${id} before ${earliestMs} ms`);
}
