import type { Caller } from '../../../database/reads/scan.js';
import type { ResponseFields } from '../../../encoding/codec/client-protocol.js';
import { PageStream, type StreamOwner, type Workload } from './page-stream.js';

interface Owner extends StreamOwner {
  answer(response: ResponseFields): void;
}

/** Resolves with the response, or with null if the work has sent the response itself. */
type Work = (caller: Caller) => Promise<ResponseFields | null>;

/**
 * A request that has one response but may run for minutes, such as a query. As a stream, the request can be cancelled,
 * and takes no slot of the reads that wait for the disk.
 */
export class SinglePageStream extends PageStream<Owner> implements Caller {
  onAborted: (() => void) | null = null;
  readonly #work: Work;

  constructor(id: number, owner: Owner, work: Work) {
    super(id, 1, owner);
    this.#work = work;
  }

  get isOpen(): boolean {
    return !this.isStopped;
  }

  /** The work ends when the client closes its sending side, because a killed client looks the same. */
  override get endsWithInput(): boolean {
    return true;
  }

  override get workload(): Workload {
    return 'query';
  }

  override interrupt(): void {
    // The work may write, so only the work can tell whether its request may be repeated.
  }

  start(): void {
    this.begin(() => Promise.resolve());
  }

  override stop(): void {
    super.stop();
    this.onAborted?.();
  }

  protected async sendPage(): Promise<boolean> {
    const response = await this.#work(this);
    if (this.isOpen && response !== null) this.owner.answer(response);
    return true;
  }

  protected close(): void {
    // The work ends by itself when `isOpen` is false.
  }
}
