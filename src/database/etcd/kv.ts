import { CairnError, errorOrThrow } from '../../base/errors.ts';
import type {
  CompactionRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  EtcdResult,
  EtcdWrite,
  HasHeader,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../encoding/codec/etcd-messages.ts';
import { decodeEtcd } from '../../encoding/codec/etcd-protocol.ts';
import type { Backoff } from '../../ports/backoff.ts';
import { SMALL_MESSAGE_BYTES } from '../../ports/memory-budget.ts';
import type { UserRights } from '../access/guarded-service.ts';
import type { EtcdCommand, Outcome } from '../commands/command.ts';
import { isQueueRead } from '../commands/etcd/selection.ts';
import { spanRefusal } from '../commands/etcd/spec.ts';
import { rangeProblem, txnProblem } from '../commands/etcd/validate.ts';
import { callerGone, isAbandoned } from '../commands/parts.ts';
import type { Caller } from '../reads/scan.ts';
import type { Service } from '../service/service.ts';
import type { EtcdKeyspace } from './keyspace.ts';
import { NOTHING_ENCODED, type EncodedRange, type RangeReads, type Reader } from './range-reads.ts';

/**
 * etcd's service KV for one user. The bytes of a request must not change until its call has settled. A call rejects with
 * a CairnError, and the header of a response has only the revision.
 */
export class EtcdKv {
  readonly #keyspace: EtcdKeyspace;
  readonly #ranges: RangeReads;
  readonly #service: Pick<Service, 'write'>;
  readonly #user: UserRights | null;
  readonly #caller: Caller | undefined;

  /** `service` checks the rights of `user`. No write is tried again after `caller` has gone. */
  constructor(
    keyspace: EtcdKeyspace,
    ranges: RangeReads,
    service: Pick<Service, 'write'>,
    user: UserRights | null,
    caller?: Caller,
  ) {
    this.#keyspace = keyspace;
    this.#ranges = ranges;
    this.#service = service;
    this.#user = user;
    this.#caller = caller;
  }

  /** For small ranges that the node itself uses. The memory budget does not cover the result. */
  async range(request: RangeRequest, caller?: Caller): Promise<RangeResponse> {
    const { encoded, ...response } = await this.encodedRange(request, caller);
    const kvs = encoded.chunks.flatMap((chunk) => decodeEtcd('RangeResponse', chunk).kvs);
    encoded.release();
    return { ...response, kvs: response.kvs.concat(kvs) };
  }

  async encodedRange(request: RangeRequest, caller?: Caller): Promise<EncodedRange> {
    const user = this.#user;
    const refusal = (): CairnError | null => user && spanRefusal('read', request, user);
    const problem = rangeProblem(request) ?? refusal();
    if (problem !== null) throw problem;
    const reader = { user: user?.principal, rights: user, caller };
    const usesIndex = isQueueRead(request) && !request.serializable;
    const range = await (usesIndex ? this.#readQueue(request, reader) : this.#ranges.read(request, reader));
    // The read may have waited for a leader, a permit or memory.
    const revoked = refusal();
    if (revoked === null) return range;
    range.encoded.release();
    throw revoked;
  }

  /** Only a Txn can use the leader's index. A scan serves what a Txn cannot: large values, huge ranges, a full disk. */
  async #readQueue(requestRange: RangeRequest, reader: Reader): Promise<EncodedRange> {
    const attempts = this.#keyspace.backoff();
    const result = await this.write(unconditional({ requestRange }, SMALL_MESSAGE_BYTES)).catch(errorOrThrow);
    if (!(result instanceof CairnError)) {
      return { ...result.txn!.responses[0]!.responseRange!, encoded: NOTHING_ENCODED };
    }
    if (attempts.areOver && result.code !== 'too_large')
      throw new CairnError('unavailable', result.message, { cause: result });
    return this.#ranges.read(requestRange, reader);
  }

  async put(requestPut: PutRequest, maxResponseBytes = 0): Promise<PutResponse> {
    return (await this.write(unconditional({ requestPut }, maxResponseBytes))).txn!.responses[0]!.responsePut!;
  }

  async deleteRange(requestDeleteRange: DeleteRangeRequest, maxResponseBytes = 0): Promise<DeleteRangeResponse> {
    const { txn } = await this.write(unconditional({ requestDeleteRange }, maxResponseBytes));
    return txn!.responses[0]!.responseDeleteRange!;
  }

  async txn(txn: TxnRequest, maxResponseBytes = 0): Promise<TxnResponse> {
    // The leader checks this too, but a Txn that is nested too deeply could not be encoded for the leader.
    const problem = txnProblem(txn);
    if (problem !== null) throw problem;
    return (await this.write({ txn, maxResponseBytes })).txn!;
  }

  async compact(compact: CompactionRequest): Promise<HasHeader> {
    const { revision } = await this.write({ compact });
    return { header: { revision } };
  }

  /** Clients of etcd never repeat a write, so a write that finds the queues full waits here until the request timeout. */
  async write(write: EtcdWrite): Promise<EtcdResult> {
    const command: EtcdCommand = {
      kind: 'etcd',
      partition: this.#keyspace.group.partition,
      write,
      caller: this.#caller,
    };
    for (let backoff: Backoff | null = null; ; await backoff.pause()) {
      const waiting = this.#keyspace.whenUsable();
      if (waiting !== null) await waiting;
      if ((waiting !== null || backoff !== null) && isAbandoned(command)) throw callerGone();
      const outcome = await new Promise<Outcome>((resolve) => this.#service.write(command, resolve));
      if (!(outcome instanceof CairnError)) return this.#keyspace.noteTerm(outcome);
      backoff ??= this.#keyspace.backoff();
      if (outcome.code !== 'overloaded' || outcome.extra?.['outcome'] === 'unknown' || backoff.areOver) throw outcome;
    }
  }
}

function unconditional(operation: RequestOp, maxResponseBytes: number): EtcdWrite {
  return { txn: { compare: [], success: [operation], failure: [] }, maxResponseBytes };
}
