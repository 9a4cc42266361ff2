import type { KeyCalls } from '../../access/guarded-service.js';
import { copyBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import type { HotRequestReader } from '../../codec/client-hot-codec.js';
import type { Request, ResponseFields } from '../../codec/client-protocol.js';
import type { Command, Done } from '../../commands/command.js';
import { primaryPartitionOf } from '../../commands/command-table.js';
import { isGet } from '../../commands/txn.js';
import { plainPut } from '../../commands/put.js';
import type { CommandFields } from '../../commands/command-codec.js';
import { hashKey } from '../../commands/key.js';
import type { StoredVersion } from '../../codec/versions.js';
import type { Caller, MultiGetResult, ReadOptions } from '../../reads/scan.js';
import type { TcpLimits } from './limits.js';
import {
  type CheckedCommand,
  type CommandChecks,
  type JsonCheck,
  checkedAnswer,
  clientName,
  commandOf,
  keyProblem,
  readOptionsOf,
  slotProblem,
  tooManyKeys,
  valueProblem,
  versionFields,
} from './requests.js';

/** Gets the answers: a client's connection, or the envelope of forwarded requests. */
export interface AnswerSink extends Caller {
  /** Called before the service gets a request. `partition` is -1 without a key and with several. */
  began(kind: CallKind, partition: number): void;
  ended(kind: CallKind): void;
  answer(response: ResponseFields): void;
  answerPut(id: number, revision: number): void;
  answerError(id: number, error: CairnError): void;
  /** Logs an unexpected error and returns the one to answer with. */
  unexpected(error: unknown, id: number): CairnError;
}

/** Reads have a limit of their own, because each may hold a whole value. */
export type CallKind = 'write' | 'read';

export interface UnaryRequestsOptions {
  readonly service: KeyCalls;
  /** Who sends them; '' without authentication. Idempotency keys belong to their user. */
  readonly user?: string;
  readonly limits: Pick<TcpLimits, 'maxValueBytes' | 'maxBatchKeys' | 'maxFrameBytes'>;
  readonly checkJson: JsonCheck;
}

/** A multi-get reads this many keys at a time, so that a too large answer is found early. */
const MULTI_GET_PART_KEYS = 64;

/** Executes requests that have one answer: checks them, calls the service and answers. */
export class UnaryRequests {
  readonly #service: KeyCalls;
  readonly #limits: UnaryRequestsOptions['limits'];
  readonly #checks: CommandChecks;
  readonly #idlePuts: PutCall[] = [];

  constructor({ service, user = '', limits, checkJson }: UnaryRequestsOptions) {
    this.#service = service;
    this.#limits = limits;
    this.#checks = { partitionCount: service.partitionCount, limits, checkJson, user };
  }

  /** Executes the put that the reader has just found in `bytes`. */
  plainPut(sink: AnswerSink, bytes: Uint8Array, reader: HotRequestReader): void {
    const { id, keyStart, keyLength, valueStart, valueLength } = reader;
    const problem =
      keyProblem(keyLength) ??
      valueProblem(valueLength, this.#limits.maxValueBytes) ??
      this.#checks.checkJson(bytes, valueStart, valueLength) ??
      (reader.clientStart < 0 ? null : slotProblem(reader.slot));
    if (problem !== null) {
      sink.answerError(id, problem);
      return;
    }
    const { clientStart, slot, sequence, repeated } = reader;
    const client = clientStart < 0 ? '' : clientName(bytes, clientStart);
    const retry = clientStart < 0 ? null : ({ by: 'session', client, slot, sequence, isRepeated: repeated } as const);
    const value = bytes.subarray(valueStart, valueStart + valueLength);
    const key = hashKey(bytes.subarray(keyStart, keyStart + keyLength), this.#checks.partitionCount);
    this.#service.write(plainPut(key, value, retry), this.#putCall(sink, id, key.partition).done);
  }

  write(sink: AnswerSink, id: number, fields: CommandFields): void {
    let checked: CheckedCommand;
    try {
      checked = commandOf(fields, this.#checks);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      sink.answerError(id, error);
      return;
    }
    // The callback uses only these two, so it does not keep the bytes of the command.
    const { refused } = checked;
    const { kind } = checked.command;
    const call = findsValues(checked.command) ? 'read' : 'write';
    sink.began(call, checked.command.kind === 'batch' ? -1 : primaryPartitionOf(checked.command));
    this.#service.write(checked.command, (outcome) => {
      sink.ended(call);
      if (outcome instanceof CairnError) sink.answerError(id, outcome);
      else sink.answer(checkedAnswer(id, kind, refused, outcome));
    });
  }

  #putCall(sink: AnswerSink, id: number, partition: number): PutCall {
    const call = this.#idlePuts.pop() ?? new PutCall(this.#idlePuts);
    call.sink = sink;
    call.id = id;
    sink.began('write', partition);
    return call;
  }

  /** Executes a get that may wait. Copies the key. */
  get(sink: AnswerSink, id: number, bytes: Uint8Array, options: ReadOptions): void {
    const problem = keyProblem(bytes.length);
    if (problem !== null) {
      sink.answerError(id, problem);
      return;
    }
    const key = hashKey(copyBytes(bytes), this.#checks.partitionCount);
    if (options.consistency === 'stale') {
      let stalenessMs = 0;
      const onStaleness = (ms: number): void => void (stalenessMs = ms);
      this.#waitFor(
        sink,
        id,
        key.partition,
        this.#service.get(key, { caller: sink, onStaleness, ...options }),
        (version) => sink.answer({ id, get: { stalenessMs, ...versionFields(version) } }),
      );
      return;
    }
    this.#waitFor(sink, id, key.partition, this.#service.get(key, { caller: sink, ...options }), (version) =>
      sink.answer({ id, get: versionFields(version) }),
    );
  }

  versions(sink: AnswerSink, id: number, { key: given, before, limit }: NonNullable<Request['versions']>): void {
    const problem = keyProblem(given?.length ?? 0);
    if (problem !== null) {
      sink.answerError(id, problem);
      return;
    }
    const key = hashKey(copyBytes(given!), this.#checks.partitionCount);
    const options = { before: before ?? 0, limit: limit ?? 0, caller: sink };
    this.#waitFor(sink, id, key.partition, this.#service.versions(key, options), ({ versions, ...page }) =>
      sink.answer({ id, versions: { versions: [...versions], ...page } }),
    );
  }

  multiGet(sink: AnswerSink, id: number, fields: NonNullable<Request['multiGet']>): void {
    const keys = fields.keys ?? [];
    const bad = keys.find((key) => keyProblem(key.length) !== null);
    const { maxBatchKeys } = this.#limits;
    const options = readOptionsOf(fields);
    if (options instanceof CairnError || keys.length > maxBatchKeys || bad !== undefined) {
      const badKey = bad === undefined ? null : keyProblem(bad.length);
      sink.answerError(
        id,
        options instanceof CairnError ? options : (badKey ?? tooManyKeys(keys.length, maxBatchKeys)),
      );
      return;
    }
    this.#waitFor(sink, id, -1, this.#readMany(keys, options), ({ revision, versions, stalenessMs }) =>
      sink.answer({
        id,
        multiGet: { revision, versions: versions.map(versionFields), stalenessMs: stalenessMs ?? 0 },
      }),
    );
  }

  async #readMany(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    const { maxFrameBytes } = this.#limits;
    let revision = options.at;
    let stalenessMs = 0;
    let valueBytes = 0;
    const versions: (StoredVersion | null)[] = [];
    do {
      const part = keys.slice(versions.length, versions.length + MULTI_GET_PART_KEYS);
      // The first part chooses the instant, also for the partitions of the others.
      const everywhere = options.everywhere === true || part.length < keys.length;
      const result = await this.#service.multiGet(part, { ...options, at: revision, everywhere });
      // The first part fixes the instant, so only its staleness counts.
      if (versions.length === 0) stalenessMs = result.stalenessMs ?? 0;
      revision = result.revision;
      for (const version of result.versions) valueBytes += version?.value.length ?? 0;
      if (valueBytes > maxFrameBytes) throw answerTooLarge(maxFrameBytes);
      versions.push(...result.versions);
    } while (versions.length < keys.length);
    return { revision, versions, stalenessMs };
  }

  /** Answers when the read settles. */
  #waitFor<T>(sink: AnswerSink, id: number, partition: number, read: Promise<T>, answer: (result: T) => void): void {
    sink.began('read', partition);
    void read.then(
      (result) => {
        sink.ended('read');
        answer(result);
      },
      (error: unknown) => {
        sink.ended('read');
        sink.answerError(id, error instanceof CairnError ? error : sink.unexpected(error, id));
      },
    );
  }
}

function findsValues(command: Command): boolean {
  return command.kind === 'txn' && (command.success.some(isGet) || command.failure.some(isGet));
}

/** One put under way. Instances are reused, so that a put makes no closure. */
class PutCall {
  id = 0;
  sink: AnswerSink | null = null;
  readonly done: Done;

  constructor(idle: PutCall[]) {
    this.done = (outcome) => {
      const { id } = this;
      const sink = this.sink!;
      this.sink = null;
      idle.push(this);
      sink.ended('write');
      if (outcome instanceof CairnError) sink.answerError(id, outcome);
      else sink.answerPut(id, outcome.revision);
    };
  }
}

export function answerTooLarge(maxFrameBytes: number): CairnError {
  const problem = `expected an answer of at most ${maxFrameBytes} bytes, found a larger one: ask for fewer keys at a time`;
  return new CairnError('too_large', problem, { extra: { maxFrameBytes } });
}
