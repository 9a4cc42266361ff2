import type { KeyCalls } from '../../../database/access/guarded-service.ts';
import { copyBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import type { HotRequestReader } from '../../../encoding/codec/client-hot-codec.ts';
import type { Request, ResponseFields } from '../../../encoding/codec/client-protocol.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import type { Projection } from '../../../encoding/json/query/projection.ts';
import { answerFields } from '../../../database/commands/command-codec.ts';
import { primaryPartitionOf } from '../../../database/commands/command-table.ts';
import type { Answer, Command, Done, Outcome, Txn } from '../../../database/commands/command.ts';
import { copyKey, hashKey, type Key } from '../../../database/commands/key.ts';
import { plainPut } from '../../../database/commands/put.ts';
import { isReadOnly } from '../../../database/commands/txn.ts';
import { keyLengthProblem, valueProblem } from '../../../database/commands/write-limits.ts';
import type { Caller, ReadOptions } from '../../../database/reads/scan.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import type { MemoryShare } from '../../../ports/memory-budget.ts';
import type { Recipient } from '../../../ports/response-memory.ts';
import { isLarge, sendLargeVersion, sendReadOnlyTxn } from '../budgeted-reads.ts';
import { projectedGet } from '../projected-reads.ts';
import { writtenVersion } from '../written-version.ts';
import {
  clientName,
  idempotent,
  slotProblem,
  stalenessField,
  ttlProblem,
  versionFields,
  type CheckedCommand,
  type CommandChecks,
} from './requests.ts';

/** Gets the answers: a client's connection, or the envelope of forwarded requests. */
export interface AnswerSink extends Caller, Recipient {
  readonly requests: UnaryRequests;
  /** Reads one key. A connection answers from memory if it can. */
  get(id: number, key: Uint8Array, options: ReadOptions): void;
  /** Called before the service gets a request. `partition` is -1 without a key and with several. */
  began(kind: CallKind, partition: number): void;
  ended(kind: CallKind): void;
  answer(response: ResponseFields): void;
  /** Sends a response whose memory is reserved, and takes over the share. */
  answerWithin(response: ResponseFields, share: MemoryShare): void;
  answerPut(id: number, revision: number): void;
  answerError(id: number, error: CairnError): void;
  /** Counts a server error among the parts of the coming response. Absent if another node counts the request. */
  reportParts?(id: number, outcomes: readonly unknown[]): void;
  /** Returns undefined if the request has been counted already. Absent if another node counts the request. */
  detailsOf?(id: number): RequestDetails | undefined;
  /** Tells whether the client still waits for this write. Absent if another node knows the client. */
  writerOf?(id: number): Caller;
  /** Logs an unexpected error and returns the one to answer with. */
  unexpected(error: unknown, id: number): CairnError;
}

/** Reads have a limit of their own, because each may hold a whole value. */
export type CallKind = 'write' | 'read';

export interface UnaryRequestsOptions extends Omit<CommandChecks, 'partitionCount'> {
  readonly service: KeyCalls;
  /**
   * The user who sends the requests; '' without authentication. Idempotency keys belong to their
   * user.
   */
  readonly user?: string;
}

/** Executes requests that have one answer: checks them, calls the service and answers. */
export class UnaryRequests {
  readonly service: KeyCalls;
  readonly checks: CommandChecks;
  readonly #user: string;

  constructor({ service, user = '', limits, checkJson }: UnaryRequestsOptions) {
    this.service = service;
    this.#user = user;
    this.checks = { partitionCount: service.partitionCount, limits, checkJson };
  }

  /** Executes the put that the reader has just found in `bytes`. */
  plainPut(sink: AnswerSink, bytes: Uint8Array, reader: HotRequestReader): void {
    const { id, keyStart, keyLength, valueStart, valueLength, ttlSeconds } = reader;
    const problem =
      keyLengthProblem(keyLength) ??
      ttlProblem(ttlSeconds, 'fractional_ttl_seconds') ??
      valueProblem(valueLength, this.checks.limits.maxValueBytes) ??
      this.checks.checkJson(bytes, valueStart, valueLength) ??
      (reader.clientStart < 0 ? null : slotProblem(reader.slot));
    if (problem !== null) {
      sink.answerError(id, problem);
      return;
    }
    const { clientStart, slot, sequence, repeated } = reader;
    const client = clientStart < 0 ? '' : clientName(bytes, clientStart);
    const retry = clientStart < 0 ? null : ({ by: 'session', client, slot, sequence, isRepeated: repeated } as const);
    const value = bytes.subarray(valueStart, valueStart + valueLength);
    const key = hashKey(bytes.subarray(keyStart, keyStart + keyLength), this.checks.partitionCount);
    sink.began('write', key.partition);
    this.#execute(sink, id, plainPut(key, value, retry, ttlSeconds), (outcome) => {
      sink.ended('write');
      if (outcome instanceof CairnError) sink.answerError(id, outcome);
      else sink.answerPut(id, outcome.revision);
    });
  }

  write(sink: AnswerSink, request: Request, { command: plain, refused, returnsValues }: CheckedCommand): void {
    const command = idempotent(plain, request, this.#user);
    // The callback keeps neither the request nor the command, so their bytes can be freed.
    const { id } = request;
    if (command.kind === 'txn' && isReadOnly(command)) return this.#readTxn(sink, id, command);
    const { kind } = command;
    const returnedKey = command.kind === 'patch' && returnsValues === true ? copyKey(command.key) : null;
    const call = returnsValues === true ? 'read' : 'write';
    sink.began(call, kind === 'batch' ? -1 : primaryPartitionOf(command));
    this.#execute(sink, id, command, (outcome) => {
      sink.ended(call);
      if (outcome instanceof CairnError) sink.answerError(id, outcome);
      else if (returnedKey !== null)
        trackRead(sink, id, returnedKey.partition, this.#answerWithValue(sink, id, returnedKey, outcome));
      else if (kind === 'put' || kind === 'patch') sink.answerPut(id, outcome.revision);
      else {
        if (kind === 'batch') sink.reportParts?.(id, outcome.results!);
        sink.answer(answerFields(kind, withRefused(outcome, refused), id));
      }
    });
  }

  /** The write has succeeded, so the response is never an error. The client reads a value that the response lacks. */
  async #answerWithValue(sink: AnswerSink, id: number, key: Key, { revision }: Answer): Promise<void> {
    const version = await writtenVersion(this.service, key, revision, sink).catch(() => null);
    if (version === null || isLarge(version)) sink.answerPut(id, revision);
    else sink.answer({ id, put: { revision, stored: versionFields(version) } });
  }

  #execute(sink: AnswerSink, id: number, command: Command, done: Done): void {
    command.caller = sink.writerOf?.(id);
    this.service.write(command, sink.detailsOf?.(id)?.observe(command, done) ?? done);
  }

  #readTxn(sink: AnswerSink, id: number, txn: Txn): void {
    const answered = sendReadOnlyTxn(
      sink,
      txn,
      (own, done) => this.#execute(sink, id, own, done),
      (answer, share) => sink.answerWithin(answerFields('txn', answer, id), share),
    );
    trackRead(sink, id, primaryPartitionOf(txn), answered);
  }

  /** Executes a get that may wait. Copies the key. */
  get(
    sink: AnswerSink,
    id: number,
    bytes: Uint8Array,
    options: ReadOptions,
    projection: Projection | null = null,
  ): void {
    const problem = keyLengthProblem(bytes.length);
    if (problem !== null) {
      sink.answerError(id, problem);
      return;
    }
    const key = hashKey(copyBytes(bytes), this.checks.partitionCount);
    const details = sink.detailsOf?.(id);
    if (details !== undefined) details.key = key.bytes;
    const isStale = options.consistency === 'stale';
    let stalenessMs = 0;
    const read: ReadOptions = isStale
      ? { caller: sink, onStaleness: (ms) => (stalenessMs = stalenessField(ms)), ...options }
      : { caller: sink, ...options };
    const responseOf = (version: StoredVersion | null): ResponseFields => ({
      id,
      get: isStale ? { stalenessMs, ...versionFields(version) } : versionFields(version),
    });
    const answer = (found: StoredVersion | null): void => {
      sink.ended('read');
      if (!isLarge(found)) return sink.answer(responseOf(found));
      const answered = sendLargeVersion(
        sink,
        found,
        () => projectedGet(this.service.get(key, read), projection),
        (version, share) => sink.answerWithin(responseOf(version), share),
      );
      trackRead(sink, id, key.partition, answered);
    };
    const reading = projectedGet(this.service.get(key, read), projection);
    sink.began('read', key.partition);
    void reading.then(answer, (error: unknown) => failRead(sink, id, error));
  }
}

/** Counts a read that sends its own response, and sends its error. `partition` is -1 if the read has several keys. */
export function trackRead(sink: AnswerSink, id: number, partition: number, answered: Promise<void>): void {
  sink.began('read', partition);
  void answered.then(
    () => sink.ended('read'),
    (error: unknown) => failRead(sink, id, error),
  );
}

function failRead(sink: AnswerSink, id: number, error: unknown): void {
  sink.ended('read');
  sink.answerError(id, error instanceof CairnError ? error : sink.unexpected(error, id));
}

function withRefused(answer: Answer, refused: CheckedCommand['refused']): Answer {
  if (refused === undefined || refused.size === 0) return answer;
  const results: Outcome[] = [...answer.results!];
  for (const [position, error] of refused) results.splice(position, 0, error);
  return { ...answer, results };
}

export function answerTooLarge(maxFrameBytes: number): CairnError {
  const problem = `the response exceeds ${maxFrameBytes} bytes: ask for fewer keys at a time`;
  return new CairnError('too_large', problem, { extra: { maxFrameBytes } });
}
