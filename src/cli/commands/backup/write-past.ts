import { PAGE_ITEMS, type PastItem } from '../../../streams/backup/format/file-reader.ts';
import { differences, type Difference } from '../../../streams/backup/restore/differences.ts';
import type { PastState } from '../../../streams/backup/restore/past-state.ts';
import { putSpans, tryBatch } from '../../../client/bulk.ts';
import type { ClientError } from '../../../client/errors.ts';
import type { PutOrDelete, BatchResult, CairnClient } from '../../../client/index.ts';
import { NotServingError } from '../../exit-code.ts';
import type { KeyspaceRestore } from '../etcd/keyspace-restore.ts';
import { keyBytesOf, OperationSender, type BatchWriter, type Line } from '../transfer/operation-sender.ts';
import { spansOfOperation } from '../transfer/plain-line.ts';
import { keyCell, printable } from '../../terminal/output.ts';
import type { Progress } from '../../terminal/progress.ts';
import { ConditionalWrites, isEtcdPut, type Put } from './conditional-writes.ts';
import { LockFilter } from './lock-filter.ts';
import { presentKeys } from './present-keys.ts';
import type { SchemaGate } from './schema-gate.ts';
import type { WriteProbe } from './write-probe.ts';

const LIMITS = { batchSize: 500, parallel: 8, hasEachKeyOnce: true };
/** About this much memory is needed for each key of a request, beside its bytes. */
const KEY_BYTES = 100;

export interface WriteOptions {
  /**
   * The revision at which the restore began. A key with a higher revision was written by another client. Null for a new
   * cluster: it has no keys and no other clients, so no write needs a condition.
   */
  readonly beganAt: number | null;
  /** The revisions of the backup are those of this cluster. */
  readonly isSameCluster: boolean;
  readonly isDry: boolean;
  /** The gate is absent if the cluster has no schemas. */
  readonly gate?: Pick<SchemaGate, 'wrap' | 'predictError'>;
  /** Asks the nodes in a dry run. */
  readonly probe?: WriteProbe | undefined;
  /** Absent for a restore from the history, which has no fields of etcd. */
  readonly keyspace?: KeyspaceRestore;
  readonly progress: Progress;
  readonly say: (text: string) => void;
}

export interface Past extends Pick<PastState, 'changed' | 'span' | 'unchanged' | 'lastChanges'> {
  readonly rest: () => Promise<Past | null>;
}

export type Written = Pick<ConditionalWrites, 'written' | 'deleted' | 'same' | 'changed'> & {
  readonly failed: number;
  readonly locks?: Pick<LockFilter, 'skipped' | 'pastLeases'>;
};

/** Writes a past state into a cluster. Rejects with a NotServingError when the cluster is unavailable. */
export async function writePast(client: CairnClient, first: Past, options: WriteOptions): Promise<Written> {
  const locks = new LockFilter(client);
  const result = await writeDifferences(client, allDifferences(client, first, options.beganAt, locks), options);
  return { ...result, locks };
}

/** Writes keys that are compared already. Each key must come only once. */
export async function writeDifferences(
  client: CairnClient,
  found: AsyncIterable<readonly Difference[]>,
  options: WriteOptions,
): Promise<Written> {
  const { beganAt, isSameCluster, isDry, gate, keyspace, progress } = options;
  const predictError = (operation: PutOrDelete): Promise<ClientError | null> => refusalOf(operation, options);
  const writes = new ConditionalWrites(client, { beganAt: beganAt ?? Infinity, isDry, predictError, keyspace });
  const isPlain = beganAt === null && !isDry;

  const writer = isPlain ? plainWriter(client, writes) : writes;
  const sender = new OperationSender(
    gate === undefined || isDry ? writer : gate.wrap(writer),
    { ...LIMITS, name: inWords, mayRegroup: isPlain },
    options.say,
  );
  let number = 0;
  for await (const page of found) {
    // A queued view keeps its whole file in memory. So the keys are copied unless most of a page is written.
    const mustCopy = !isPlain || page.length < PAGE_ITEMS / 2;
    for (const difference of (await keyspace?.admit(page)) ?? page) {
      number++;
      if (isSameCluster && difference.past.revision === difference.nowRevision) {
        writes.same.add(difference.past.key);
        continue;
      }
      const operation = operationOf(mustCopy ? copyOf(difference.past) : difference.past);
      if (!isPlain) writes.expect(operation, difference.nowRevision);
      const room = sender.add({ number, operation, bytes: differenceBytes(difference) });
      if (room !== null) await room;
      if (sender.isStopped) break;
    }
    progress.update(number);
    if (sender.isStopped) break;
  }
  await sender.finish();
  if (sender.isStopped) throw new NotServingError('the restore has stopped');
  if (isPlain) writes.written.count = sender.written;
  const { written, deleted, same, changed } = writes;
  return { written, deleted, same, changed, failed: sender.failed };
}

/** Writes without conditions. Puts of JSON skip the client's checks of options and of duplicate keys. */
function plainWriter(client: CairnClient, etcdWrites: ConditionalWrites): BatchWriter {
  const write = (operations: readonly PutOrDelete[]): Promise<BatchResult[]> => {
    const puts = operations.map(spansOfOperation);
    return puts.every((put) => put !== null) ? putSpans(client, puts) : tryBatch(client, operations);
  };
  return {
    async batch(operations) {
      if (!operations.some(isEtcdPut)) return write(operations);
      const others = operations.filter((operation) => !isEtcdPut(operation));
      const otherResults = others.length === 0 ? [] : await write(others);
      const etcdResults = await etcdWrites.batch(operations.filter(isEtcdPut));
      return operations.map((operation) => (isEtcdPut(operation) ? etcdResults : otherResults).shift()!);
    },
  };
}

/** The error that an operation would end with. A delete needs the same rights as an empty put. */
async function refusalOf(operation: PutOrDelete, { probe, gate }: WriteOptions): Promise<ClientError | null> {
  if ('delete' in operation) return probe?.refusal({ put: operation.delete, bytes: new Uint8Array(0) }) ?? null;
  // The nodes have checked the size of an etcd key already, by the limits of the keyspace.
  if (isEtcdPut(operation)) return gate?.predictError(operation) ?? null;
  return (await probe?.refusal(operation as Put)) ?? gate?.predictError(operation as Put) ?? null;
}

/** The first key that `writePast` would write or delete, or null. It changes nothing. */
export async function firstToWrite(
  client: CairnClient,
  first: Past,
  { beganAt, isSameCluster }: Pick<WriteOptions, 'beganAt' | 'isSameCluster'>,
): Promise<Buffer | null> {
  const writes = new ConditionalWrites(client, { beganAt: beganAt ?? Infinity, isDry: true });
  for await (const page of allDifferences(client, first, beganAt, new LockFilter(client))) {
    for (const difference of page) {
      if (isSameCluster && difference.past.revision === difference.nowRevision) continue;
      const operation = operationOf(difference.past);
      writes.expect(operation, difference.nowRevision);
      const [result] = await writes.batch([operation]);
      if (result?.error !== undefined) throw result.error;
      const key = writes.written.first[0] ?? writes.deleted.first[0];
      if (key !== undefined) return key;
    }
  }
  return null;
}

async function* allDifferences(
  client: CairnClient,
  first: Past,
  beganAt: number | null,
  locks: LockFilter,
): AsyncGenerator<readonly Difference[]> {
  for (let past: Past | null = first; past !== null; past = await past.rest()) {
    if (beganAt === null) yield* differences(past, nothing(), Date.now());
    else
      for await (const page of differences(past, presentKeys(client, past.span), Date.now()))
        yield await locks.withoutLocks(page);
  }
}

function copyOf({ key, revision, value }: PastItem): PastItem {
  return { key: Buffer.from(key), revision, value: value && { ...value, bytes: Buffer.from(value.bytes) } };
}

function operationOf({ key, value }: PastItem): PutOrDelete {
  if (value === null) return { delete: key };
  if (value.etcd !== undefined) return { put: key, ...value };
  const { bytes, contentType, expiresAt } = value;
  return expiresAt === undefined ? { put: key, bytes, contentType } : { put: key, bytes, contentType, expiresAt };
}

async function* nothing(): AsyncGenerator<never> {}

export function differenceBytes({ past: { key, value } }: Difference): number {
  return key.length + (value?.bytes.length ?? 0) + KEY_BYTES;
}

function inWords(lines: readonly Line[]): string {
  const first = printable(keyCell(keyBytesOf(lines[0]!.operation)));
  return lines.length === 1 ? `key ${first}` : `${lines.length} keys, the first is ${first}`;
}
