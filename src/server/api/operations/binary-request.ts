// The half of an operation that the binary protocol and forwarding use, with its common forms.

import type { Identity } from '../../../database/access/identity.ts';
import type { Allowance } from '../../../database/access/rate-limits.ts';
import { CairnError } from '../../../base/errors.ts';
import type { LogFields } from '../../../base/logger.ts';
import type { Request } from '../../../encoding/codec/client-protocol.ts';
import type { Command } from '../../../database/commands/command.ts';
import { clippedKey } from '../../observability/audited-writes.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import type { EtcdKeyspace } from '../../../database/etcd/keyspace.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Random } from '../../../ports/random.ts';
import type { Source } from '../../../streams/mirror/source.ts';
import type { Service } from '../../../database/service/service.ts';
import type { Admission, AuditedCall } from '../admission.ts';
import type { ClusterMapFields } from '../binary/cluster-map-answer.ts';
import type { TcpLimits } from '../binary/limits.ts';
import type { ServerPageStream } from '../binary/page-stream.ts';
import type { RangeOwner } from '../binary/range-stream.ts';
import type { CheckedCommand, CommandChecks, Body, FieldsOf } from '../binary/requests.ts';
import type { AnswerSink } from '../binary/unary-requests.ts';
import type { WatchOwner } from '../binary/watch-stream.ts';
import type { CatalogCalls } from './data-calls.ts';

interface Accounting<B extends Body> {
  /** The name in metrics and logs, if it differs from that of HTTP. */
  readonly label?: string;
  /** The keys that a rate limit charges. With 0 the request is never limited. */
  cost(fields: FieldsOf<B>): number;
  /** True if the request is exempt from rate limits. Called only while a rate limit applies. */
  isExempt?(fields: FieldsOf<B>, session: Session): boolean;
  /** The key or range for the audit log. It never returns values. */
  audited(fields: FieldsOf<B>): AuditedCall['names'];
}

export interface Handler<B extends Body, Sink, IsForwarded> extends Accounting<B> {
  /** Whether other nodes may forward this request. If so, its handler gets an `AnswerSink` instead of a connection. */
  readonly isForwarded: IsForwarded;
  /** A `CairnError` that it throws becomes the answer. */
  handle(sink: Sink, request: Request, fields: FieldsOf<B>): void;
}

export type BinaryRequest<B extends Body> = Handler<B, AnswerSink, true> | Handler<B, Session, false>;

/** The server, as a handler sees it. */
export interface SessionHost {
  readonly clock: Clock;
  readonly random: Pick<Random, 'uint32'>;
  readonly limits: TcpLimits;
  readonly admission: Admission;
  /** Serves the mirrors of this cluster. */
  readonly source: Source | null;
  readonly etcdKeyspace: Pick<EtcdKeyspace, 'enable'> | null;
  readonly catalog: CatalogCalls | null;
  clusterMap(): ClusterMapFields;
  dataOrigin(): string;
}

/** The connection of a client, as a handler sees it. */
export interface Session extends AnswerSink, RangeOwner, WatchOwner {
  /** Null while authentication is off. */
  readonly identity: Identity | null;
  /** Null if no rate limit applies to this client. */
  readonly allowance: Allowance | null;
  /** The service as this client may use it. */
  readonly service: Service;
  readonly host: SessionHost;
  /** The minor version of the protocol that the client's hello has named. */
  readonly clientMinor: number;
  /** When the last requests arrived, by the monotonic clock. */
  readonly readMs: number;
  /** Adds a range or a watch. Returns false if it has refused it. */
  addStream(stream: ServerPageStream): boolean;
  continueStream(id: number, credits: number): void;
  /** `isLate`: the client's deadline has passed. */
  endStream(id: number, isLate: boolean): void;
  /** The fields that identify the caller in a log line about a change. */
  callerOf(id: number): LogFields;
  detailsOf(id: number): RequestDetails | undefined;
  /** This request, which waits for its answer, is neither counted, timed nor audited. */
  leaveUnrecorded(id: number): void;
  /** The client is a mirror, which may take minutes to read what it is sent. */
  allowSlowLink(): void;
  /** The client is a mirror, which gets keepalive messages while its requests wait for a split. */
  enableKeepalive(): void;
  /** Answers with the error, and closes the connection. */
  fail(id: number, error: CairnError): void;
}

export function answerFailure(session: Session, id: number, error: unknown): void {
  session.answerError(id, error instanceof CairnError ? error : session.unexpected(error, id));
}

export const ONE_KEY_REQUEST = {
  cost: (): number => 1,
  audited: ({ key }: { readonly key?: Uint8Array | null }): AuditedCall['names'] => ({ key: clippedKey(key) }),
};

export const NO_NAMES = (): AuditedCall['names'] => ({});

export function rangeNames({ startKey, endKey }: Pick<FieldsOf<'range'>, 'startKey' | 'endKey'>): AuditedCall['names'] {
  return { startKey: clippedKey(startKey), ...(endKey && { endKey: clippedKey(endKey) }) };
}

/** A write. It is decoded into a command, which goes to the leader of its partition. */
export function commandRequest<B extends Command['kind']>(
  spec: Accounting<B> & { decode(fields: FieldsOf<B>, checks: CommandChecks): CheckedCommand },
): BinaryRequest<B> {
  return {
    ...spec,
    isForwarded: true,
    handle: (sink, request, fields) => sink.requests.write(sink, request, spec.decode(fields, sink.requests.checks)),
  };
}
