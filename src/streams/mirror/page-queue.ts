// The mirror's end of a stream of pages. The source sends pages ahead, so that a link with high latency stays busy
// while the mirror stores earlier pages. Credit-based flow control bounds the memory of the queued pages.

import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Channel } from '../../client/connection/channel.ts';
import {
  encodeRequestFrame,
  errorFromWire,
  wire,
  type RequestFields,
  type ResponseFields,
} from '../../encoding/codec/client-protocol.ts';
import { NO_ROWS } from './row-list.ts';

export interface Page {
  readonly kind: 'changes' | 'copy' | 'copy-end';
  /** See row-list.ts. */
  readonly rows: Uint8Array;
  /** In a copy, the revision of the copy. Otherwise the revision up to which all changes have been sent. */
  readonly revision: Revision;
}

export const PAGE_KINDS: Readonly<Record<Page['kind'], number>> = {
  changes: wire.MirrorPageKind.CHANGES,
  copy: wire.MirrorPageKind.COPY,
  'copy-end': wire.MirrorPageKind.COPY_END,
};

const CREDITS = 32;
/** The pages that are stored together have about this size at most. */
const MAX_TAKEN_BYTES = 2 << 20;

export class PageQueue {
  readonly #channel: Channel;
  readonly #id: number;
  readonly #pages: Page[] = [];
  #error: CairnError | null = null;
  #wake: (() => void) | null = null;

  constructor(channel: Channel, fields: NonNullable<RequestFields['mirror']>) {
    this.#channel = channel;
    const mirror = { ...fields, follow: { ...fields.follow, credits: CREDITS } };
    if (!channel.usable) throw new CairnError('unavailable', `the connection to ${channel.endpoint} has ended`);
    this.#id = channel.send({
      encode: (id) => encodeRequestFrame({ id, mirror }),
      answered: (response) => this.#receive(response),
      lost: (_, { message }) =>
        this.#end(new CairnError('unavailable', `the connection to ${channel.endpoint} was lost: ${message}`)),
    });
  }

  /**
   * Waits for a page, and returns it with further pages that have arrived, but none after the last page of a copy.
   * Throws the error that ended the stream.
   */
  async take(): Promise<readonly Page[]> {
    while (this.#pages.length === 0) {
      if (this.#error !== null) throw this.#error;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    let count = 0;
    for (let bytes = 0; count < this.#pages.length && bytes < MAX_TAKEN_BYTES;) {
      const { kind, rows } = this.#pages[count++]!;
      bytes += rows.length;
      if (kind === 'copy-end') break;
    }
    if (this.#error === null) {
      this.#channel.tell(encodeRequestFrame({ id: this.#id, rangeMore: { rangeId: this.#id, credits: count } }));
    }
    return this.#pages.splice(0, count);
  }

  /** Drops the pages that wait. `take` then throws the reason. */
  stop(reason: CairnError): void {
    this.#pages.length = 0;
    if (this.#error === null)
      this.#channel.tell(encodeRequestFrame({ id: this.#id, rangeStop: { rangeId: this.#id } }));
    this.#end(reason);
  }

  #receive({ error, mirror }: ResponseFields): void {
    if (error) return this.#end(errorFromWire(error));
    const { kind: number, rows, revision } = mirror?.page ?? {};
    const kind = (['changes', 'copy', 'copy-end'] as const).find((each) => PAGE_KINDS[each] === (number ?? 0));
    if (!mirror?.page || kind === undefined) {
      return this.stop(new CairnError('protocol_error', 'the source sent a response that is not a page of changes'));
    }
    this.#pages.push({ kind, rows: rows ?? NO_ROWS, revision: revision ?? 0 });
    this.#wake?.();
  }

  #end(error: CairnError): void {
    if (this.#error === null) this.#channel.forget(this.#id);
    this.#error ??= error;
    this.#wake?.();
  }
}
