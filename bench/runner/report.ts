import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { root } from './child.ts';
import type { Bench, Figure, Series } from './row.ts';
import { median, spread, verdict } from './statistics.ts';

/** How a row ended: with figures, or with the reason why there are none. */
export interface RowResult {
  readonly name: string;
  readonly figures: readonly Figure[];
  readonly skipped: string | null;
  readonly failed: string | null;
}

type RunOptions = Pick<Bench, 'quick' | 'seconds' | 'keys' | 'partitions'>;

/** The content of the file that `--json` writes. */
export interface SavedRun extends RunOptions {
  /** The version in package.json. The files of 0.8.0 and earlier lack this member. */
  readonly release?: string;
  readonly machine: {
    readonly node: string;
    readonly platform: string;
    readonly cpus: number;
    readonly cpu: string | undefined;
    readonly memoryGigabytes: number;
  };
  readonly rows: readonly RowResult[];
}

export function table(results: readonly RowResult[]): string {
  const head = ['figure', 'ours', 'against', 'value', 'rounds', 'reach / aim', ''];
  const rows = results.flatMap(({ name, figures, skipped, failed }) => [
    ...figures.map(lineOf),
    ...(skipped === null ? [] : [[name, '', '', '', '', '', `skipped: ${skipped}`]]),
    ...(failed === null ? [] : [[name, '', '', '', '', '', `FAILED: ${failed.split('\n')[0] ?? ''}`]]),
  ]);
  return alignedTable([head, ...rows]);
}

export function alignedTable([head = [], ...rows]: readonly (readonly string[])[]): string {
  const widths = head.map((_, column) => Math.max(...[head, ...rows].map((row) => row[column]?.length ?? 0)));
  const line = (row: readonly string[]): string =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd();
  return [line(head), line(widths.map((width) => '-'.repeat(width))), ...rows.map(line)].join('\n');
}

/** The figure as one line of progress. */
export function figureText(figure: Figure): string {
  const [title, ours, against, value] = lineOf(figure);
  const details = figure.reference === null ? against : `${ours}; ${against}`;
  const flaw = figure.flaw === undefined ? '' : `; does not count: ${figure.flaw}`;
  return `= ${title}: ${value}${details === '' ? '' : ` (${details})`}${flaw}`;
}

function lineOf(figure: Figure): string[] {
  const { title, against, value, unit, bar, ours, reference } = figure;
  const { lowest, highest } = spread(figure);
  const words = { aim: 'pass (aim)', reach: 'pass', short: bar?.stretch === true ? 'stretch' : 'SHORT', none: '' };
  return [
    title,
    seriesText(ours),
    reference === null ? against : `${against}: ${seriesText(reference)}`,
    `${numberText(value)} ${unit}`,
    ours.rounds.length > 1 ? `${numberText(lowest)} to ${numberText(highest)}` : '',
    bar === null ? '' : `${bar.better === 'higher' ? '>=' : '<='} ${numberText(bar.reach)} / ${numberText(bar.aim)}`,
    figure.flaw === undefined ? words[verdict(figure) ?? 'none'] : `DOES NOT COUNT: ${figure.flaw}`,
  ];
}

export function seriesText({ rounds, unit }: Series): string {
  return `${numberText(median(rounds))} ${unit}`;
}

export function numberText(value: number): string {
  if (Math.abs(value) >= 1000) return Math.round(value).toLocaleString('en');
  return value.toFixed(Math.abs(value) >= 10 ? 1 : 2);
}

/** Two significant digits, for the README and its chart. The speed of a machine varies too much for more digits. */
export function roundedText(value: number, roundingMode: 'halfExpand' | 'floor' = 'halfExpand'): string {
  return value.toLocaleString('en', { minimumSignificantDigits: 2, maximumSignificantDigits: 2, roundingMode });
}

export function json(results: readonly RowResult[], { quick, seconds, keys, partitions }: RunOptions): string {
  const rows = results.map((result) => ({
    ...result,
    figures: result.figures.map((figure) => ({ ...figure, verdict: verdict(figure) })),
  }));
  const machine = {
    node: process.version,
    platform: `${os.platform()} ${os.arch()}`,
    cpus: os.availableParallelism(),
    cpu: os.cpus()[0]?.model,
    memoryGigabytes: Math.round(os.totalmem() / 2 ** 30),
  };
  const { version } = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8')) as { version: string };
  const run: SavedRun = { release: version, quick, seconds, keys, partitions, machine, rows };
  return `${JSON.stringify(run, null, 2)}\n`;
}
