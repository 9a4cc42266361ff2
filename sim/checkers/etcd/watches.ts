// The timeline determines the events of a watch. So one comparison shows that the delivered events are ordered, unique
// and complete, and have the right previous values. A resumed watch is a new watch with a start revision.

import { isDeepStrictEqual } from 'node:util';
import { InvariantViolation } from '../invariant-violation.ts';
import { show, type KeyEvent, type Receipt, type Span } from './calls.ts';
import { isInSpan } from './model.ts';
import type { Timeline } from './timeline.ts';

export interface WatchShape extends Span {
  readonly withPrevious: boolean;
  /** The kind of event that a filter removes. */
  readonly without: KeyEvent['kind'] | null;
}

export type WatchMessage =
  | { readonly kind: 'events'; readonly events: readonly KeyEvent[] }
  | { readonly kind: 'progress' | 'compacted'; readonly revision: number };

/** One watch on one stream. */
export interface WatchRecord extends WatchShape {
  readonly node: string;
  /** The start revision of the request. Without one, the revision after that of the response `created`. */
  readonly start: number;
  readonly messages: readonly (WatchMessage & Receipt)[];
}

/** Throws an InvariantViolation. */
export function checkWatch({ messages, ...watch }: WatchRecord, timeline: Timeline): void {
  const pending = eventsOf(watch, timeline).filter(({ item }) => item.mod >= watch.start);
  // A client would resume after this revision.
  let reached = watch.start - 1;
  for (const message of messages) {
    const fail = (rule: string, problem: string): never => {
      throw new InvariantViolation(rule, `${problem}: ${show(watch)} @${reached} received ${show(message)}`);
    };
    if (message.kind === 'events') {
      const problem = findWrongEvent(message.events, pending);
      if (problem !== null) fail('etcd-watches-skip-nothing', problem);
      reached = pending.splice(0, message.events.length).at(-1)!.item.mod;
    } else if (message.kind === 'progress') {
      const highest = Math.min((pending[0]?.item.mod ?? Infinity) - 1, message.ceiling, timeline.lastRevision);
      if (message.revision < reached || message.revision > highest) {
        fail('etcd-progress-follows-events', `expected progress from ${reached} to ${highest}`);
      }
      reached = message.revision;
    } else {
      // The events of a revision need the history of the revision before it.
      const oldest = timeline.retainedFrom({ ...message, historyFloor: message.historyFloor + 1 });
      if (message.revision <= reached + 1 || message.revision > oldest) {
        fail('etcd-watches-skip-nothing', `a watch can start at ${oldest}`);
      }
    }
  }
}

/** All events of the timeline that such a watch wants. */
export function eventsOf(shape: WatchShape, timeline: Timeline): KeyEvent[] {
  return timeline.steps
    .flatMap(({ events }) => events)
    .filter(({ kind, item }) => kind !== shape.without && isInSpan(item.key, shape))
    .map((event) => (shape.withPrevious ? event : { ...event, previous: null }));
}

function findWrongEvent(found: readonly KeyEvent[], pending: readonly KeyEvent[]): string | null {
  const wrong = found.findIndex((event, i) => !isDeepStrictEqual(event, pending[i]));
  if (wrong >= 0) return `expected ${show(pending[wrong] ?? 'no event')}, found ${show(found[wrong])}`;
  const { mod } = found.at(-1)!.item;
  return pending[found.length]?.item.mod === mod ? `the response has only a part of revision ${mod}` : null;
}
