import { writeChangeLine } from '../backup/format/line-writer.js';
import { isoTime, revisionToMs, type Revision } from '../../base/times.js';
import { Literal, type ByteWriter } from '../../encoding/codec/items/byte-writer.js';
import { writeListItem } from '../../encoding/codec/items/list-item.js';
import type { ItemView } from '../../encoding/codec/versions.js';
import type { Change, ChangeKind } from '../../database/watch/change.js';
import { writeChange } from '../../database/watch/change-json.js';
import type { Feed } from './definition.js';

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
  /** Whether a key that reaches its time to live is a change of its own. */
  readonly hasExpiries: boolean;
  write(writer: ByteWriter, change: Change): void;
  /** Copies what was written into a body. */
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
 * The message of a webhook or of NATS. Its id is a hash of its bytes, and receivers drop an id that
 * they know. So the message depends on no clock, and a repeat has the same id from any owner. It has
 * the feed's random id, so no other feed sends the same bytes, whatever its name and cluster are.
 */
export function messageFormat({ name, id, run, keysOnly }: Feed): BatchFormat {
  const head = ({ after, revision, newest }: BatchSpan): string =>
    `{"type":"cairn.changes","timestamp":"${isoTime(revisionToMs(newest))}",` +
    `"data":{"feed":"${name}","feedId":"${id}","run":${run},"after":${after},"revision":${revision},"changes":[`;
  return {
    frameBytes:
      head({ after: Number.MAX_SAFE_INTEGER, revision: Number.MAX_SAFE_INTEGER, newest: 0 }).length + END.length,
    hasExpiries: true,
    write(writer, change) {
      const start = beginElement(writer, change.kind);
      writeChange(writer, change, keysOnly);
      joinMembers(writer, start);
    },
    // Each element begins with a comma, which the first must not have.
    body: (written, span) => Buffer.concat([Buffer.from(head(span)), written.subarray(1), END]),
  };
}

/** Writes a key of the initial state, which only messages have. */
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

/** Makes the members of the object at `start` follow `type`, by a comma in place of its brace. */
function joinMembers(writer: ByteWriter, start: number): void {
  writer.room(0)[start] = COMMA;
}

/** The lines of an incremental file of a backup (../backup/FORMAT.md). A put says when it expires. */
export const LINES_FORMAT: BatchFormat = {
  frameBytes: 0,
  hasExpiries: false,
  write: (writer, change) => void writeChangeLine(writer, change),
  body: (written) => Buffer.from(written),
};
