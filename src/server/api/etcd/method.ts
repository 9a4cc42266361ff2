// The shape of a method. It deals in decoded messages, and knows nothing about the protocol that carries them.

import type { CairnError } from '../../../base/errors.ts';
import type { Access } from '../../../database/access/access.ts';
import type { Identity } from '../../../database/access/identity.ts';
import type { Etcd } from '../../../database/etcd/etcd.ts';
import type { RequestHandler, ResponseStream } from '../../../database/etcd/streams.ts';
import type { Caller } from '../../../database/reads/scan.ts';
import type { EtcdMessages } from '../../../encoding/codec/etcd-messages.ts';
import type { Fields, MessageName } from '../../../encoding/codec/etcd-protocol.ts';
import type { MemoryBudget } from '../../../ports/memory-budget.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import type { RequestKind } from '../../observability/request-metrics.ts';
import type { AuditedCall, Demand } from '../admission.ts';
import type { AccessCalls, ManagementCalls } from '../operations/management/calls.ts';
import type { HealthSource } from './health.ts';
import type { EtcdMembers } from './members.ts';
import type { WaitingCalls } from './waiting-calls.ts';

/** The node, as a method sees it. */
export interface MethodHost extends HealthSource {
  readonly etcd: Etcd;
  readonly memory: MemoryBudget;
  readonly members: EtcdMembers;
  readonly waiting: WaitingCalls;
  readonly accessCalls: AccessCalls & { readonly access: Pick<Access, 'update'> };
  readonly feeds: ManagementCalls['feeds'];
}

export interface MethodCaller extends Caller {
  /** Null while authentication is off. */
  readonly identity: Identity | null;
  /** The host and port by which the client has called this node. */
  readonly authority: string;
  readonly address: string;
  readonly requestId: string;
  readonly details: RequestDetails;
  /** Replaces the names in the call's line of the audit log. */
  audit(names: AuditedCall['names']): void;
}

/** A method with the right `anybody` does not need the keyspace. As management traffic, it has no rate limit. */
interface Description<In extends MessageName, Out extends MessageName> extends RequestKind, Demand {
  readonly request: In;
  readonly response: Out;
  /** The keys that a rate limit charges. Default: 1. */
  cost?(request: EtcdMessages[In]): number;
  /** The key, range or lease for the audit log. A request on a stream gets a line only if it has such names. */
  audited?(request: EtcdMessages[In]): AuditedCall['names'] | null;
  /** The keys of a request that may have several, with their prefix `{etcd}`. The compared keys come first. */
  keys?(request: EtcdMessages[In]): { readonly key: Uint8Array; readonly isWritten: boolean }[];
  /** Replaces the error of a call that is not admitted with a more helpful error. */
  explain?(error: CairnError, host: MethodHost): CairnError;
}

export interface UnaryMethod<
  In extends MessageName = MessageName,
  Out extends MessageName = MessageName,
> extends Description<In, Out> {
  call(request: EtcdMessages[In], host: MethodHost, caller: MethodCaller): Promise<Fields<EtcdMessages[Out]>>;
}

export interface StreamMethod<
  In extends MessageName = MessageName,
  Out extends MessageName = MessageName,
> extends Description<In, Out> {
  /** Clients see a unary method. It runs as a stream because it waits without a timeout. */
  readonly respondsOnce?: boolean;
  /** How long the method accepts a login token after its expiry. A revoked token is never accepted. */
  readonly loginGraceMs?: number;
  open(
    stream: ResponseStream<EtcdMessages[Out]>,
    host: MethodHost,
    caller: MethodCaller,
  ): RequestHandler<EtcdMessages[In]>;
}

export type Method = UnaryMethod | StreamMethod;

/** Checks the functions of a method against the names of its messages. */
export function method<In extends MessageName, Out extends MessageName>(
  definition: UnaryMethod<In, Out> | StreamMethod<In, Out>,
): Method {
  return definition;
}
