import type { ResponseFields } from '../../../encoding/codec/client-protocol.js';
import type { AnyRequest } from '../../../encoding/json/query/request.js';
import type { Caller, ReadOptions } from '../../../database/reads/scan.js';
import type { Service } from '../../../database/service/service.js';
import { PageStream, type StreamOwner } from './page-stream.js';
import { stalenessField } from './requests.js';

export interface QueryOwner extends StreamOwner {
  readonly service: Service;
  answer(response: ResponseFields): void;
}

/**
 * A query or an aggregate. It has one answer, but may run for minutes. As a stream of one page it
 * can be stopped, and takes no slot of the reads that wait for the disk.
 */
export class QueryStream extends PageStream implements Caller {
  readonly #owner: QueryOwner;
  readonly #request: AnyRequest;
  readonly #consistency: Omit<ReadOptions, 'at'>;

  constructor(id: number, request: AnyRequest, { at: _, ...consistency }: ReadOptions, owner: QueryOwner) {
    super(id, 1, owner);
    this.#owner = owner;
    this.#request = request;
    this.#consistency = consistency;
  }

  get isOpen(): boolean {
    return !this.isStopped;
  }

  /** The query ends when the client closes its sending side, because a killed client looks the same. */
  override get endsWithInput(): boolean {
    return true;
  }

  start(): void {
    this.begin(() => Promise.resolve());
  }

  protected async sendPage(): Promise<boolean> {
    let stalenessMs = 0;
    const onStaleness = (ms: number): number => (stalenessMs = stalenessField(ms));
    const json = await this.#owner.service.query(this.#request, { caller: this, onStaleness, ...this.#consistency });
    if (this.isOpen) this.#owner.answer({ id: this.id, query: { json, stalenessMs } });
    return true;
  }

  protected close(): void {
    // The query ends by itself when it finds that its caller is not open.
  }
}
