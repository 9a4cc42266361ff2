import type { CairnError } from '../../base/errors.js';
import { encodeRequestFrame, type RequestFields, type ResponseFields } from '../../codec/client-protocol.js';
import { FRAME_HEADER_BYTES } from '../../codec/frame.js';
import type { Key } from '../../commands/key.js';
import type { LocalService } from '../service.js';
import type { Caller } from '../../reads/scan.js';
import { ONLY_ID, RoutedCall, answerError, isPeerRefusal, isRefusal, type Refused } from './routed-call.js';

/** The callbacks of a promise. */
export interface Settling<T> {
  readonly resolve: (result: T) => void;
  readonly reject: (error: unknown) => void;
}

/** A read of one key. Every node with the key's partition can answer it. */
export abstract class RoutedRead<T> extends RoutedCall {
  readonly isRead = true;
  override readonly isForReplicas = true;
  readonly bytes: number;
  protected readonly key: Key;
  readonly #caller: Caller | undefined;
  readonly #settling: Settling<T>;

  constructor(key: Key, deadlineMs: number, caller: Caller | undefined, settling: Settling<T>) {
    super(key.partition, deadlineMs);
    this.key = key;
    this.bytes = key.bytes.length;
    this.#caller = caller;
    this.#settling = settling;
  }

  protected abstract request(): RequestFields;
  protected abstract read(local: LocalService): Promise<T>;
  /** What another node has read, in memory of its own; undefined if the response has no such answer. */
  protected abstract resultOf(response: ResponseFields, underWayMs: number): T | undefined;

  override get isWanted(): boolean {
    return this.#caller?.isOpen !== false;
  }

  encode(): Uint8Array {
    return encodeRequestFrame({ id: ONLY_ID, ...this.request() }).subarray(FRAME_HEADER_BYTES);
  }

  runLocal(local: LocalService, refused: Refused): void {
    this.read(local).then(
      (result) => this.#end(result),
      (error: CairnError) => {
        if (isRefusal(error)) refused(error);
        else this.fail(error);
      },
    );
  }

  answered(response: ResponseFields, underWayMs: number): CairnError | null {
    const result = this.resultOf(response, underWayMs);
    if (result !== undefined) {
      this.#end(result);
      return null;
    }
    const error = answerError(response.error);
    // A read may be asked again, whatever became of the last attempt.
    if (isPeerRefusal(error) || error.code === 'deadline_exceeded') return error;
    this.fail(error);
    return null;
  }

  protected endWith(error: CairnError): void {
    this.#settling.reject(error);
  }

  #end(result: T): void {
    if (this.ended()) this.#settling.resolve(result);
  }
}
