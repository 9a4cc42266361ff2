import { CairnError } from '../../../../base/errors.js';
import { Literal, type ByteWriter } from '../../../../encoding/codec/items/byte-writer.js';
import type { Outcome } from '../../../../database/commands/command.js';
import type { Key } from '../../../../database/commands/key.js';
import type { Exchange } from '../exchange.js';
import { keyText, type BatchBody } from '../request/batch-body.js';
import { errorText } from '../request/key-list.js';

const QUOTE = new Literal('"');
const NAME_END = new Literal('":');
const COMMA = new Literal(',');
const REVISION = new Literal('{"revision":');
const RESULT_END = new Literal('}');

/**
 * Writes `{"results":{...}}` with a member for each key of the request, in their order. `results`
 * are those of the operations. Returns whether a key has failed.
 */
export function writeBatchResults(
  writer: ByteWriter,
  exchange: Exchange,
  { operations, refused }: BatchBody,
  results: readonly Outcome[],
): boolean {
  let hasFailed = refused.length > 0;
  writer.ascii('{"results":{');
  for (let written = 0, skipped = 0; written < operations.length || skipped < refused.length;) {
    if (written + skipped > 0) writer.literal(COMMA);
    if (skipped < refused.length && refused[skipped]!.after === written) {
      const { key, error } = refused[skipped++]!;
      writer.utf8(`${JSON.stringify(key)}:${errorText(exchange, error)}`);
      continue;
    }
    const { kind, key } = operations[written]!;
    const result = results[written++]!;
    writeName(writer, key);
    if (result instanceof CairnError) {
      hasFailed = true;
      writer.utf8(errorText(exchange, result));
      continue;
    }
    if (kind === 'put') writer.literal(REVISION);
    else writer.ascii(`{"deleted":${result.deleted},"revision":`);
    writer.integer(result.revision);
    writer.literal(RESULT_END);
  }
  writer.ascii('}}');
  return hasFailed;
}

function writeName(writer: ByteWriter, key: Key): void {
  const start = writer.length;
  writer.literal(QUOTE);
  if (writer.plain(key.bytes, 0, key.bytes.length)) {
    writer.literal(NAME_END);
    return;
  }
  writer.length = start;
  writer.utf8(`${JSON.stringify(keyText(key))}:`);
}
