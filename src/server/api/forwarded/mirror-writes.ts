// A mirror sends the writes of its clients to the source, each as an encoded Request that names its user. Unlike a node
// of this cluster, a mirror is not trusted: it may run anywhere, and may be compromised. So the write is checked like
// that of a client, and needs the right of the named user and of the mirror's own user. Whoever it names, a mirror
// can't do more than its token allows.
//
// A failure is the error of the request `Mirror` itself, so that metrics and the audit log show it. `unauthenticated`
// there always means the mirror's token.

import { GuardedCalls } from '../../../database/access/guarded-service.ts';
import type { Identity } from '../../../database/access/identity.ts';
import { copyBytes } from '../../../base/bytes.ts';
import { invalidRequest, CairnError, errorOrThrow } from '../../../base/errors.ts';
import { principalOf } from '../../../base/principal.ts';
import {
  decodeRequest,
  encodeResponseFrame,
  type Request,
  type ResponseFields,
} from '../../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../encoding/codec/frame.ts';
import { COMMANDS } from '../../../database/commands/command-table.ts';
import type { Command, Done } from '../../../database/commands/command.ts';
import { ofUnknownClient } from '../../../streams/mirror/forwarding.ts';
import type { Service } from '../../../database/service/service.ts';
import type { MemoryShare } from '../../../ports/memory-budget.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import type { AuditedCall } from '../admission.ts';
import type { Body, FieldsOf } from '../binary/requests.ts';
import { UnaryRequests, type AnswerSink, type CallKind } from '../binary/unary-requests.ts';
import { BATCH } from '../operations/batch.ts';
import type { BinaryRequest, Session } from '../operations/binary-request.ts';
import { DELETE } from '../operations/delete.ts';
import { ETCD_WRITE } from '../operations/etcd-write.ts';
import { PATCH } from '../operations/patch.ts';
import { PUT } from '../operations/put.ts';
import { DELETE_UNCHANGED } from '../operations/range-delete.ts';
import { TXN } from '../operations/txn.ts';
import { UPDATE_ONE } from '../operations/update-one.ts';
import { throwIf } from '../problem.ts';

/** The table of operations has `Mirror` itself, so it can't be imported here. */
const WRITES: Readonly<Record<Command['kind'], BinaryRequest<Body>>> = {
  put: PUT.request,
  delete: DELETE.request,
  patch: PATCH.request,
  batch: BATCH.request,
  txn: TXN.request,
  deleteUnchanged: DELETE_UNCHANGED.request,
  updateOne: UPDATE_ONE.request,
  etcd: ETCD_WRITE.request,
};

/** The name of a user and its roles are the key of a cache. */
const MAX_PRINCIPAL_LENGTH = 8192;
const MAX_AUDITED_USER_LENGTH = 256;

/** The audit log, the rate limit and the handler each ask for the write of a request. */
const decoded = new WeakMap<Uint8Array, MirrorWrite | CairnError>();

/** A write that a mirror has sent. It owns its bytes. */
export class MirrorWrite {
  readonly #request: Request;
  readonly #handler: BinaryRequest<Body>;
  readonly #fields: FieldsOf<Body>;

  private constructor(bytes: Uint8Array) {
    const request = decodeRequest(copyBytes(bytes), 0, bytes.length);
    const { body, user, roles } = request;
    if (body === undefined || !Object.hasOwn(COMMANDS, body)) {
      throw new CairnError(
        'not_implemented',
        `the source rejects this request (${body ?? 'an unknown kind'}): a mirror can forward only writes`,
      );
    }
    if (user.length + roles.length > MAX_PRINCIPAL_LENGTH) {
      throw invalidRequest(`the user name and its roles exceed ${MAX_PRINCIPAL_LENGTH} characters`);
    }
    this.#request = request;
    this.#handler = WRITES[body as Command['kind']];
    this.#fields = request[body]!;
  }

  /** Returns an error if the bytes are no write. */
  static of(bytes: Uint8Array): MirrorWrite | CairnError {
    let write = decoded.get(bytes);
    if (write !== undefined) return write;
    try {
      write = new MirrorWrite(bytes);
    } catch (error) {
      write = errorOrThrow(error);
      // The frame around it was right, so the connection goes on.
      if (write.code === 'protocol_error') write = invalidRequest(`write: ${write.message}`);
    }
    decoded.set(bytes, write);
    return write;
  }

  /** The keys that a rate limit charges. */
  get cost(): number {
    return this.#handler.cost(this.#fields);
  }

  get audited(): AuditedCall['names'] {
    const { body, user } = this.#request;
    const client = user === '' ? {} : { onBehalfOf: user.slice(0, MAX_AUDITED_USER_LENGTH) };
    return { call: body!, ...client, ...this.#handler.audited(this.#fields) };
  }

  /** Executes it in the whole cluster, and answers the request `id`. `mirror` is null without users. */
  run(session: Session, id: number, mirror: Identity | null): void {
    const sink = new MirrorSink(session, id, mirror);
    try {
      const client = this.#admitClient(session);
      const ofMirror = mirror === null ? session.service : new MirrorCalls(session.service, mirror);
      const service = client === null ? ofMirror : new GuardedCalls(ofMirror, client);
      sink.requests = new UnaryRequests({ ...session.requests.checks, service, user: client?.user ?? '' });
      if (this.#handler.isForwarded) this.#handler.handle(sink, this.#request, this.#fields);
    } catch (error) {
      sink.answerError(id, errorOrThrow(error));
    }
  }

  /** Returns null while authentication is off. A write without a user is never attributed to the mirror's own user. */
  #admitClient({ identity, host: { admission }, readMs }: Session): Identity | null {
    if (identity === null) return null;
    const { user, roles } = this.#request;
    if (user === '')
      throw new CairnError(
        'unauthenticated',
        "the mirror's source requires authentication; send the request with a token",
      );
    const client = admission.namedUser(principalOf(user, roles));
    throwIf(client.refusal());
    // The connection has charged the mirror's own user.
    const allowance = user === identity.user ? null : admission.allowance(client, '');
    throwIf(allowance?.take(readMs) ?? null);
    allowance?.charge(this.cost);
    return client;
  }
}

/** Checks the rights of the mirror. The command keeps its user, to whom its idempotency key belongs. */
class MirrorCalls extends GuardedCalls<Service> {
  override write(command: Command, done: Done): void {
    const refusal = this.identity.commandRefusal(command);
    if (refusal === null) return this.service.write(command, done);
    const message = `the mirror can't forward this write, because the mirror's own ${refusal.message}`;
    const error =
      refusal.code === 'forbidden' ? new CairnError('forbidden', message, { extra: refusal.extra ?? {} }) : refusal;
    queueMicrotask(() => done(error));
  }
}

/** Wraps the response to a write in a response to the `Mirror` request. */
class MirrorSink implements AnswerSink {
  requests: UnaryRequests;
  readonly #session: Session;
  readonly #id: number;
  readonly #mirror: Identity | null;

  constructor(session: Session, id: number, mirror: Identity | null) {
    this.requests = session.requests;
    this.#session = session;
    this.#id = id;
    this.#mirror = mirror;
  }

  get isOpen(): boolean {
    return this.#session.isOpen;
  }

  get(id: number): void {
    this.answerError(
      id,
      new CairnError('not_implemented', 'the source rejects this read: a mirror can forward only writes'),
    );
  }

  began(kind: CallKind, partition: number): void {
    this.#session.began(kind, partition);
  }

  ended(kind: CallKind): void {
    this.#session.ended(kind);
  }

  answer(response: ResponseFields): void {
    this.#session.answer(this.#wrap(response));
  }

  newShare(): MemoryShare {
    return this.#session.newShare();
  }

  answerWithin(response: ResponseFields, share: MemoryShare): void {
    this.#session.answerWithin(this.#wrap(response), share);
  }

  #wrap(response: ResponseFields): ResponseFields {
    return { id: this.#id, mirror: { written: encodeResponseFrame(response).subarray(FRAME_HEADER_BYTES) } };
  }

  answerPut(id: number, revision: number): void {
    this.answer({ id, put: { revision } });
  }

  answerError(_: number, error: CairnError): void {
    const isOfClient = error.code === 'unauthenticated' && (this.#mirror?.refusal() ?? null) === null;
    this.#session.answerError(this.#id, isOfClient ? ofUnknownClient(error) : error);
  }

  reportParts(_: number, outcomes: readonly unknown[]): void {
    this.#session.reportParts?.(this.#id, outcomes);
  }

  detailsOf(): RequestDetails | undefined {
    return this.#session.detailsOf(this.#id);
  }

  unexpected(error: unknown): CairnError {
    return this.#session.unexpected(error, this.#id);
  }
}
