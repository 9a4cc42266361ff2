// Some requests of the binary protocol, such as queries, have only one response but may run for minutes. As ordinary
// reads, they could not be cancelled, and would occupy the slots of the short reads that wait for the disk.
//
// So such a request runs as a stream whose only page is the response. The stream provides the permit, cancellation
// and error handling. The request's work receives the stream as its `Caller`, which tells the work when to stop.

import type { Caller } from '../../../database/reads/scan.ts';
import type { ResponseFields } from '../../../encoding/codec/client-protocol.ts';
import { ServerPageStream, type StreamOwner, type Workload } from './page-stream.ts';

interface Owner extends StreamOwner {
  answer(response: ResponseFields): void;
}

/** Executes the request. Resolves with the response, or with null if the work has sent the response itself. */
type Work = (caller: Caller) => Promise<ResponseFields | null>;

export class SinglePageStream extends ServerPageStream<Owner> implements Caller {
  /** The work sets this callback to learn that the stream has stopped. */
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
    // An interruption tells the client to repeat its request. The work may already have written, so it continues.
  }

  start(): void {
    // There is no scan to open: all work happens in `sendPage`.
    this.begin();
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
    // The stream holds nothing to release. The work ends by itself when `isOpen` is false.
  }
}
