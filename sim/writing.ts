import { CairnError } from '../src/base/errors.ts';
import type { WriteName } from '../src/encoding/codec/client-hot-codec.ts';
import type { Service } from '../src/database/service/service.ts';
import type { PlainWrite, Command, Outcome, Put, Retry, TxnOperation } from '../src/database/commands/command.ts';
import type { Condition } from '../src/database/commands/condition.ts';
import { plainPut } from '../src/database/commands/put.ts';
import { rangeCompareOf } from '../src/database/commands/range-compare.ts';
import { hashKey, type Key } from '../src/database/commands/key.ts';
import { withRetry } from '../src/database/writes/idempotency/idempotency-keys.ts';

/** What tests write to. */
export type WriteTarget = Pick<Service, 'partitionCount' | 'write'>;

export interface Written {
  /** 'ok', or the code of the error. */
  readonly code: string;
  /** 0 after an error. */
  readonly revision: number;
  readonly deleted: boolean;
  readonly error: CairnError | null;
}

export interface PutOptions {
  readonly ttlSeconds?: number;
  readonly expiresAtMs?: number;
  readonly contentType?: string;
  readonly condition?: Condition | null;
}

type Bytes = string | Uint8Array;

const POISON = 0x21;

export function putOf(partitionCount: number, key: Bytes, value: Bytes, options: PutOptions = {}): Put {
  const { ttlSeconds = 0, expiresAtMs = 0, contentType = '', condition = null } = options;
  const expiry = { ttlSeconds, expiresAtMs };
  return {
    kind: 'put',
    key: hashKey(bytesOf(key), partitionCount),
    value: bytesOf(value),
    contentType,
    expiry,
    condition,
  };
}

export function putOperation(partitionCount: number, key: Bytes, value: Bytes): PlainWrite {
  return plainPut(hashKey(bytesOf(key), partitionCount), bytesOf(value));
}

export function deletionOf(partitionCount: number, key: Bytes): PlainWrite {
  return { kind: 'delete', key: hashKey(bytesOf(key), partitionCount), condition: null };
}

/** The same command for a node with another number of partitions. */
export function placed(command: Command, partitionCount: number): Command {
  const place = ({ bytes }: Key): Key => hashKey(bytes, partitionCount);
  const withKey = <T extends { readonly key: Key }>(item: T): T => ({ ...item, key: place(item.key) });
  const withKeys = (operation: TxnOperation): TxnOperation =>
    withKey(operation.kind === 'append' ? { ...operation, put: withKey(operation.put) } : operation);
  switch (command.kind) {
    case 'batch':
      return { ...command, operations: command.operations.map(withKey) };
    case 'txn': {
      const { compares, success, failure } = command;
      return {
        ...command,
        compares: compares.map((each) =>
          each.target === 'range' ? rangeCompareOf(each, each.since, partitionCount) : withKey(each),
        ),
        success: success.map(withKeys),
        failure: failure.map(withKeys),
      };
    }
    case 'deleteUnchanged':
      return { ...command, keys: command.keys.map(place) };
    case 'updateOne':
      return { ...command, home: place(command.home) };
    case 'etcd':
      throw new Error('the etcd keyspace places its own commands');
    default:
      return withKey(command);
  }
}

export function write(target: WriteTarget, command: Command): Promise<Outcome> {
  return new Promise((resolve) => target.write(command, resolve));
}

/** Overwrites the command's bytes as soon as the target may no longer read them, as a port reuses its buffers. */
export function writePoisoned(target: WriteTarget, command: Command): Promise<Outcome> {
  const writing = write(target, command);
  if (command.kind === 'etcd' || (command.kind === 'batch' && command.mayShare === true)) return writing;
  poison(command);
  return writing;
}

function poison(part: object): void {
  for (const member of Object.values(part) as unknown[]) {
    if (member instanceof Uint8Array) member.fill(POISON);
    else if (typeof member === 'object' && member !== null) poison(member);
  }
}

/** Gives everything that is written to the target this name, as the client does (client/session-slots.ts). */
export function named(target: WriteTarget, { client, slot, sequence, repeated }: WriteName): WriteTarget {
  const retry: Retry = {
    by: 'session',
    client: Buffer.from(client).toString('latin1'),
    slot,
    sequence,
    isRepeated: repeated,
  };
  return {
    partitionCount: target.partitionCount,
    write: (command, done) => target.write({ ...command, retry }, done),
  };
}

/** Gives what is written to the target this Idempotency-Key. */
export function keyed(target: WriteTarget, key: string): WriteTarget {
  return {
    partitionCount: target.partitionCount,
    write: (command, done) => target.write(withRetry(command, key), done),
  };
}

export function put(target: WriteTarget, key: Bytes, value: Bytes, options: PutOptions = {}): Promise<Written> {
  return write(target, putOf(target.partitionCount, key, value, options)).then(written);
}

/** Does the same as `put` of JSON with a merge patch that is not an object. */
export function mergeWhole(target: WriteTarget, key: Bytes, value: Bytes, options: PutOptions = {}): Promise<Written> {
  const { value: patch, key: placed, expiry, condition } = putOf(target.partitionCount, key, value, options);
  return write(target, { kind: 'patch', format: 'merge', key: placed, patch, expiry, condition }).then(written);
}

export function remove(target: WriteTarget, name: Bytes, condition: Condition | null = null): Promise<Written> {
  const key = hashKey(bytesOf(name), target.partitionCount);
  return write(target, { kind: 'delete', key, condition }).then(written);
}

export async function batch(
  target: WriteTarget,
  operations: readonly PlainWrite[],
  mayShare = false,
): Promise<readonly Written[]> {
  const outcome = await write(target, { kind: 'batch', operations, ...(mayShare && { mayShare }) });
  if (outcome instanceof CairnError) throw outcome;
  return outcome.results!.map(written);
}

export function written(outcome: Outcome): Written {
  if (outcome instanceof CairnError) return { code: outcome.code, revision: 0, deleted: false, error: outcome };
  return { code: 'ok', revision: outcome.revision, deleted: outcome.deleted ?? false, error: null };
}

function bytesOf(bytes: Bytes): Uint8Array {
  return typeof bytes === 'string' ? Buffer.from(bytes) : bytes;
}
