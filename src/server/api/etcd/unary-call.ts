import { CairnError } from '../../../base/errors.ts';
import { decodeEtcd } from '../../../encoding/codec/etcd-protocol.ts';
import { MAX_GRPC_MEMORY_WAIT_MS } from '../../../ports/grpc.ts';
import type { MemoryShare } from '../../../ports/memory-budget.ts';
import { OK } from '../../observability/request-metrics.ts';
import type { OpenRequests } from '../open-requests.ts';
import { throwIf } from '../problem.ts';
import { interrupted } from '../request-gate.ts';
import { AdmittedCall, type CallHost } from './admitted-call.ts';
import { observedWrite } from './call-details.ts';
import type { UnaryMethod } from './method.ts';

/** The memory of a running call beside its request. It bounds the calls that still run after they were cancelled. */
const CALL_BYTES = 4 << 10;
/** A request with a few keys and no large value. */
const SHORT_REQUEST_BYTES = 1 << 10;

export interface UnaryHost extends CallHost {
  /** The calls that have passed the gate. */
  readonly executing: OpenRequests<EtcdUnaryCall>;
}

/** A call with one request and one response. */
export class EtcdUnaryCall extends AdmittedCall<UnaryMethod, UnaryHost> {
  readonly isUnary = true;
  listIndex = -1;
  #hasRequest = false;
  #share: MemoryShare | null = null;

  receive(message: Uint8Array): void {
    this.#hasRequest = true;
    void this.#run(message);
  }

  requestsEnded(): void {
    if (!this.#hasRequest)
      this.end(new CairnError('protocol_error', 'the client ended the call without sending a request message'));
  }

  /** Lists can wait for a minute, and must not keep the memory that Puts and lease calls need meanwhile. */
  onResponseQueued(): void {
    if (this.#share!.bytes <= CALL_BYTES + SHORT_REQUEST_BYTES) this.#share!.release();
  }

  /** Ends a call whose node has closed. */
  abandon(): void {
    this.end(interrupted(this.method.traffic !== 'read'));
    this.#finish();
  }

  #finish(): void {
    this.host.executing.delete(this);
    this.#share!.release();
  }

  async #run(message: Uint8Array): Promise<void> {
    const { host, method } = this;
    // A public call is small and ends in the next turn. It must not use up the budget of the users.
    const bytes = this.isPublic ? 0 : message.length + CALL_BYTES;
    const share = (this.#share = this.call.takeRequestShare());
    try {
      // A message that has already waited for its share does not wait again.
      if (share.bytes >= Math.max(1, message.length)) share.resize(bytes);
      else if (!share.tryGrow(bytes)) {
        await share.grow(bytes, {
          maxWaitMs: MAX_GRPC_MEMORY_WAIT_MS,
          bytes: message.length,
          user: this.user,
          caller: this,
        });
      }
      // The calls of a turn run together. Alternating with the code of HTTP/2 would empty the CPU's caches for each call.
      await host.nextTurn();
      while (host.gate.isHolding && this.isOpen) await this.waitAtGate();
      // The audit line of a cancelled call may be written already, without a key.
      if (!this.isOpen) return this.aborted();
      host.executing.add(this);
      this.identity = host.admission.current(this.identity);
      const request = (this.request = decodeEtcd(method.request, message));
      this.noteUse('serializable' in request && request.serializable === true);
      this.details.bytes += message.length;
      if (host.admission.isAudited) this.names = method.audited?.(request) ?? null;
      throwIf(this.refusal() ?? this.rateRefusal(request));
      const response: object = await (method.traffic === 'write'
        ? observedWrite(this.details, method, request, method.call(request, host, this))
        : method.call(request, host, this));
      if (!this.isOpen) this.aborted();
      if (this.respond(response)) this.count(OK);
      else this.end(responseDropped(method));
    } catch (error) {
      this.endWithThrown(error);
    } finally {
      this.#finish();
    }
  }
}

/** A write has taken effect by now, so its error must not say that it was rejected. */
function responseDropped({ traffic }: UnaryMethod): CairnError {
  const problem = 'the response was dropped, because too many responses are queued for slow clients';
  return new CairnError(traffic === 'write' ? 'deadline_exceeded' : 'overloaded', problem);
}
