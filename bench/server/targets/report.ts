// The figures of `--targets`: their names, and their text for the terminal.
import { alignedTable, numberText, seriesText } from '../../runner/report.ts';
import type { Figure, LoadDetails } from '../../runner/row.ts';
import { verdict } from '../../runner/statistics.ts';

export const OPERATIONS = {
  write: { title: 'durable writes', target: 10_000 },
  read: { title: 'linearizable reads', target: 50_000 },
} as const;
export const PROTOCOLS = {
  binary: 'binary protocol',
  'http-lean': 'HTTP (lean generator)',
  http: 'HTTP (autocannon)',
} as const;
export const SIZES = {
  '100-bytes': { title: '100 bytes', protocols: ['binary', 'http-lean', 'http'] },
  '2-kb': { title: '2 KB', protocols: ['binary', 'http-lean'] },
} as const;
export type Size = keyof typeof SIZES;
export const SIZE_NAMES = Object.keys(SIZES) as readonly Size[];

/** A generator whose event loop is busy for this share of the time hardly ever waits for the node. */
const SATURATED_SHARE = 0.9;
const GENERATOR_LIMIT = 'the load generator was the limit';

type Find = (name: string) => Figure | undefined;
type TargetFigure = Figure & { readonly load: LoadDetails };

export function targetFigureName(operation: string, protocol: string, size: Size): string {
  return `targets-${operation}-${protocol}${size === '100-bytes' ? '' : `-${size}`}`;
}

const FIGURE_NAMES = SIZE_NAMES.flatMap((size) =>
  Object.keys(OPERATIONS).flatMap((operation) =>
    SIZES[size].protocols.map((protocol) => targetFigureName(operation, protocol, size)),
  ),
);
/** A run that lacks this figure has failed or was interrupted. */
const LAST_MEASURED = targetFigureName('write', 'http-lean', '2-kb');

/** The figures of one run. Empty unless the run was completed. */
function figuresOf(find: Find): TargetFigure[] {
  if (find(LAST_MEASURED) === undefined) return [];
  return FIGURE_NAMES.map(find).filter((figure): figure is TargetFigure => figure?.load !== undefined);
}

export function isGeneratorLimit({ generatorBusyShare }: LoadDetails): boolean {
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

function setupLine({ load }: TargetFigure): string {
  return `The node and the load generator share ${load.setup}.`;
}

/** Null unless the run was completed. */
export function targetsText(find: Find): string | null {
  const figures = figuresOf(find);
  if (figures.length === 0) return null;
  return `${alignedTable(detailedCells(figures))}\n\n${setupLine(figures[0]!)}`;
}
