// `cairn log` shows the revision of each change, and the audit log must lead from there to the user. So the line of a
// write lists the revisions that the request has written, and its first keys. A write with an unknown outcome has no
// revision, so the line lists all its keys.

import { CairnError, type ErrorCode } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Answer, Command, Done, Outcome, TxnOperation } from '../../database/commands/command.ts';
import { deletedBy } from '../../database/commands/delete-unchanged.ts';
import { hasEtcdChanges } from '../../database/commands/etcd/response-changes.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';

const MAX_LISTED_KEYS = 100;
/** A write with one of these errors may have been executed. */
const UNCERTAIN: ReadonlySet<ErrorCode> = new Set(['deadline_exceeded', 'disk_error', 'internal']);

/** The key that each operation writes. A get has null. */
type WrittenKeys = readonly (string | null)[];

export interface WriteFields {
  /** Null if the node does not know. */
  readonly changed: boolean | null;
  readonly revisions?: readonly Revision[];
  readonly keys?: readonly string[];
}

/** Collects what the writes of one request have changed. */
export class AuditedWrites {
  /** True once the request has begun a write. */
  isUsed = false;
  readonly #revisions: Revision[] = [];
  readonly #changedKeys: string[] = [];
  /** The writes that are running, or whose outcome is unknown. */
  #unknown: Set<WrittenKeys> | null = null;

  /** `namedKey` is the key that the line has anyway. */
  fields(namedKey: string | undefined): WriteFields {
    const unknown = [...(this.#unknown ?? [])];
    const keys = [...new Set([...this.#changedKeys, ...unknown.flat()])].filter((key) => key !== null);
    const revisions = [...new Set(this.#revisions)];
    return {
      changed: revisions.length > 0 || (unknown.length > 0 ? null : false),
      ...(revisions.length > 0 && { revisions }),
      ...(keys.some((key) => key !== namedKey) && { keys }),
    };
  }

  /** Returns the callback to use instead of `done`. */
  observe(command: Command, done: Done): Done {
    const { kind } = command;
    const [keys, failureKeys] = writtenKeysOf(command);
    const end = this.begin([...keys, ...failureKeys]);
    return (outcome) => {
      end(outcome instanceof CairnError ? outcome : null);
      if (!(outcome instanceof CairnError))
        this.#answered(kind, outcome.succeeded === false ? failureKeys : keys, outcome);
      done(outcome);
    };
  }

  /** The outcome of the write is unknown until the returned function gets its error, or null for a success. */
  begin(keys: WrittenKeys): (error: CairnError | null) => void {
    const unknown = (this.#unknown ??= new Set());
    this.isUsed = true;
    unknown.add(keys);
    return (error) => {
      if (error === null || !mayHaveWritten(error)) unknown.delete(keys);
    };
  }

  changed(revision: Revision, key?: string): void {
    this.#revisions.push(revision);
    if (key !== undefined && this.#changedKeys.length < MAX_LISTED_KEYS) this.#changedKeys.push(key);
  }

  #answered(kind: Command['kind'], keys: WrittenKeys, answer: Answer): void {
    if (kind === 'etcd') {
      if (answer.txn ? hasEtcdChanges(answer.txn) : answer.isSame !== true) this.changed(answer.revision);
    } else if (kind === 'updateOne') {
      if (answer.succeeded === true) this.changed(answer.revision, clippedKey(answer.key));
    } else if (kind === 'deleteUnchanged') {
      for (const part of answer.results ?? [answer]) if (deletedBy(part) > 0) this.changed((part as Answer).revision);
    } else {
      for (const [i, key] of keys.entries()) {
        const result: Outcome = answer.results?.[i] ?? answer;
        if (result instanceof CairnError) this.begin([key])(result);
        else if (key !== null && result.deleted !== false)
          this.changed((kind === 'txn' ? answer : result).revision, key);
      }
    }
  }
}

function mayHaveWritten(error: CairnError): boolean {
  return UNCERTAIN.has(error.code) || error.extra?.['outcome'] === 'unknown' || deletedBy(error) > 0;
}

/** The second list is for the `failure` branch of a transaction. The names of the request describe an etcd write and an `updateOne`. */
function writtenKeysOf(command: Command): [WrittenKeys, WrittenKeys] {
  const ofOperation = (operation: TxnOperation | Extract<Command, { key: unknown }>): string | null =>
    operation.kind === 'get' ? null : clippedKey((operation.kind === 'append' ? operation.put : operation).key.bytes);
  switch (command.kind) {
    case 'txn':
      return [command.success.map(ofOperation), command.failure.map(ofOperation)];
    case 'batch':
      return [command.operations.map(ofOperation), []];
    case 'deleteUnchanged':
      return [command.keys.map(({ bytes }) => clippedKey(bytes)), []];
    case 'etcd':
    case 'updateOne':
      return [[], []];
    case 'put':
    case 'patch':
    case 'delete':
      return [[ofOperation(command)], []];
  }
}

/** Cuts what is too long for a key: such a request is rejected, and its line must not fill the audit log. */
export function clippedKey(key: Uint8Array | null | undefined): string {
  if (!key) return '';
  return Buffer.from(key.buffer, key.byteOffset, Math.min(key.length, MAX_USER_KEY_BYTES)).toString('utf8');
}
