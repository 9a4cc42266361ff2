// A mirror executes no write. It sends each one to the source, once, with its user and its idempotency key or session.
// While the source is out of reach, writes are rejected and none is stored for later.
//
// The client must be able to trust the error: `unavailable` means that nothing was executed, and a write that may have
// arrived is `deadline_exceeded`. If the source rejects the mirror itself, the error is `unavailable` too, as the
// client can do nothing about it but ask another node.

import { copyBytes } from '../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { decodeResponse } from '../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../encoding/codec/frame.ts';
import { encodeCommandFrame, commandOutcomeOf } from '../../database/commands/command-codec.ts';
import type { Command, Done, Outcome } from '../../database/commands/command.ts';
import { callerGone, isAbandoned } from '../../database/commands/parts.ts';
import { AdmissionQueue, WAIT_SHARE } from '../../ports/admission-queue.ts';
import type { Clock } from '../../ports/clock.ts';
import type { QueuePool, QueueQuota } from '../../ports/queue-pool.ts';
import { ONLY_ID, unknownOutcome } from '../../database/service/routing/routed-call.ts';
import type { SourceConnection, SourceLink } from './link.ts';
import type { MirrorState } from './state.ts';

export interface ForwardingOptions {
  readonly role: { readonly state: Pick<MirrorState, 'history' | 'divergence'> };
  /** Null if the node was started without `--mirror-from`. */
  readonly link: Pick<SourceLink, 'ready' | 'connect'> | null;
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly requestTimeoutMs: number;
  readonly queuePool: QueuePool;
}

/** Forwarded writes are limited, because heartbeats share their connection and must not queue for long. */
export const MAX_FORWARDED_WRITES = 4096;
/** Includes the writes that wait for a permit. */
export const MAX_FORWARDED_BYTES: number = 32 << 20;
/** A write waits this long for a connection at most. */
const MAX_CONNECT_WAIT_MS = 3000;
/**
 * The mirror waits this much longer than the request timeout, so that the source's more precise error arrives first.
 */
const ANSWER_GRACE_MS = 1000;

export class Forwarding {
  readonly queue: AdmissionQueue;
  readonly #options: ForwardingOptions;
  readonly #quota: QueueQuota;

  constructor(options: ForwardingOptions) {
    this.queue = new AdmissionQueue('forwarded writes', MAX_FORWARDED_WRITES, options.clock, options.queuePool);
    this.#options = options;
    this.#quota = options.queuePool.quota('writes to the source', Infinity, MAX_FORWARDED_BYTES);
  }

  write(command: Command, done: Done): void {
    // A frame is part of a shared slab, which a write in the queue must not keep.
    const write = copyBytes(encodeCommandFrame(ONLY_ID, command), FRAME_HEADER_BYTES);
    const refusal = this.#quota.refusal(write.length);
    if (refusal !== null) return queueMicrotask(() => done(refusal));
    this.#quota.add(write.length);
    const end = (outcome: Outcome): void => {
      this.#quota.remove(write.length);
      done(outcome);
    };
    this.#sendInTurn(command, write).then(end, (error: unknown) => end(errorOrThrow(error)));
  }

  /** A write is sent in the step in which it gets its permit, so the writes keep their order. */
  #sendInTurn(command: Command, write: Uint8Array): Promise<Outcome> {
    const send = (): Promise<Outcome> => this.#send(command, write).finally(() => this.queue.release());
    if (this.queue.tryAcquire()) return send();
    const request = { bytes: write.length, maxWaitMs: this.#options.requestTimeoutMs * WAIT_SHARE };
    return new Promise((resolve) => this.queue.enqueue(request, (refusal) => resolve(refusal ?? send())));
  }

  /**
   * The bytes that `command` refers to may be reused by now. Decoding the response needs only its kind and its length.
   */
  async #send(command: Command, write: Uint8Array): Promise<Outcome> {
    const { link, role, requestTimeoutMs } = this.#options;
    if (link === null) throw noSource();
    const { history, divergence } = role.state;
    if (divergence !== null) throw new CairnError('unavailable', `this mirror forwards no writes: ${divergence}`);
    const connection = link.ready ?? (await this.#connect(link));
    // The source checks the user's roles, but does not see the token.
    const revoked = isAbandoned(command) ? callerGone() : (command.sender?.refusal() ?? null);
    if (revoked !== null) throw revoked;
    // The source checks a write against the mirror's rights, so the real list of prefixes need not be sent.
    const fields = { historyId: history?.id ?? '', prefixes: [''], write };
    return connection.call(fields, requestTimeoutMs + ANSWER_GRACE_MS).then(
      ({ written }) => decodeOutcome(command, written),
      (error: unknown) => forClient(errorOrThrow(error), connection),
    );
  }

  /** The write is never sent after the timeout, so `unavailable` reliably means that nothing was executed. */
  #connect(link: Pick<SourceLink, 'connect'>): Promise<SourceConnection> {
    const { clock, requestTimeoutMs } = this.#options;
    const waitMs = Math.min(MAX_CONNECT_WAIT_MS, requestTimeoutMs);
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(waitMs, () =>
        reject(new CairnError('unavailable', `this mirror has not reached its source within ${waitMs} ms`)),
      );
      void link
        .connect()
        .then(resolve, reject)
        .finally(() => timer.cancel());
    });
  }
}

function decodeOutcome(command: Command, written: Uint8Array | null | undefined): Outcome {
  try {
    const outcome = written ? commandOutcomeOf(command, decodeResponse(written, 0, written.length)) : null;
    return outcome ?? unknownOutcome('the source sent a response of the wrong type');
  } catch (error) {
    return unknownOutcome(`the source sent an unreadable response (${errorOrThrow(error).message})`);
  }
}

/** Wraps the source's rejection of a client's user. The code `unauthenticated` would close the mirror's connection. */
export function ofUnknownClient({ message }: CairnError): CairnError {
  return new CairnError('forbidden', message, { extra: { isUnknownClient: true } });
}

function forClient(error: CairnError, connection: SourceConnection): CairnError {
  const { code, message, extra } = error;
  if (extra?.['isUnknownClient'] === true) return new CairnError('unauthenticated', message);
  const lacksRight = code === 'forbidden' && (extra?.['right'] === 'mirror' || extra?.['right'] === 'standby');
  const isOfToken = code === 'unauthenticated' || lacksRight;
  if (!isOfToken && code !== 'read_only' && code !== 'mirror_refused' && code !== 'shutting_down') return error;
  // The next write reconnects, which rereads the token and searches the endpoints for the current source.
  connection.end();
  const what = isOfToken ? "refuses this mirror's own token" : 'does not accept writes from this mirror';
  return new CairnError('unavailable', `the source ${connection.endpoint} ${what}: ${message}`);
}

export function noSource(): CairnError {
  return new CairnError('unavailable', 'this cluster is a mirror, and the node was started without --mirror-from');
}
