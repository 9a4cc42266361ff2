import { writeChangeLine } from '../backup/format/line-writer.js';
import { isoTime, revisionToMs, type Revision } from '../base/times.js';
import { Literal, type ByteWriter } from '../codec/items/byte-writer.js';
import { writeListItem } from '../codec/items/list-item.js';
import type { ItemView } from '../codec/versions.js';
import type { Change, ChangeKind } from '../watch/change.js';
import { writeChange } from '../watch/change-json.js';
import type { Feed } from './definition.js';

/** How changes become the body of a batch. */
export interface BatchFormat {
  /** A body has at most so many bytes besides its changes. */
  readonly frameBytes: number;
  /** Whether a key that reaches its time to live is a change of its own. */
  readonly hasExpiries: boolean;
  write(writer: ByteWriter, change: Change): void;
  /** Copies what was written into a body. `newest` is the revision of its last change. */
  body(written: Uint8Array, revision: Revision, newest: Revision): Uint8Array;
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
 * The message of a webhook or of NATS. It depends on no clock, so the same changes get the same id
 * from any owner, and a receiver that knows ids drops them.
 */
export function messageFormat({ name, run, keysOnly }: Pick<Feed, 'name' | 'run' | 'keysOnly'>): BatchFormat {
  const head = (revision: Revision, newest: Revision): string =>
    `{"type":"cairn.changes","timestamp":"${isoTime(revisionToMs(newest))}",` +
    `"data":{"feed":"${name}","run":${run},"revision":${revision},"changes":[`;
  return {
    frameBytes: head(Number.MAX_SAFE_INTEGER, 0).length + END.length,
    hasExpiries: true,
    write(writer, change) {
      const start = beginElement(writer, change.kind);
      writeChange(writer, change, keysOnly);
      joinMembers(writer, start);
    },
    // Each element begins with a comma, which the first must not have.
    body: (written, revision, newest) => Buffer.concat([Buffer.from(head(revision, newest)), written.subarray(1), END]),
  };
}

/** Writes a key of the first state, which only messages have. */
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

/** The lines of an incremental file of a backup (backup/FORMAT.md). A put says when it expires. */
export const LINES_FORMAT: BatchFormat = {
  frameBytes: 0,
  hasExpiries: false,
  write: (writer, change) => void writeChangeLine(writer, change),
  body: (written) => Buffer.from(written),
};
