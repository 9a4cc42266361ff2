import { CairnError } from '../../../../base/errors.ts';
import type { Revision } from '../../../../base/times.ts';
import { writeVersionMembers } from '../../../../encoding/codec/items/list-item.ts';
import { viewOf } from '../../../../encoding/codec/versions.ts';
import type { Outcome } from '../../../../database/commands/command.ts';
import type { Key } from '../../../../database/commands/key.ts';
import { asCairnError } from '../../problem.ts';
import { writtenVersion } from '../../written-version.ts';
import type { Exchange } from '../exchange.ts';
import { reportUnexpected } from './answer.ts';
import { beginWithKey } from './version-answer.ts';

/** The answer to a PUT or PATCH of one key, with the new value if the client prefers that. */
export function answerWritten(exchange: Exchange, key: Key, outcome: Outcome): void {
  if (outcome instanceof CairnError) exchange.fail(outcome);
  else if (exchange.wantsValue) void answerValue(exchange, key, outcome.revision);
  else answerRevision(exchange, key, outcome.revision);
}

function answerRevision(exchange: Exchange, { bytes }: Key, revision: Revision): void {
  const { writer } = exchange.context;
  beginWithKey(writer, bytes, bytes.length);
  writer.ascii(',"revision":');
  writer.integer(revision);
  writer.ascii('}');
  exchange.answerRevision(revision);
}

/** The write has succeeded. If its value can't be read, the response omits the value, which RFC 7240 allows. */
async function answerValue(exchange: Exchange, key: Key, revision: Revision): Promise<void> {
  const version = await writtenVersion(exchange.service, key, revision, exchange).catch((error: unknown) => {
    reportUnexpected(exchange, error);
    exchange.reportParts([asCairnError(error)]);
    return null;
  });
  if (version === null) {
    answerRevision(exchange, key, revision);
    return;
  }
  const { context, partition } = exchange;
  const { writer } = context;
  beginWithKey(writer, key.bytes, key.bytes.length);
  writer.ascii(',');
  writeVersionMembers(writer, viewOf(version));
  writer.ascii('}');
  const applied = '\r\nPreference-Applied: return=representation';
  exchange.answer(200, `${context.jsonHead(partition)}${revision}"${applied}`, writer.view());
}
