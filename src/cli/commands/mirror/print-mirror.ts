import type { MirrorStatusJson } from '../../../base/mirror-json.js';
import {
  labelled,
  lagText,
  tabbed,
  table,
  timeOf,
  write,
  type OutputFormat,
  type Terminal,
} from '../../terminal/output.js';

const UNFENCED = 'the old source is not fenced yet, and may take writes: keep clients away from it';

export function printStatus(terminal: Terminal, output: OutputFormat, status: MirrorStatusJson): Promise<void> {
  if (output === 'json') return write(terminal, `${JSON.stringify(status)}\n`);
  return write(terminal, output === 'raw' ? rawText(status) : factsText(status) + standbysText(status));
}

function factsText(status: MirrorStatusJson): string {
  const { role, name, state, error, revision, stalenessMs, prefixes, unfencedSource, warnings = [] } = status;
  const isMirror = role !== 'source';
  const facts = Object.entries({
    role,
    name,
    state,
    error,
    mark: isMirror ? markText(revision) : undefined,
    lag: isMirror ? stalenessText(stalenessMs) : undefined,
    prefixes: prefixes?.map((prefix) => (prefix === '' ? 'all keys' : JSON.stringify(prefix))).join(', '),
    warning: unfencedSource === true ? UNFENCED : undefined,
  }).filter((fact): fact is [string, string] => fact[1] !== undefined);
  for (const warning of warnings) facts.push(['warning', warning]);
  return labelled(facts);
}

function standbysText({ standbys = [] }: MirrorStatusJson): string {
  if (standbys.length === 0) return '';
  const rows = standbys.map(({ name, revision, lagSeconds }) => [name, lagText(lagSeconds), markText(revision)]);
  return `\n${table(['STANDBY', 'LAG', 'MARK'], rows)}`;
}

/** A line for each member, each prefix and each standby, with tabs and without units. */
function rawText({ prefixes = [], standbys = [], warnings = [], ...members }: MirrorStatusJson): string {
  const rows = [
    ...Object.entries(members),
    ...prefixes.map((prefix) => ['prefix', prefix]),
    ...warnings.map((warning) => ['warning', warning]),
    ...standbys.map(({ name, revision, lagSeconds }) => ['standby', name, revision, lagSeconds]),
  ];
  return tabbed(rows.map((row) => row.map(String)));
}

function markText(revision: number): string {
  return revision === 0 ? 'none until the first copy is whole' : `${revision} (${timeOf(revision)})`;
}

function stalenessText(ms: number | undefined): string {
  if (ms === undefined) return 'unknown';
  return `at most ${ms < 10_000 ? `${Math.ceil(ms)} ms` : lagText(ms / 1000)}`;
}
