// What unary calls and streams share: admission, the encoding of responses, and the record of the outcome.

import { AssertionFailure } from '../../../base/assert.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Identity } from '../../../database/access/identity.ts';
import { etcdError } from '../../../database/commands/etcd/errors.ts';
import type { HasHeader } from '../../../encoding/codec/etcd-messages.ts';
import { encodeEtcdView, type Fields } from '../../../encoding/codec/etcd-protocol.ts';
import type { GrpcCall, GrpcClient, GrpcReceiver, SharedBytes } from '../../../ports/grpc.ts';
import type { MemoryBudget } from '../../../ports/memory-budget.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import type { RequestOutcome, RequestSeries } from '../../observability/request-metrics.ts';
import type { Admission, AdmittedRequest, AuditedCall } from '../admission.ts';
import type { ConnectionUse } from '../cut-off.ts';
import { asCairnError } from '../problem.ts';
import type { RequestGate } from '../request-gate.ts';
import { noteRequest } from './call-details.ts';
import { grpcFailureOf, type Credential } from './failures.ts';
import type { Method, MethodCaller, MethodHost } from './method.ts';

/** What the calls of one server share. The parts of the node are replaced when the node reopens. */
export interface CallHost extends MethodHost {
  readonly admission: Admission;
  readonly gate: RequestGate;
  readonly memory: MemoryBudget;
  readonly logger: Logger;
  readonly nextTurn: () => Promise<void>;
  /** Even while authentication is off, a client needs a valid certificate or token (`--etcd-client-ca`). */
  readonly needsCredential?: boolean;
  /** The users of client certificates. They refer to the node, so an idle connection must not keep its own. */
  readonly certifiedUsers: WeakMap<GrpcClient, Identity>;
}

/** What the calls of one connection share. */
export interface EtcdConnection<Host extends CallHost = CallHost> {
  readonly host: Host;
  readonly client: GrpcClient;
  readonly address: string;
  /** Anonymous clients share a rate limit with their network. */
  readonly network: string;
  readonly use: ConnectionUse;
}

/** `encoded` has further fields of the response, such as the keys of a list or the events of a watch. */
export type Response = Fields<HasHeader> & { readonly encoded?: SharedBytes };

export const NO_LEADER = new CairnError('not_leader', 'this node knows no leader of the etcd keyspace; retry');

export abstract class AdmittedCall<Kind extends Method, Host extends CallHost = CallHost>
  implements GrpcReceiver, AdmittedRequest, MethodCaller
{
  abstract readonly isUnary: boolean;
  readonly series: RequestSeries;
  readonly details: RequestDetails;
  identity: Identity | null = null;
  onAborted: (() => void) | null = null;
  protected readonly host: Host;
  protected readonly call: GrpcCall;
  protected readonly method: Kind;
  protected names: AuditedCall['names'] | null = null;
  /** The request of a unary call. Its keys are named only if the call turns out to be slow or profiled. */
  protected request: object | null = null;
  readonly #connection: EtcdConnection;
  readonly #startedMs: number;
  #openingMs: number | null = null;
  #isCounted = false;

  constructor(connection: EtcdConnection<Host>, call: GrpcCall, method: Kind, series: RequestSeries) {
    this.series = series;
    this.host = connection.host;
    this.details = this.host.admission.newDetails();
    this.call = call;
    this.method = method;
    this.#connection = connection;
    this.#startedMs = this.host.clock.monotonicMs();
  }

  abstract receive(message: Uint8Array): void;
  abstract requestsEnded(): void;

  get isOpen(): boolean {
    return this.call.isOpen;
  }

  get isPublic(): boolean {
    return this.method.right === 'anybody';
  }

  get user(): string | undefined {
    return this.identity?.user;
  }

  get authority(): string {
    return this.call.header(':authority');
  }

  /** The client prefers an error to waiting for an election. */
  get requiresLeader(): boolean {
    return this.call.header('hasleader') === 'true';
  }

  get requestId(): string {
    return `${this.#connection.client.peer}#${this.call.id}`;
  }

  get address(): string {
    return this.#connection.address;
  }

  get partition(): number {
    return this.host.etcd.keyspace.group.partition;
  }

  get audited(): AuditedCall {
    return { what: `etcd ${this.series.label}`, names: this.names ?? {}, user: this.user ?? null };
  }

  audit(names: AuditedCall['names']): void {
    this.names = names;
  }

  /** Checks the headers, so that the request of a rejected client is never buffered. */
  begin(): void {
    const { admission, etcd, gate, needsCredential } = this.host;
    if (this.isPublic) return;
    const needsToken = needsCredential === true && this.#connection.client.certifiedUser === undefined;
    try {
      if (needsToken || admission.needsUser(this.method)) this.identity = this.#identify();
      if (this.requiresLeader && etcd.keyspace.leader === null && !gate.isHolding) throw NO_LEADER;
    } catch (error) {
      const refusal = errorOrThrow(error);
      this.end(this.method.explain?.(refusal, this.host) ?? refusal);
    }
  }

  #identify(): Identity {
    const { admission, certifiedUsers } = this.host;
    const { client } = this.#connection;
    const token = this.#token;
    if (token !== '') return this.identifyToken(token);
    const identity = certifiedUsers.get(client) ?? admission.identifyClient(client, '');
    certifiedUsers.set(client, identity);
    return identity;
  }

  protected identifyToken(token: string): Identity {
    return this.host.admission.identify(token, this.method);
  }

  get #token(): string {
    const tokens = this.call.header('token') || this.call.header('authorization').replace(/^bearer /i, '');
    // python-etcd3 sends the header twice over TLS, and repeated headers arrive as a list. etcd uses the first value.
    const comma = tokens.indexOf(',');
    return comma === -1 ? tokens : tokens.slice(0, comma);
  }

  get #credential(): Credential {
    if (this.#token !== '') return 'token';
    return this.#connection.client.certifiedNodes === undefined ? 'none' : 'certificate';
  }

  protected noteUse(isStaleRead: boolean): void {
    if (!this.isPublic) this.#connection.use.note(isStaleRead);
  }

  /** Checks the user again, because credentials expire and authentication can be turned on. */
  refusal(): CairnError | null {
    return this.host.admission.refusal(this.identity, this.method);
  }

  /** Resolves when the gate opens, or the client has gone. Rejects with `overloaded` if too many requests wait. */
  protected waitAtGate(): Promise<void> {
    return new Promise((resolve) => {
      const leaveGate = this.host.gate.wait(0, () => {
        this.onAborted = null;
        resolve();
      });
      this.onAborted = () => {
        leaveGate();
        resolve();
      };
    });
  }

  /** Charges a request to the client's rate limit. Health checks and logins are exempt. */
  protected rateRefusal(request: object): CairnError | null {
    const { admission, clock } = this.host;
    const allowance = admission.allowance(this.identity, this.#connection.network);
    if (allowance === null || (this.isPublic && this.method.traffic === 'management')) return null;
    const refusal = allowance.take(clock.monotonicMs());
    if (refusal === null) allowance.charge(this.method.cost?.(request) ?? 1);
    return refusal;
  }

  /** Returns false if the response was dropped for lack of memory. The response of a unary call ends that call. */
  protected respond(response: Response): boolean {
    const header = this.host.members.header(response.header?.revision ?? 0);
    const message = encodeEtcdView(this.method.response, { ...response, header });
    let bytes = message.length;
    if (response.encoded) for (const { length } of response.encoded.chunks) bytes += length;
    this.countBytes(bytes);
    return this.isUnary ? this.call.sendLast(message, response.encoded) : this.call.send(message, response.encoded);
  }

  protected countBytes(bytes: number): void {
    if (this.#isCounted) this.host.admission.streamed(this, bytes);
    else this.details.bytes += bytes;
  }

  fail(error: CairnError): void {
    this.end(error.code === 'too_large' ? etcdError('request_too_large') : error);
  }

  aborted(): void {
    this.count('aborted');
    this.onAborted?.();
  }

  end(error: CairnError | null): void {
    this.call.end(error && grpcFailureOf(error, this.#credential));
    if (error !== null) this.count(error.code);
  }

  /** Ends the call with an error that was thrown. A broken invariant ends the process instead. */
  protected endWithThrown(error: unknown): void {
    if (error instanceof AssertionFailure) throw error;
    if (!(error instanceof CairnError)) {
      this.host.logger.error({ err: error, requestId: this.requestId }, 'a call of the etcd API failed unexpectedly');
    }
    this.end(asCairnError(error));
  }

  /** Only the first outcome of a call counts. */
  protected count(outcome: RequestOutcome): void {
    if (this.#isCounted) return;
    this.#isCounted = true;
    const { admission, clock } = this.host;
    const durationMs = this.#openingMs ?? clock.monotonicMs() - this.#startedMs;
    if (this.request !== null && (admission.isProfiling || durationMs >= admission.slowMs))
      noteRequest(this.details, this.method, this.request);
    admission.ended(this, outcome, durationMs);
  }

  /** From now on, the call waits for other clients. That time does not count toward its duration. */
  protected beginsWaiting(): void {
    this.#openingMs = this.host.clock.monotonicMs() - this.#startedMs;
  }
}
