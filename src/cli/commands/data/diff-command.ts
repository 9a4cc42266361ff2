import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import type { Command } from 'commander';
import { diffArrays } from 'diff';
import type { CairnClient, RawEntry, RawKeyVersion } from '../../../client/index.ts';
import { JsonText } from '../../../encoding/json/json-text.ts';
import { withClient } from '../../connect/connection.ts';
import { NotFoundError, UsageError } from '../../exit-code.ts';
import { pastMoment, resolveMoment, revisionOf, type Moment } from '../../input/moment-option.ts';
import { addKeyOptions, keyArgument, type KeyOptions } from '../../input/key-argument.ts';
import { nothingSince } from './log-command.ts';
import { colour, printable, say, textOf, timeOf, valueCell, write, type Terminal } from '../../terminal/output.ts';

/** What was under a key at some time. */
interface State {
  readonly title: string;
  /** '' without a value. */
  readonly contentType: string;
  readonly lines: readonly string[];
}

const COLOURS = { '-': 'red', '+': 'green' } as const;

/** Unchanged lines that are shown around a change. */
const CONTEXT_LINES = 2;
/** Two values of a million lines that have little in common could take hours. */
const DIFF_TIMEOUT_MS = 5_000;

export function defineDiff(diff: Command, terminal: Terminal): void {
  diff
    .addHelpText(
      'after',
      `
Without <from> it shows what the last write has changed. With <from> it compares the value at that time
with the current value, or that at <to>. Both are a revision, a time such as 2026-11-22T19:45:17Z, or how
long ago, such as 10m.
Members of objects are compared by their names, so their order does not matter.

Examples:
  cairn diff user:123             the last change
  cairn diff user:123 1h          the changes of the last hour
  cairn diff user:123 96839417856000 96839417856064`,
    )
    .action(runDiff.bind(null, terminal));
  addKeyOptions(diff);
}

async function runDiff(
  terminal: Terminal,
  text: string,
  first: string | undefined,
  second: string | undefined,
  options: KeyOptions,
): Promise<void> {
  const key = keyArgument(text, options);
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
    throw new NotFoundError(
      `not_found: the value before the write of ${timeOf(newest.revision)} is no longer in the history`,
    );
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
  const entry = await client.getRaw(key, await resolveMoment(terminal, moment, (at) => client.getRaw(key, { at })));
  return entry === null
    ? absent(`no key ${moment === undefined ? 'now' : timeOf(revisionOf(moment))}`)
    : stateOf(entry);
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

interface Line {
  /** `+`, `-` or a space. */
  readonly mark: string;
  readonly text: string;
  isShown: boolean;
}

/**
 * The changed lines between two indented texts, with some lines around them and with the lines that
 * they are inside of. Each begins with `+ `, `- ` or two spaces. Empty if the texts are equal.
 */
function foldedDiff(before: readonly string[], after: readonly string[]): string[] {
  const changes = diffArrays([...before], [...after], { timeout: DIFF_TIMEOUT_MS });
  if (changes === undefined) {
    throw new UsageError('the two values are too different to compare; get them with `cairn get --at`');
  }
  const lines = changes.flatMap(({ value, added, removed }): Line[] => {
    const mark = added ? '+' : removed ? '-' : ' ';
    return value.map((text) => ({ mark, text, isShown: mark !== ' ' }));
  });
  if (lines.every(({ isShown }) => !isShown)) return [];
  showContext(lines);
  return lines.flatMap(({ mark, text, isShown }, i) => {
    if (isShown) return `${mark} ${text}`;
    return lines[i - 1]?.isShown === false ? [] : `  ${indentOf(text)}\u2026`;
  });
}

function showContext(lines: readonly Line[]): void {
  const changed = [...lines.flatMap(({ isShown }, i) => (isShown ? i : [])), Infinity];
  /** The last line at each indentation. Those with less indentation than a line enclose that line. */
  const around: { readonly indent: number; readonly line: Line }[] = [];
  let next = 0;
  for (const [i, line] of lines.entries()) {
    while (changed[next]! < i - CONTEXT_LINES) next++;
    const indent = indentOf(line.text).length;
    while (around.length > 0 && around.at(-1)!.indent >= indent) around.pop();
    if (changed[next]! <= i + CONTEXT_LINES) {
      line.isShown = true;
      for (let outer = around.length - 1; outer >= 0 && !around[outer]!.line.isShown; outer--) {
        around[outer]!.line.isShown = true;
      }
    }
    around.push({ indent, line });
  }
}

function indentOf(text: string): string {
  return /^ */.exec(text)![0];
}

/**
 * A JSON value in lines that can be compared: one member or element a line without a comma, and the
 * members in the order of their names. Numbers keep every digit.
 */
function jsonLines(value: Uint8Array): string[] {
  const json = new JsonText(value);
  const lines: string[] = [];
  addLines(json, 0, '', lines);
  return lines;
}

/** `lead`: the spaces and the name before the value. The recursion is at most 128 deep. */
function addLines(json: JsonText, value: number, lead: string, lines: string[]): void {
  const isArray = json.isArray(value);
  if (!isArray && !json.isObject(value)) {
    lines.push(lead + json.source(value));
    return;
  }
  const [open, close] = isArray ? '[]' : '{}';
  const children = [...json.children(value)];
  if (children.length === 0) {
    lines.push(lead + open + close);
    return;
  }
  lines.push(lead + open);
  const indent = indentOf(lead);
  if (isArray) for (const child of children) addLines(json, child, `${indent}  `, lines);
  else {
    const members = children.map((name) => ({ name: json.source(name), value: name + 1 }));
    members.sort((a, b) => (a.name < b.name ? -1 : 1));
    for (const member of members) addLines(json, member.value, `${indent}  ${member.name}: `, lines);
  }
  lines.push(indent + close);
}
