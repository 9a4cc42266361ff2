import type { JSX } from 'preact';
import { useCallback, useMemo } from 'preact/hooks';
import type uPlot from 'uplot';
import type { Sample } from '../../client/management/bodies.ts';
import { axisLook, resolvedColor, usePlot, type PlotLook } from '../parts/plot.ts';
import { bytes, shortNumber } from '../parts/text.ts';

interface Line {
  readonly name: string;
  readonly color: 'a' | 'b' | 'c';
  readonly of: (sample: Sample) => number | null;
}

interface PlotOptions {
  readonly title: string;
  /** What the lines are when the whole cluster is shown. */
  readonly ofCluster: string;
  readonly lines: readonly Line[];
  readonly text: (value: number) => string;
  /** Steps of the axis are powers of two. */
  readonly isBinary?: boolean;
}

const BINARY_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);
/** Labels have one decimal place, so a step below 0.1 would repeat a label. */
const DECIMAL_STEPS = Array.from({ length: 10 }, (_, power) => [1, 2, 5].map((n) => (n * 10 ** power) / 10)).flat();
const rate = (value: number): string => `${value < 10 ? Number(value.toFixed(1)) : shortNumber(Math.round(value))}/s`;
const milliseconds = (value: number): string => `${value < 10 ? Number(value.toFixed(1)) : Math.round(value)} ms`;

const PLOTS: readonly PlotOptions[] = [
  {
    title: 'Requests',
    ofCluster: 'sum of the nodes',
    text: rate,
    lines: [
      { name: 'Reads', color: 'a', of: ({ requests }) => requests.reads },
      { name: 'Writes', color: 'b', of: ({ requests }) => requests.writes },
      { name: 'Errors', color: 'c', of: ({ errors }) => errors },
    ],
  },
  {
    title: 'Latency (p99)',
    ofCluster: 'slowest node',
    text: milliseconds,
    lines: [
      { name: 'Reads', color: 'a', of: ({ latencyMs }) => latencyMs.readP99 },
      { name: 'Writes', color: 'b', of: ({ latencyMs }) => latencyMs.writeP99 },
    ],
  },
  {
    title: 'On disk',
    ofCluster: 'sum of the nodes',
    text: bytes,
    isBinary: true,
    lines: [
      { name: 'Tables', color: 'a', of: ({ tableBytes }) => tableBytes },
      { name: 'Log', color: 'b', of: ({ logBytes }) => logBytes },
    ],
  },
  {
    title: 'Compaction',
    ofCluster: 'sum of the nodes',
    isBinary: true,
    text: (value) => `${bytes(value)}/s`,
    lines: [{ name: 'Written', color: 'a', of: ({ compactedBytes }) => compactedBytes }],
  },
  {
    title: 'Memory',
    ofCluster: 'sum of the nodes',
    text: bytes,
    isBinary: true,
    lines: [{ name: 'Resident', color: 'a', of: ({ memoryBytes }) => memoryBytes }],
  },
  {
    title: 'Free disk space',
    ofCluster: 'node with the least',
    text: bytes,
    isBinary: true,
    lines: [{ name: 'Free', color: 'a', of: ({ freeBytes }) => freeBytes }],
  },
];
/** The steps of the time axis, in seconds. */
const TIME_STEPS = [60, 120, 300, 600, 900, 1_800, 3_600];
/** The time axis is at least this long, so that it has labels. */
const MIN_SPAN_SECONDS = 120;

/**
 * `node`: whose samples these are. Null: those of all nodes, as combined-samples.ts puts them
 * together.
 */
export function Plots({
  node,
  samples,
}: {
  readonly node: string | null;
  readonly samples: readonly Sample[];
}): JSX.Element {
  return (
    <div class="plots">
      {PLOTS.map((options) => (
        <Plot key={options.title} options={options} whose={node ?? options.ofCluster} samples={samples} />
      ))}
    </div>
  );
}

interface PlotProps {
  readonly options: PlotOptions;
  readonly whose: string;
  readonly samples: readonly Sample[];
}

function Plot({ options, whose, samples }: PlotProps): JSX.Element {
  const { title, lines, text } = options;
  const host = usePlot(
    useCallback((element) => lookOf(element, options), [options]),
    useMemo(() => dataOf(samples, lines), [samples, lines]),
  );

  const now = lines.map((line) => ({
    ...line,
    value: samples.map(line.of).findLast((value) => value !== null) ?? null,
  }));
  const summary = now.map(({ name, value }) => `${name} ${value === null ? 'not measured' : text(value)}`).join(', ');
  return (
    <figure class="card plot">
      <figcaption>
        <h3>
          {title} <small>{whose}</small>
        </h3>
        <ul>
          {now.map(({ name, color, value }) => (
            <li key={name}>
              <i class={`line-${color}`} aria-hidden="true" />
              {name} <b>{value === null ? '–' : text(value)}</b>
            </li>
          ))}
        </ul>
      </figcaption>
      <div ref={host} class="canvas" role="img" aria-label={`${title}, ${whose}, in the last hour. Now: ${summary}`} />
    </figure>
  );
}

function dataOf(samples: readonly Sample[], lines: readonly Line[]): uPlot.AlignedData {
  return [samples.map(({ at }) => Date.parse(at) / 1000), ...lines.map((line) => samples.map(line.of))];
}

function lookOf(element: HTMLElement, { lines, text, isBinary = false }: PlotOptions): PlotLook {
  const color = (name: string): string => resolvedColor(element, name);
  const axis = axisLook(element);
  return {
    legend: { show: false },
    cursor: { y: false, points: { size: 5 }, drag: { x: false, y: false }, sync: { key: 'cluster' } },
    padding: [8, 16, 0, 0],
    scales: {
      x: { range: (plot) => timeRange(plot.data[0]) },
      y: { range: (_, __, most) => [0, Math.max(most * 1.1, 0.001)] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 22,
        space: 56,
        incrs: TIME_STEPS,
        values: (_, splits) => splits.map(hourAndMinute),
      },
      {
        ...axis,
        grid: { stroke: color('--line'), width: 1 },
        size: 62,
        space: 34,
        incrs: isBinary ? BINARY_STEPS : DECIMAL_STEPS,
        values: (_, splits) => splits.map((value) => text(value)),
      },
    ],
    series: [
      {},
      ...lines.map((line) => ({
        label: line.name,
        stroke: color(`--line-${line.color}`),
        width: 1.5,
        points: { show: false, filter: isolatedSamples, size: 5, fill: color(`--line-${line.color}`) },
        ...(lines.length === 1 ? { fill: color('--line-fill') } : {}),
      })),
    ],
  };
}

/** uPlot's own range around a single sample would span years. */
function timeRange(seconds: ArrayLike<number>): uPlot.Range.MinMax {
  const last = seconds[seconds.length - 1] ?? Date.now() / 1000;
  return [Math.min(seconds[0] ?? last, last - MIN_SPAN_SECONDS), last];
}

/** A line needs two adjacent values. Returns the indexes of the other values, which are drawn as points. */
function isolatedSamples(plot: uPlot, series: number): number[] {
  const values = plot.data[series]!;
  const hasValue = (index: number): boolean => typeof values[index] === 'number';
  return [...values.keys()].filter((index) => hasValue(index) && !hasValue(index - 1) && !hasValue(index + 1));
}

function hourAndMinute(seconds: number): string {
  return new Date(seconds * 1000).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' });
}
