import type { Command } from 'commander';
import { rangeText } from '../../../base/key-text.ts';
import type {
  RawEntry,
  RawTxnResult,
  TxnAnswer,
  TxnCompare,
  TxnOperation,
  TxnRangeCompare,
  TxnRequest,
} from '../../../client/index.ts';
import { JsonScanner } from '../../../encoding/codec/json-scan.ts';
import { parseTxn } from '../../../server/api/http/request/txn-json.ts';
import type { Compare, Put, Txn, TxnOperation as Operation } from '../../../database/commands/command.ts';
import { withClient } from '../../connect/connection.ts';
import {
  addConnectionOptions,
  addOutputOption,
  type ConnectionOptions,
  type OutputOptions,
} from '../../connect/connection-options.ts';
import { asUsage, EXIT_CODES, ReportedError } from '../../exit-code.ts';
import { readText, sayIfTyped } from '../../input/input.ts';
import {
  entryMembers,
  jsonObject,
  keyCell,
  printable,
  say,
  table,
  valueCell,
  write,
  type Terminal,
} from '../../terminal/output.ts';
import { rawValue } from '../../terminal/raw-lines.ts';

type Options = ConnectionOptions & OutputOptions;

const LINE_FEED = Buffer.from('\n');

export function defineTxn(txn: Command, terminal: Terminal): void {
  txn
    .addHelpText(
      'after',
      `
The file holds the JSON that POST /api/v1/kv/txn takes; - or no file is standard input. When all
comparisons hold, the operations in "success" are carried out, otherwise those in "failure". All
changes take effect together. Exit code 4 when a comparison does not hold.

Operations: put, delete, get, patch, update, increment, append, touch.
Comparisons: {"key","revision":7}, {"key","exists":false}, {"key","filter":{"members":"ann"}}, and
{"key","target":"value","op":">=","value":30}; also with the target revision, exists or path.
For a range: {"prefix","unchangedSince":7}, or with "startKey" and "endKey" instead of "prefix".
\`cairn count PREFIX -o json\` prints the revision at which it has read the range.

Examples:
  cairn txn move.json
  cairn txn - <<'END'
  {
    "compare": [{"key": "account:ann", "target": "value", "op": ">=", "value": 30}],
    "success": [
      {"op": "increment", "key": "account:ann", "by": -30},
      {"op": "increment", "key": "account:bob", "by": 30}
    ]
  }
  END`,
    )
    .action((file: string | undefined, options: Options) => runTxn(terminal, file ?? '-', options));
  addOutputOption(addConnectionOptions(txn));
}

async function runTxn(terminal: Terminal, file: string, options: Options): Promise<void> {
  sayIfTyped(terminal, file, 'a transaction in JSON');
  const text = await readText(file, terminal);
  // The client finds the partitions of the keys.
  const txn = asUsage(() => parseTxn(new JsonScanner(), text, 1));
  const answer = await withClient(options, (client) => client.txnRaw(requestOf(txn)));
  const operations = answer.succeeded ? txn.success : txn.failure;
  if (options.output === 'json') await write(terminal, `${answerJson(answer)}\n`);
  else if (options.output === 'table') await write(terminal, answerTable(operations, answer));
  else await write(terminal, Buffer.concat(answer.results.flatMap((result) => [rawLine(terminal, result), LINE_FEED])));
  if (answer.succeeded) return;
  const failed = txn.compares[answer.failedCompare ?? -1];
  const which = failed ? `: compare[${answer.failedCompare}], on ${printable(subjectOf(failed))}` : '';
  say(terminal, `a comparison was false, so the "failure" operations were executed${which}`);
  throw new ReportedError(EXIT_CODES.conflict);
}

function subjectOf(compare: Compare): string {
  return compare.target === 'range' ? rangeText(compare) : `the key ${keyCell(compare.key.bytes)}`;
}

function requestOf({ compares, success, failure }: Txn): TxnRequest {
  return {
    compare: compares.map(compareOf),
    success: success.map(operationOf),
    failure: failure.map(operationOf),
  };
}

function compareOf(compare: Compare): TxnCompare | TxnRangeCompare {
  if (compare.target === 'range') {
    const { startKey, endKey, since: unchangedSince } = compare;
    return { startKey, ...(endKey && { endKey }), unchangedSince };
  }
  const key = compare.key.bytes;
  if (compare.target === 'exists') return { key, exists: compare.exists };
  if (compare.target === 'filter') return { key, filter: Buffer.from(compare.filter) };
  const { operator: op } = compare;
  if (compare.target === 'revision') return { key, op, revision: compare.revision };
  return { key, op, path: compare.path, value: compare.value };
}

function operationOf(operation: Operation): TxnOperation {
  const key = operation.key.bytes;
  switch (operation.kind) {
    case 'put':
      return { put: key, ...contentOf(operation) };
    case 'append':
      return { append: Buffer.from(operation.put.key.bytes).toString(), counter: key, ...contentOf(operation.put) };
    case 'delete':
      return { delete: key };
    case 'get':
      return { get: key };
    case 'patch': {
      const { patch: changes, format, expiry, upsert = false } = operation;
      const ttl = expiry && { ttlSeconds: expiry.ttlSeconds };
      return format === 'update' ? { update: key, changes, upsert, ...ttl } : { patch: key, changes, ...ttl };
    }
    case 'increment': {
      const { path, by, createParents = false, ttlSeconds } = operation;
      return { increment: key, path, by, createParents, ...(ttlSeconds !== undefined && { ttlSeconds }) };
    }
  }
}

function contentOf({ value, expiry: { ttlSeconds } }: Put): {
  bytes: Uint8Array;
  contentType: string;
  ttlSeconds?: number;
} {
  return { bytes: value, contentType: 'application/json', ...(ttlSeconds !== 0 && { ttlSeconds }) };
}

/** Formats the result as the HTTP API does. */
function answerJson({ succeeded, revision, results, failedCompare }: TxnAnswer<RawTxnResult>): string {
  const texts = results.map((result) => {
    if (result === null) return 'null';
    if (isEntry(result)) return jsonObject(entryMembers(result));
    return JSON.stringify(result, ['key', 'number', 'deleted', 'revision']);
  });
  return jsonObject({
    succeeded: String(succeeded),
    revision: String(revision),
    results: `[${texts.join(',')}]`,
    failedCompare: failedCompare?.toString(),
  });
}

function answerTable(operations: readonly Operation[], { results }: TxnAnswer<RawTxnResult>): string {
  const rows = results.map((result, i) => {
    const operation = operations[i]!;
    const kind = operation.kind === 'patch' && operation.format === 'update' ? 'update' : operation.kind;
    const [revision, found] = result === null ? ['', 'nothing'] : [String(result.revision), resultCell(result)];
    return [kind, keyCell(result?.key === undefined ? operation.key.bytes : Buffer.from(result.key)), revision, found];
  });
  return table(['OPERATION', 'KEY', 'REVISION', 'RESULT'], rows);
}

function resultCell(result: RawTxnResult): string {
  if (isEntry(result)) return valueCell(result);
  return result.deleted === undefined ? 'written' : result.deleted ? 'deleted' : 'nothing to delete';
}

/** What `get`, `put`, `append` and `del` print with -o raw. An empty line for an absent key. */
function rawLine(terminal: Terminal, result: RawTxnResult | null): Uint8Array {
  if (result === null) return Buffer.alloc(0);
  return isEntry(result)
    ? rawValue(terminal, result)
    : Buffer.from(String(result.number ?? result.deleted ?? result.revision));
}

function isEntry(result: RawTxnResult): result is RawTxnResult & RawEntry {
  return result.bytes !== undefined;
}
