import { CairnError } from '../../src/base/errors.ts';
import type { Answer, Txn, TxnOperation } from '../../src/database/commands/command.ts';
import { hashKey, type Key } from '../../src/database/commands/key.ts';
import { putOf, write, type WriteTarget } from '../writing.ts';
import { keysOf, type TransactionCall, type TransactionOutcome } from '../checkers/transaction.ts';

/** Asks a node for one transaction. If a comparison does not hold, it reads all keys. */
export async function askTransaction(target: WriteTarget, call: TransactionCall): Promise<TransactionOutcome> {
  const answer = await write(target, txnOf(target.partitionCount, call));
  if (answer instanceof CairnError) return { kind: answer.code === 'deadline_exceeded' ? 'unknown' : 'failed' };
  const read = answer.succeeded === true ? call.reads : keysOf(call);
  const items = read.flatMap((key, i) => {
    const { found } = answer.results![i] as Answer;
    if (found === null || found === undefined) return [];
    return [{ key, value: JSON.parse(Buffer.from(found.value).toString()) as string, revision: found.revision }];
  });
  return { kind: answer.succeeded === true ? 'committed' : 'refused', at: answer.revision, items };
}

function txnOf(partitionCount: number, call: TransactionCall): Txn {
  const place = (name: string): Key => hashKey(Buffer.from(name), partitionCount);
  const get = (name: string): TxnOperation => ({ kind: 'get', key: place(name) });
  const writes = call.writes.map(({ key, value, ttlMs = 0 }): TxnOperation => {
    if (value === null) return { kind: 'delete', key: place(key), condition: null };
    const put = putOf(partitionCount, key, JSON.stringify(value), { ttlSeconds: ttlMs / 1000 });
    return { ...put, condition: null };
  });
  return {
    kind: 'txn',
    compares: call.compares.map(({ key, revision }) => {
      return { target: 'revision', key: place(key), operator: '=', revision };
    }),
    success: [...call.reads.map(get), ...writes],
    failure: keysOf(call).map(get),
  };
}

/** How many partitions the keys of a transaction are in. */
export function partitionsOf(call: TransactionCall, partitionCount: number): number {
  return new Set(keysOf(call).map((key) => hashKey(Buffer.from(key), partitionCount).partition)).size;
}
