import type { Revision } from '../../../../base/times.ts';
import type { Allowance } from '../../../../database/access/rate-limits.ts';
import { ByteWriter } from '../../../../encoding/codec/items/byte-writer.ts';
import type { RequestId } from '../request/request-id.ts';
import { cachingHeader } from './caching.ts';
import { ShortViews } from './short-views.ts';

const HEAD_BYTES = 1024;
const BEFORE_ID = '"\r\nX-Request-Id: ';
const BEFORE_STALENESS = Buffer.from('\r\nX-Cairn-Staleness-Ms: ');
/** The staleness value of a read that is not stale. Its response has no staleness header. */
export const NOT_STALE = -1;

/** What the headers of a response depend on. */
export interface HeadFields {
  /** The id of the request. Its text is built on demand. */
  readonly id: RequestId;
  /** The partition of the key; -1 without a key. */
  readonly partition: number;
  /** CORS headers, or ''. */
  readonly cors: string;
  /** The client's token bucket, or null without a rate limit. */
  readonly allowance: Allowance | null;
}

/**
 * The status and the headers of the usual answer to a GET or PUT: 200, JSON and an ETag. They are
 * written as bytes. As a string they cost a tenth of a GET: V8 converts two numbers and joins the
 * pieces, and uWebSockets.js measures and encodes the result.
 */
export class RevisionHead {
  readonly #jsonHead: (partition: number) => string;
  readonly #keepAliveHeader: string;
  readonly #writer = new ByteWriter(HEAD_BYTES, HEAD_BYTES);
  readonly #views = new ShortViews(this.#writer);
  /** The bytes before the revision, indexed by partition + 1. */
  readonly #beginnings: Uint8Array[] = [];
  /** The bytes between the revision and the number of the request. */
  readonly #beforeNumber: Uint8Array;

  constructor(jsonHead: (partition: number) => string, requestIdPrefix: string, keepAliveHeader: string) {
    this.#jsonHead = jsonHead;
    this.#keepAliveHeader = keepAliveHeader;
    this.#beforeNumber = Buffer.from(BEFORE_ID + requestIdPrefix);
  }

  /** The argument of `writeStatus`. It is valid until the next call. */
  of({ partition, id, cors, allowance }: HeadFields, revision: Revision, stalenessMs = NOT_STALE): Uint8Array {
    const writer = this.#writer;
    writer.reset();
    this.#append(this.#beginnings[partition + 1] ?? this.#beginningOf(partition));
    writer.integer(revision);
    if (typeof id === 'number') {
      this.#append(this.#beforeNumber);
      writer.integer(id);
    } else {
      writer.ascii(BEFORE_ID);
      writer.ascii(id);
    }
    if (stalenessMs !== NOT_STALE) {
      this.#append(BEFORE_STALENESS);
      writer.integer(stalenessMs);
    }
    if (cors !== '') writer.utf8(cors);
    if (allowance !== null) writer.utf8(allowance.headers);
    return this.#views.view();
  }

  #beginningOf(partition: number): Uint8Array {
    const text = `200 OK${this.#keepAliveHeader}${cachingHeader('never')}\r\nContent-Type: ${this.#jsonHead(partition)}`;
    return (this.#beginnings[partition + 1] = Buffer.from(text));
  }

  #append(bytes: Uint8Array): void {
    const writer = this.#writer;
    writer.room(bytes.length).set(bytes, writer.length);
    writer.length += bytes.length;
  }
}
