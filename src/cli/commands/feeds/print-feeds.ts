import type {
  FailedBatchJson,
  FeedJson,
  FeedListJson,
  ShownSinkJson,
  StoredFeedJson,
} from '../../../base/feed-json.ts';
import { durationText } from '../../../client/management/duration-text.ts';
import type { Answer } from '../../connect/call-management.ts';
import {
  labelled,
  printable,
  say,
  tabbed,
  table,
  timeOf,
  warn,
  write,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.ts';
import { membersOf } from '../transfer/import/json-members.ts';
import { sinkAddress } from './sink-options.ts';

export type FeedAnswer = Answer<StoredFeedJson>;

const HEADER = ['NAME', 'STATE', 'LAG', 'PREFIX', 'SINK'];

export async function printList(terminal: Terminal, output: OutputFormat, list: Answer<FeedListJson>): Promise<void> {
  const { items, allowed } = list.json;
  if (output === 'json') return write(terminal, `${list.text}\n`);
  const rows = items.map(({ name, state, lagSeconds, prefix, sink }) => {
    if (output === 'raw') return [name, state, String(lagSeconds), prefix, sinkText(sink)];
    return [name, state, durationText(lagSeconds * 1000), prefix || '(all keys)', sinkText(sink)];
  });
  await write(terminal, output === 'raw' ? tabbed(rows) : table(HEADER, rows));
  // A cell of the table would cut an error short.
  for (const feed of items) if (feed.error !== undefined) warn(terminal, troubleText(feed));
  for (const { name, warning } of items) if (warning) warn(terminal, printable(`the feed ${name}: ${warning}`));
  if (allowed.length === 0) say(terminal, 'this node allows no sinks: start the nodes with --feed-allow');
}

export function printFeed(terminal: Terminal, output: OutputFormat, answer: FeedAnswer): Promise<void> {
  if (output === 'json') return write(terminal, `${answer.text}\n`);
  const { name, state, error, failedBatch, revision, lagSeconds, run, prefix, sink, maxBytes, user, node } =
    answer.json;
  const facts = Object.entries({
    name,
    state,
    error,
    warning: answer.json.warning,
    'failed batch': failedBatch && batchText(failedBatch),
    'failed keys': failedBatch && batchKeysText(failedBatch),
    checkpoint: revision === 0 ? 'none until the initial values are delivered' : `${revision} (${timeOf(revision)})`,
    lag: durationText(lagSeconds * 1000),
    run: String(run),
    prefix: JSON.stringify(prefix),
    filter: membersOf(Buffer.from(answer.text)).get('filter')?.toString(),
    content: answer.json.keysOnly ? 'keys' : answer.json.prev ? 'values and previous values' : 'values',
    sink: sinkText(sink),
    headers: sink.type === 'webhook' && sink.headers ? Object.keys(sink.headers).join(', ') : undefined,
    'max bytes': String(maxBytes),
    user,
    node,
  }).filter((fact): fact is [string, string] => typeof fact[1] === 'string');
  return write(terminal, output === 'raw' ? tabbed(facts) : labelled(facts));
}

export function troubleText({ name, state, lagSeconds, error }: FeedJson): string {
  const cause = error === undefined ? '' : `: ${error}`;
  return printable(`the feed ${name} is ${state}, and ${durationText(lagSeconds * 1000)} behind${cause}`);
}

/** Describes a batch without its keys. */
export function batchText({ id, firstRevision, lastRevision, changes, bytes }: FailedBatchJson): string {
  const span =
    firstRevision === lastRevision ? `revision ${firstRevision}` : `revisions ${firstRevision} to ${lastRevision}`;
  return `${id} (${span}, ${changes} ${changes === 1 ? 'change' : 'changes'}, ${bytes} bytes)`;
}

function batchKeysText({ keys, changes }: FailedBatchJson): string | undefined {
  if (keys.length === 0) return undefined;
  const more = changes > keys.length ? ` and ${changes - keys.length} more` : '';
  return keys.map((key) => JSON.stringify(key)).join(', ') + more;
}

export function sinkText(sink: ShownSinkJson): string {
  if (sink.type === 'nats') return `${sink.url} ${sink.subject}`;
  const address = sinkAddress(sink);
  return sink.type === 'files' && sink.endpoint !== undefined ? `${address} at ${sink.endpoint}` : address;
}
