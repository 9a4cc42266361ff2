import { CairnError } from '../../../base/errors.ts';
import { type ErrorFields, type ResponseFields, errorFromWire } from '../../../encoding/codec/client-protocol.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { BYTES, type Rpc } from '../../../replication/peers/rpc.ts';
import type { Timer } from '../../../ports/clock.ts';
import type { RemoteGet } from '../../reads/quorum-reads/remote-gets.ts';
import type { LocalService } from '../service.ts';

/** A call that is forwarded to another node: the bytes of a Request and of its Response. */
export const CALL: Rpc<Uint8Array, Uint8Array> = { number: peerWire.Rpc.CALL, request: BYTES, response: BYTES };
/** Each body has one Request, with this id. */
export const ONLY_ID = 1;

/** Called when an attempt was refused with nothing executed, so that another one may follow. */
export type Refused = (error: CairnError) => void;

/** Tells the lane of a write (write-lane.ts) that an attempt has ended. */
export type EndAttempt = (wasRejected: boolean) => void;

/**
 * One call on its way to the leader of its partition. It owns its bytes, so the router can try it
 * again. It ends once: with an answer of the local service, when `answered` returns null, or with
 * `fail`. Later answers have no effect.
 */
export abstract class RoutedCall {
  readonly partition: number;
  /** The deadline, on the monotonic clock. */
  readonly deadlineMs: number;
  /** Orders the writes that have the same deadline. */
  sequence = 0;
  /** This is set while an attempt of a write is under way. */
  endAttempt: EndAttempt | null = null;
  /** The write is retried by itself, so that it holds no other write back. */
  isSetAside = false;
  attempts = 0;
  /** Why the last attempt failed. */
  lastError: CairnError | null = null;
  /** The node that refused last, and the leader that it named, or ''. */
  refusedBy = '';
  hint = '';
  /** The nodes at which a read has met damage, and the nodes that were asked instead. Null without damage. */
  triedNodes: Set<string> | null = null;
  /** This is set while the router has admitted the call. */
  onEnded: ((call: RoutedCall) => void) | null = null;
  /** Ends a pause. If the local service has got the call after a pause, it ends the call at its deadline. */
  timer: Timer | null = null;
  isEnded = false;

  constructor(partition: number, deadlineMs: number) {
    this.partition = partition;
    this.deadlineMs = deadlineMs;
  }

  /** The size of its keys and values. */
  abstract readonly bytes: number;
  /** Any replica can answer a read, and it may be retried even if its outcome is unknown. */
  abstract readonly isRead: boolean;
  /** Whether the call has to wait while the partition has no leader. */
  abstract readonly needsLeader: boolean;
  /** A node that has not answered after this time is given up, and another one is asked. */
  get attemptTimeoutMs(): number {
    return Infinity;
  }

  /** The bytes of a Request of the client protocol. */
  abstract encode(): Uint8Array;
  /**
   * Passes the call to the local service, which answers later. `refused` is called if that refuses
   * it.
   */
  abstract runLocal(local: LocalService, refused: Refused): void;
  /**
   * Takes the response of another node, which was called `underWayMs` ago. Returns the error if the
   * call was refused and may be tried again.
   */
  abstract answered(response: ResponseFields, underWayMs: number): CairnError | null;
  protected abstract endWith(error: CairnError): void;

  /** Null unless the call is a linearizable get of the latest version. */
  asRemoteGet(_unconfirmed: () => void): RemoteGet | null {
    return null;
  }

  get waitsInLane(): boolean {
    return !this.isRead && !this.isSetAside;
  }

  /** Whether later writes may have to wait for an attempt of this write. */
  get holdsLane(): boolean {
    return this.waitsInLane;
  }

  /** Whether anybody still waits for the answer. */
  get isWanted(): boolean {
    return true;
  }

  /** Why the call is no longer allowed, or null. The rights for a read are checked when it has its result. */
  get refusal(): CairnError | null {
    return null;
  }

  fail(error: CairnError): void {
    if (this.ended()) this.endWith(error);
  }

  /** Call it before the caller gets the answer. Returns false if the caller has one already. */
  protected ended(): boolean {
    if (this.isEnded) return false;
    this.isEnded = true;
    this.timer?.cancel();
    this.endAttempt?.(false);
    const { onEnded } = this;
    this.onEnded = null;
    onEnded?.(this);
    return true;
  }
}

/** Whether nothing was executed and another node may be able to. */
export function isRoutingRefusal(error: CairnError): boolean {
  return error.code === 'not_leader' || error.code === 'not_ready';
}

/**
 * Whether another node has refused without executing. One that shuts down hands its partitions
 * over. If this node shuts down, the call ends.
 */
export function isPeerRefusal(error: CairnError): boolean {
  return isRoutingRefusal(error) || error.code === 'shutting_down';
}

/** The error of a response without the body that the request asks for. */
export function answerError(fields: ErrorFields | null | undefined): CairnError {
  return fields ? errorFromWire(fields) : unknownOutcome('the leader sent a response of the wrong type');
}

export function unknownOutcome(reason: string): CairnError {
  return new CairnError('deadline_exceeded', `${reason}; the outcome is unknown`, { extra: { outcome: 'unknown' } });
}
