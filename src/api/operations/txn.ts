import { CairnError } from '../../base/errors.js';
import type { Answer, Outcome } from '../../commands/command.js';
import { keysOf, type Txn } from '../../commands/txn.js';
import type { ByteWriter } from '../../codec/items/byte-writer.js';
import { ROUTE_TXN } from '../../observability/metrics.js';
import { receiveJson } from './batch.js';
import type { Exchange } from '../http/exchange.js';
import { writeVersionMembers } from '../../codec/items/list-item.js';
import type { Route } from '../http/routes.js';
import { parseTxn } from '../http/request/txn-json.js';
import { viewOf } from '../../codec/versions.js';

/** `{"compare": [...], "success": [...], "failure": [...]}`. */
export const TXN: Route = {
  metric: ROUTE_TXN,
  right: 'keys',
  honouredHeaders: new Set(['idempotency-key']),
  takesBody: true,
  handle: (target) =>
    receiveJson(target, (exchange, body) => {
      const { scanner, partitionCount } = exchange.context;
      const txn = parseTxn(scanner, body, partitionCount);
      exchange.partition = onlyPartitionOf(txn);
      exchange.allowance?.charge(keysOf(txn).length);
      exchange.write(txn, (outcome) => answer(exchange, outcome));
    }),
};

/** The partition that has all keys, or -1. */
function onlyPartitionOf(txn: Txn): number {
  const [first = -1, ...others] = new Set(keysOf(txn).map(({ partition }) => partition));
  return others.length === 0 ? first : -1;
}

function answer(exchange: Exchange, outcome: Outcome): void {
  if (outcome instanceof CairnError) {
    exchange.fail(outcome);
    return;
  }
  const { revision, succeeded, results } = outcome;
  const { context, partition } = exchange;
  const { writer } = context;
  writer.reset();
  writer.ascii(`{"succeeded":${succeeded},"revision":${revision},"results":[`);
  for (const [i, result] of results!.entries()) {
    if (i > 0) writer.ascii(',');
    // Only a batch has errors among its results.
    writeResult(writer, result as Answer);
  }
  writer.ascii(']}');
  exchange.answerValues(`${context.jsonHead(partition)}${revision}"`, writer.view(), 'deadline_exceeded');
}

function writeResult(writer: ByteWriter, { revision, deleted, found }: Answer): void {
  if (found === null) {
    writer.ascii('null');
  } else if (found !== undefined) {
    writer.ascii('{');
    writeVersionMembers(writer, viewOf(found));
    writer.ascii('}');
  } else {
    writer.ascii(`{${deleted === undefined ? '' : `"deleted":${deleted},`}"revision":${revision}}`);
  }
}
