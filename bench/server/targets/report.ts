// The figures of `--targets` as text: for the terminal, for docs/benchmarks.md and for the README.
import { alignedTable, numberText, seriesText, type SavedRun } from '../../runner/report.js';
import type { Figure, LoadDetails } from '../../runner/row.js';
import { verdict } from '../../runner/statistics.js';

export const OPERATIONS = {
  write: { title: 'durable writes', target: 10_000 },
  read: { title: 'linearizable reads', target: 50_000 },
} as const;
export const PROTOCOLS = {
  binary: 'binary protocol',
  'http-lean': 'HTTP (lean generator)',
  http: 'HTTP (autocannon)',
} as const;

/** A generator whose event loop is busy for this share of the time hardly ever waits for the node. */
const SATURATED_SHARE = 0.9;
const GENERATOR_LIMIT = 'the load generator was the limit';

type Find = (name: string) => Figure | undefined;
type TargetFigure = Figure & { readonly load: LoadDetails };

export function targetFigureName(operation: string, protocol: string): string {
  return `targets-${operation}-${protocol}`;
}

export function secureFigureName(operation: string): string {
  return `secure-nodes-${operation}`;
}

const FIGURE_NAMES = Object.keys(OPERATIONS).flatMap((operation) =>
  Object.keys(PROTOCOLS).map((protocol) => targetFigureName(operation, protocol)),
);
/** A run that lacks this figure has failed or was interrupted. */
const LAST_MEASURED = targetFigureName('write', 'http');

/** The figures of one run. Empty unless the run was completed. */
function figuresOf(find: Find): TargetFigure[] {
  if (find(LAST_MEASURED) === undefined) return [];
  return FIGURE_NAMES.map(find).filter((figure): figure is TargetFigure => figure?.load !== undefined);
}

/** The figures of the last run on each runtime. A runtime is a version of Node.js and an HTTP server. */
export type TargetsByRuntime = ReadonlyMap<string, readonly TargetFigure[]>;

export function targetsByRuntime(runs: readonly SavedRun[]): TargetsByRuntime {
  const byRuntime = new Map<string, TargetFigure[]>();
  for (const { rows } of runs) {
    const all = rows.flatMap((row) => row.figures);
    const figures = figuresOf((name) => all.find((figure) => figure.name === name));
    const setup = figures[0]?.load.setup;
    if (setup !== undefined) byRuntime.set(setup.slice(setup.indexOf('Node.js')), figures);
  }
  return byRuntime;
}

function isGeneratorLimit({ generatorBusyShare }: LoadDetails): boolean {
  return generatorBusyShare >= SATURATED_SHARE;
}

export function detailsText(load: LoadDetails): string {
  const times = `p50 ${numberText(load.p50Ms)} ms, p99 ${numberText(load.p99Ms)} ms`;
  return `${times}, ${numberText(load.cpuMicroseconds)} µs of CPU${isGeneratorLimit(load) ? `; ${GENERATOR_LIMIT}` : ''}`;
}

function targetText({ bar }: Figure): string {
  return `${numberText(bar!.reach)} /s`;
}

function resultText(figure: TargetFigure): string {
  const result = verdict(figure) === 'short' ? 'short' : 'reached';
  return isGeneratorLimit(figure.load) ? `${result}; ${GENERATOR_LIMIT}` : result;
}

function detailedCells(figures: readonly TargetFigure[]): string[][] {
  const head = ['one node', 'target', 'measured', 'p50', 'p99', "node's CPU per request", 'generator busy', 'result'];
  const body = figures.map((figure) => [
    figure.title,
    targetText(figure),
    seriesText(figure.ours),
    `${numberText(figure.load.p50Ms)} ms`,
    `${numberText(figure.load.p99Ms)} ms`,
    `${numberText(figure.load.cpuMicroseconds)} µs`,
    `${Math.floor(figure.load.generatorBusyShare * 100)} %`,
    resultText(figure),
  ]);
  return [head, ...body];
}

function markdownTable([head = [], ...body]: readonly string[][]): string[] {
  const alignments = head.map((cell, column) => (column === 0 || cell === 'result' ? '---' : '---:'));
  return [head, alignments, ...body].map((cells) => `| ${cells.join(' | ')} |`);
}

function setupLine({ load }: TargetFigure): string {
  return `The node and the load generator share ${load.setup}.`;
}

/** Null unless the run was completed. */
export function targetsText(find: Find): string | null {
  const figures = figuresOf(find);
  if (figures.length === 0) return null;
  return `${alignedTable(detailedCells(figures))}\n\n${setupLine(figures[0]!)}`;
}

/** One table for each runtime. */
export function targetsPageLines(targets: TargetsByRuntime): string[] {
  return [...targets.values()]
    .flatMap((figures) => ['', `On ${figures[0]!.load.setup}:`, '', ...markdownTable(detailedCells(figures))])
    .slice(1);
}

/** The README shows only the first runtime. */
export function targetsReadmeLines(targets: TargetsByRuntime): string[] {
  const [first] = targets;
  if (first === undefined) return [];
  const [runtime, figures] = first;
  const figureOf = (operation: string, protocol: string): TargetFigure =>
    figures.find(({ name }) => name === targetFigureName(operation, protocol))!;
  const ratesText = (protocol: string): string => {
    const operations = Object.keys(OPERATIONS);
    const rates = operations.map((each) => `**${numberText(figureOf(each, protocol).value)}** ${each}s`);
    const short = operations.filter((each) => verdict(figureOf(each, protocol)) === 'short').map((each) => `${each}s`);
    const remark = short.length === 0 ? '' : `\n  The ${short.join(' and ')} miss their target on this machine.`;
    return `${rates.join(' and ')} a second.${remark}`;
  };
  const { cpuMicroseconds } = figureOf('read', 'http-lean').load;
  return [
    `- The TypeScript client reaches ${ratesText('binary')}`,
    `- A lean HTTP load generator reaches ${ratesText('http-lean')}`,
    `- An HTTP read takes ${numberText(cpuMicroseconds)} µs of the node's CPU time (${runtime}).`,
  ];
}

/** The table of the row `secure-nodes`. */
export function secureNodesLines(find: Find): string[] {
  const head = ['three nodes, TLS and users', 'target', 'CPU per call', 'on the busiest node', 'computed rate'];
  const body = Object.entries(OPERATIONS).flatMap(([operation, { title }]) => {
    const figure = find(secureFigureName(operation));
    if (figure?.costs === undefined) return [];
    const rate = `${seriesText(figure.ours)}${verdict(figure) === 'short' ? ' (short)' : ''}`;
    return [[title, targetText(figure), ...figure.costs.map(seriesText), rate]];
  });
  return markdownTable([head, ...body]);
}
