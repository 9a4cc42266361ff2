import { NO_STEPS, wallMsAt } from '../../base/clock-steps.ts';
import { writeChangeLine } from '../backup/format/line-writer.ts';
import { isoTime, type Revision } from '../../base/times.ts';
import { Literal, type ByteWriter } from '../../encoding/codec/items/byte-writer.ts';
import { writeListItem } from '../../encoding/codec/items/list-item.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import type { Change, ChangeKind } from '../../database/watch/change.ts';
import { writeChange } from '../../database/watch/change-json.ts';
import type { Feed } from './definition.ts';

/** A batch has the changes above `after` up to `revision`. `newest` is the revision of its last change. */
export interface BatchSpan {
  readonly after: Revision;
  readonly revision: Revision;
  readonly newest: Revision;
}

/** How changes become the body of a batch. */
export interface BatchFormat {
  /** A body has at most this many bytes besides its changes. */
  readonly frameBytes: number;
  /** Whether the format reports the expiry of a key as a separate change. */
  readonly hasExpiries: boolean;
  write(writer: ByteWriter, change: Change): void;
  /** Builds the body of a batch from the output of `write`. The result is a copy. */
  body(written: Uint8Array, span: BatchSpan): Uint8Array;
}

const TYPE = new Literal(',{"type":');
const KINDS: Readonly<Record<ChangeKind | 'state', Literal>> = {
  put: new Literal('"put"'),
  delete: new Literal('"delete"'),
  expire: new Literal('"expire"'),
  leave: new Literal('"leave"'),
  state: new Literal('"state"'),
};
const COMMA = 0x2c;
const END = Buffer.from(']}}');

/**
 * The message format of webhooks and NATS. A message's id is a hash of its bytes, by which receivers drop duplicates.
 * The bytes therefore depend on no clock, so that any job owner repeats a message with the same id. They include the
 * feed's random id, so that two feeds never send the same bytes.
 */
export function messageFormat({ name, id, run, keysOnly }: Feed): BatchFormat {
  /** The steps that came with the latest change. Later steps do not alter the time of a revision. */
  let clockSteps = NO_STEPS;
  const head = ({ after, revision, newest }: BatchSpan): string =>
    `{"type":"cairn.changes","timestamp":"${isoTime(wallMsAt(clockSteps, newest))}",` +
    `"data":{"feed":"${name}","feedId":"${id}","run":${run},"after":${after},"revision":${revision},"changes":[`;
  return {
    frameBytes:
      head({ after: Number.MAX_SAFE_INTEGER, revision: Number.MAX_SAFE_INTEGER, newest: 0 }).length + END.length,
    hasExpiries: true,
    write(writer, change) {
      clockSteps = change.clockSteps ?? NO_STEPS;
      const start = beginElement(writer, change.kind);
      writeChange(writer, change, keysOnly);
      joinMembers(writer, start);
    },
    // Each element begins with a comma, which the first must not have.
    body: (written, span) => Buffer.concat([Buffer.from(head(span)), written.subarray(1), END]),
  };
}

/** Writes a key of the initial state. File sinks have no initial state. */
export function writeStateElement(writer: ByteWriter, item: ItemView, keysOnly: boolean): void {
  const start = beginElement(writer, 'state');
  writeListItem(writer, item, keysOnly);
  joinMembers(writer, start);
}

function beginElement(writer: ByteWriter, kind: keyof typeof KINDS): number {
  writer.literal(TYPE);
  writer.literal(KINDS[kind]);
  return writer.length;
}

/** Replaces the opening brace at `start` with a comma, so that the object's members follow `type`. */
function joinMembers(writer: ByteWriter, start: number): void {
  writer.room(0)[start] = COMMA;
}

/** The line format of a backup's incremental files (../backup/FORMAT.md). A put includes its expiry time. */
export const LINES_FORMAT: BatchFormat = {
  frameBytes: 0,
  hasExpiries: false,
  write: (writer, change) => void writeChangeLine(writer, change),
  body: (written) => Buffer.from(written),
};
