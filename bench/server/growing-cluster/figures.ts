// Names the sides that are compared, turns their rounds into figures, and decides whether a figure counts.
import { numberText } from '../../runner/report.ts';
import type { Bench, Figure, Series } from '../../runner/row.ts';
import { median, ratioFigure, sum } from '../../runner/statistics.ts';
import type { Load } from './loads.ts';

export interface Side {
  readonly name: string;
  readonly title: string;
  readonly clusters: number;
  /** The number of nodes in each cluster. */
  readonly size: number;
  /** The folder with the dist/ to run. Default: today's build. */
  readonly build?: string;
}

export interface Round {
  /** Successful requests in a second of the nodes' clock. */
  readonly perSecond: number;
  /** The CPU time of all threads of all nodes for one request. */
  readonly cpuUs: number;
  /** The share of that CPU time in which V8's threads compile and collect garbage. */
  readonly v8Share: number;
  /** The share of its quota that the busiest main thread uses. A value near 1 shows that the load saturates. */
  readonly maxBusyShare: number;
  readonly meanBusyShare: number;
  readonly errors: number;
  readonly firstError: string | undefined;
  readonly isSettled: boolean;
}

export const BASELINE = clusterOf(3);
/** Separate clusters scale linearly. If the control does not, the machine has distorted the measurement. */
export const CONTROL: Side = { name: 'control', title: '3 x 3 nodes', clusters: 3, size: 3 };
export const LARGER_CLUSTERS = [4, 5, 6, 9].map(clusterOf);
const [MIN_CONTROL, MAX_CONTROL] = [2.7, 3.3];

function clusterOf(size: number): Side {
  return { name: `${size}-nodes`, title: `${size} nodes`, clusters: 1, size };
}

export function figureName(load: Load, side: Side): string {
  return `growing-${load.name}-${side.name}`;
}

/** The sides that have to run for the wanted figures of a load. */
export function sidesFor(load: Load, wants: Bench['wants']): Side[] {
  const wanted = [CONTROL, ...LARGER_CLUSTERS].filter((side) => wants(figureName(load, side)));
  return wanted.length === 0 ? [] : [BASELINE, ...wanted];
}

/** Three nodes of another commit. */
export function otherBaseline(commit: string, build: string): Side {
  return { ...BASELINE, name: commit.slice(0, 7), title: `3 nodes of ${commit.slice(0, 7)}`, build };
}

/** Today's clusters, as multiples of three nodes of another commit. `flaw` is that of the figures of today's build. */
export function figuresAgainst(
  load: Load,
  rounds: ReadonlyMap<Side, readonly Round[]>,
  other: Side,
  flaw: string | undefined,
): Figure[] {
  const reference = ratesOf(other, rounds);
  return [...rounds.keys()]
    .filter((side) => side !== other && side !== CONTROL)
    .map((side) => {
      const title = `${load.title}, ${side.title}, against ${other.name}`;
      const figure = ratioFigure(`${figureName(load, side)}-against`, title, null, ratesOf(side, rounds), reference);
      return { ...figure, flaw: flawOfRounds(rounds.get(other)!) ?? flaw };
    });
}

function ratesOf(side: Side, rounds: ReadonlyMap<Side, readonly Round[]>): Series {
  return { name: side.title, unit: '/s', rounds: rounds.get(side)!.map(({ perSecond }) => perSecond) };
}

/** One figure for each side of today's build but the baseline. */
export function figuresOf(load: Load, rounds: ReadonlyMap<Side, readonly Round[]>): Figure[] {
  const rates = (side: Side): Series => ratesOf(side, rounds);
  const ratioOf = (side: Side): Figure => {
    const title = `${load.title}, ${side.title}`;
    return ratioFigure(figureName(load, side), title, load.bars[side.size] ?? null, rates(side), rates(BASELINE));
  };
  const controlFlaw = rounds.has(CONTROL) ? flawOfControl(ratioOf(CONTROL).value) : 'the control did not run';
  return [...rounds]
    .filter(([side]) => side !== BASELINE && side.build === undefined)
    .map(([side, own]) => ({
      ...ratioOf(side),
      flaw: flawOfRounds([...own, ...rounds.get(BASELINE)!]) ?? controlFlaw,
    }));
}

function flawOfControl(ratio: number): string | undefined {
  if (ratio >= MIN_CONTROL && ratio <= MAX_CONTROL) return undefined;
  return `the control is outside ${MIN_CONTROL} to ${MAX_CONTROL}`;
}

function flawOfRounds(rounds: readonly Round[]): string | undefined {
  const errors = sum(rounds.map((round) => round.errors));
  if (errors > 0) return `${errors} of the requests failed`;
  return rounds.every(({ isSettled }) => isSettled) ? undefined : 'a split, a move or an election was pending';
}

export function progressText(rounds: readonly Round[]): string {
  const middle = (field: 'perSecond' | 'cpuUs'): string => numberText(median(rounds.map((round) => round[field])));
  const percent = (field: 'v8Share' | 'maxBusyShare' | 'meanBusyShare'): string =>
    `${Math.round(100 * median(rounds.map((round) => round[field])))} %`;
  return [
    `${middle('perSecond')} /s`,
    `${middle('cpuUs')} µs of CPU per request (V8's threads ${percent('v8Share')})`,
    `busiest node ${percent('maxBusyShare')}, mean ${percent('meanBusyShare')}`,
    ...rounds.flatMap(({ firstError }) => firstError ?? []).slice(0, 1),
  ].join('; ');
}
