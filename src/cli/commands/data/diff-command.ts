import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import type { Command } from 'commander';
import type { CairnClient, RawEntry, RawKeyVersion } from '../../../client/index.js';
import { withClient } from '../../connect/connection.js';
import { NotFoundError } from '../../exit-code.js';
import { pastMoment, readAt, type Moment } from '../../input/moment-option.js';
import { jsonLines } from '../../input/json-lines.js';
import { addKeyOptions, keyOf, type KeyOptions } from '../../input/key-argument.js';
import { foldedDiff } from './line-diff.js';
import { nothingSince } from './log-command.js';
import { colour, printable, say, textOf, timeOf, valueCell, write, type Terminal } from '../../terminal/output.js';

/** What was under a key at some time. */
interface State {
  readonly title: string;
  /** '' without a value. */
  readonly contentType: string;
  readonly lines: readonly string[];
}

const COLOURS = { '-': 'red', '+': 'green' } as const;

export function defineDiff(diff: Command, terminal: Terminal): void {
  diff
    .addHelpText(
      'after',
      `
Without <from> it shows what the last write has changed. With <from> it compares the value of then
with the one of now, or of <to>. Both are a revision, a time such as 2026-11-22T19:45:17Z, or how
long ago, such as 10m.
Members of objects are compared by their names, so their order does not matter.

Examples:
  cairn diff user:123             the last change
  cairn diff user:123 1h          the changes of the last hour
  cairn diff user:123 96839417856000 96839417856064`,
    )
    .action((key: string, from: string | undefined, to: string | undefined, options: KeyOptions) =>
      runDiff(terminal, key, from, to, options),
    );
  addKeyOptions(diff);
}

async function runDiff(
  terminal: Terminal,
  text: string,
  first: string | undefined,
  second: string | undefined,
  options: KeyOptions,
): Promise<void> {
  const key = keyOf(text, options);
  const moments = [first, second].flatMap((moment) => (moment === undefined ? [] : pastMoment(moment)));
  const [before, after] = await withClient(options, async (client) => {
    if (moments.length === 0) return lastChange(client, key, text);
    return Promise.all([stateAt(terminal, client, key, moments[0]), stateAt(terminal, client, key, moments[1])]);
  });
  const isRetyped = before.contentType !== after.contentType && before.contentType !== '' && after.contentType !== '';
  const [from, to] = [before, after].map(({ lines, contentType }) => (isRetyped ? [contentType, ...lines] : lines));
  const lines = foldedDiff(from!, to!);
  if (lines.length === 0) {
    say(terminal, `There is no difference between ${before.title} and ${after.title}.`);
    return;
  }
  const titles = [`--- ${before.title}`, `+++ ${after.title}`];
  for (const line of [...titles, ...lines]) {
    const clean = printable(line);
    const name = COLOURS[line[0] as '-' | '+'];
    await write(terminal, `${name === undefined ? clean : colour(terminal, name, clean, terminal.stdout)}\n`);
  }
}

async function lastChange(client: CairnClient, key: Uint8Array, text: string): Promise<readonly [State, State]> {
  const found: RawKeyVersion[] = [];
  const versions = client.versionsRaw(key, { limit: 2 });
  let next = await versions.next();
  for (; !next.done; next = await versions.next()) found.push(next.value);
  const minRevision = next.value;
  const [newest, previous] = found;
  if (newest === undefined) throw new NotFoundError(nothingSince(text, minRevision));
  if (!newest.deleted && newest.expired) return [stateOf(newest), absent(`expired ${newest.expiresAt!.toISOString()}`)];
  if (previous === undefined && newest.revision <= minRevision) {
    throw new NotFoundError(`not_found: the value before that of ${timeOf(newest.revision)} is gone`);
  }
  const isNew = previous === undefined || previous.deleted || previous.expired;
  return [
    isNew ? absent('no key') : stateOf(previous),
    newest.deleted ? absent(`deleted ${timeOf(newest.revision)}`) : stateOf(newest),
  ];
}

/** Reads the current state if no point in time is given. */
async function stateAt(
  terminal: Terminal,
  client: CairnClient,
  key: Uint8Array,
  moment: Moment | undefined,
): Promise<State> {
  const entry = await client.getRaw(key, await readAt(terminal, moment, (at) => client.getRaw(key, { at })));
  return entry === null ? absent(`no key ${moment === undefined ? 'now' : timeOf(moment.revision)}`) : stateOf(entry);
}

function absent(title: string): State {
  return { title, contentType: '', lines: [] };
}

function stateOf(entry: RawEntry): State {
  const { revision, contentType, expiresAt } = entry;
  const end = expiresAt === undefined ? '' : `, expires ${expiresAt.toISOString()}`;
  return { title: `${timeOf(revision)} revision ${revision}${end}`, contentType, lines: linesOf(entry) };
}

function linesOf(entry: RawEntry): readonly string[] {
  const { bytes, contentType } = entry;
  if (contentType === 'application/json') return jsonLines(bytes);
  if (contentType.startsWith('text/') && isUtf8(bytes)) return textOf(bytes).split('\n');
  return [`${valueCell(entry)}, SHA-256 ${createHash('sha256').update(bytes).digest('hex')}`];
}
