// Compares each response and each rejection with the model. A response names its revision, so no search for a
// linearization is needed: the response must equal the model at that revision, and the revision must fit real time.

import { isDeepStrictEqual } from 'node:util';
import { InvariantViolation } from '../invariant-violation.ts';
import { show, STATE_ERRORS, type Call, type Request, type Response, type Result, type StateError } from './calls.ts';
import { execute, type State } from './model.ts';
import type { Timeline } from './timeline.ts';

const RULE = 'etcd-responses-match-their-revision';

/** Throws an InvariantViolation. */
export function checkResponses(timeline: Timeline, calls: readonly Call[]): void {
  for (const call of calls) {
    const { outcome } = call;
    if (outcome.kind === 'response') checkResponse(call, outcome, timeline);
    const error = STATE_ERRORS.find((each) => outcome.kind === 'rejected' && outcome.reason === each);
    if (error !== undefined && !isJustified(call, error, timeline)) {
      throw new InvariantViolation(RULE, `no state during the call justifies the rejection of ${show(call)}`);
    }
  }
}

/** The revision of a two-phase commit, or of a native write that has changed nothing, need not be that of an entry. */
export function hasKeyspaceRevision(request: Request, { result }: Response): boolean {
  return request.kind !== 'native' || (request.form !== 'two-phase' && result.hasWritten === true);
}

function checkResponse(call: Call, response: Response, timeline: Timeline): void {
  const { request, ceiling } = call;
  const { revision, result } = response;
  const lowest = lowestRevisionOf(call) + (result.hasWritten === true ? 1 : 0);
  const highest = Math.min(ceiling, timeline.lastRevision);
  if (hasKeyspaceRevision(request, response) && (revision < lowest || revision > highest)) {
    const problem = `expected a revision from ${lowest} to ${highest} for ${show(call)}`;
    throw new InvariantViolation('etcd-revisions-follow-real-time', problem);
  }
  const expected = possibleResults(call, response, timeline);
  // Until the keyspace is enabled, its keys are ordinary keys.
  if (request.kind === 'native' && expected.includes('not_enabled')) return;
  if (expected.some((each) => isDeepStrictEqual(each, result))) return;
  const isMiscounted = request.kind === 'read' && differsOnlyInCount(expected[0], result);
  const rule = isMiscounted ? 'etcd-counts-are-exact' : RULE;
  throw new InvariantViolation(rule, `expected ${show(expected[0])} for ${show(call)}`);
}

function differsOnlyInCount(expected: Result | StateError | undefined, result: Result): boolean {
  return typeof expected === 'object' && isDeepStrictEqual({ ...expected, count: result.count }, result);
}

function possibleResults(call: Call, response: Response, timeline: Timeline): (Result | StateError)[] {
  const { request, floor, ceiling } = call;
  const { revision, result } = response;
  if (result.hasWritten === true) return [resultOf(timeline.at(revision - 1), request, revision)];
  if (request.kind === 'enable') return [timeline.at(revision).compacted === 0 ? 'not_enabled' : {}];
  if (request.kind === 'read' && request.revision > 0) {
    if (request.revision > revision) return ['future_revision'];
    if (request.revision < timeline.at(lowestRevisionOf(call)).compacted) return ['compacted'];
    return [resultOf(timeline.at(request.revision), request, revision)];
  }
  const isExact = hasKeyspaceRevision(request, response);
  const states = isExact ? timeline.between(revision, revision) : timeline.between(floor, ceiling);
  return states.map(({ state }) => resultOf(state, request, revision + 1));
}

function isJustified(call: Call, error: StateError, timeline: Timeline): boolean {
  const { request, floor, ceiling } = call;
  if (request.kind === 'read' && request.revision > 0) {
    if (error === 'compacted') return request.revision < timeline.retainedFrom(call);
    if (error === 'future_revision') return request.revision > floor;
  }
  // A native write may be rejected because of an `enable` that is never committed. A two-phase commit is also
  // rejected below cluster version 17.
  if (request.kind === 'native' && (request.form === 'ttl' || request.form === 'two-phase')) return true;
  return timeline
    .between(floor, ceiling)
    .some(({ state, revision }) => resultOf(state, request, revision + 1) === error);
}

function lowestRevisionOf({ request, floor }: Call): number {
  return request.kind === 'read' && request.isSerializable ? 0 : floor;
}

function resultOf(state: State, request: Request, revision: number): Result | StateError {
  const execution = execute(state, request, revision);
  return typeof execution === 'string' ? execution : execution.result;
}
