import type { JSX } from 'preact';
import { useCallback, useMemo, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { Select } from '../parts/fields.tsx';
import { axisLook, resolvedColor, usePlot, type PlotLook } from '../parts/plot.ts';
import { count } from '../parts/text.ts';
import { cellOf } from './cells.ts';
import type { Column } from './result-table.tsx';

interface GroupChartProps {
  readonly columns: readonly Column[];
  /** The number of columns that name the group. The count follows them. */
  readonly labelColumns: number;
  /** The JSON of each cell. */
  readonly rows: readonly (readonly string[])[];
}

/** A bar for each group. Heights are doubles, but the caption has the digits of the group under the pointer. */
export function GroupChart({ columns, labelColumns, rows }: GroupChartProps): JSX.Element {
  const [chosen, setChosen] = useState<string | null>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  const figures = columns.slice(labelColumns).filter(({ isNumeric }) => isNumeric);
  const figure = figures.find(({ id }) => id === chosen) ?? figures[1] ?? figures[0]!;
  const position = columns.indexOf(figure);
  const labelOf = (i: number): string =>
    (rows[i] ?? [])
      .slice(0, labelColumns)
      .map((json) => cellOf(json).text)
      .join(' · ');
  const data = useMemo((): uPlot.AlignedData => {
    const heights = rows.map((row) => Number(row[position]));
    return [rows.map((_, i) => i), heights.map((height) => (Math.abs(height) < MAX_HEIGHT ? height : null))];
  }, [rows, position]);
  const host = usePlot(
    useCallback((element) => lookOf(element, rows.length, labelOf, setPointed), [rows]),
    data,
  );
  const pointedJson = pointed === null ? undefined : rows[pointed]?.[position];
  return (
    <figure class="chart">
      <figcaption>
        <Select
          label="What the chart shows"
          isBare
          value={figure.id}
          options={Object.fromEntries(figures.map(({ id, title }) => [id, title]))}
          onChange={setChosen}
        />
        {pointed !== null && pointedJson !== undefined && (
          <>
            <bdi class="mono">{labelOf(pointed)}</bdi>
            <b class="mono">{cellOf(pointedJson).text}</b>
          </>
        )}
      </figcaption>
      <div
        ref={host}
        class="canvas"
        role="img"
        aria-label={`Bar chart of ${figure.title} for ${count(rows.length, 'group')}. The table has its figures.`}
      />
    </figure>
  );
}

/** uPlot finds no steps for an axis that goes further. */
const MAX_HEIGHT = 1e30;
const WHOLE_STEPS = [1, 10, 100, 1_000, 10_000].flatMap((power) => [power, 2 * power, 5 * power]);
const LABEL_CHARACTER_PX = 7;
const NARROWEST_LABEL_PX = 64;
const WIDEST_BAR_PX = 72;
/** More bars than this have no gaps, which would make stripes. */
const MANY_BARS = 150;
const SHORT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 4 });

function lookOf(
  host: HTMLElement,
  bars: number,
  labelOf: (i: number) => string,
  onPoint: (i: number | null) => void,
): PlotLook {
  const axis = axisLook(host);
  const color = resolvedColor(host, '--line-a');
  const labels = (plot: uPlot, splits: number[], _: number, spacePx: number): string[] => {
    const characters = Math.floor(Math.min(spacePx, plot.width / 3) / LABEL_CHARACTER_PX);
    return splits.map(labelOf).map((text) => (text.length > characters ? `${text.slice(0, characters - 1)}…` : text));
  };
  return {
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: false, y: false } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)] },
    padding: [8, 28, 0, 0],
    scales: {
      x: { time: false, range: [-0.5, bars - 0.5] },
      y: { range: (_, least, most) => rangeOf(least ?? 0, most ?? 0) },
    },
    axes: [
      { ...axis, grid: { show: false }, size: 24, space: NARROWEST_LABEL_PX, incrs: WHOLE_STEPS, values: labels },
      {
        ...axis,
        grid: { stroke: resolvedColor(host, '--line'), width: 1 },
        size: 62,
        space: 34,
        values: (_, splits) => splits.map(heightText),
      },
    ],
    series: [
      {},
      {
        fill: color,
        width: 0,
        points: { show: false },
        paths: uPlot.paths.bars!({ size: [bars > MANY_BARS ? 1 : 0.7, WIDEST_BAR_PX, 1] }),
      },
    ],
  };
}

/** Bars begin at 0. */
function rangeOf(least: number, most: number): uPlot.Range.MinMax {
  return least === 0 && most === 0 ? [0, 1] : [Math.min(0, least * 1.08), Math.max(0, most * 1.08)];
}

function heightText(height: number): string {
  const size = Math.abs(height);
  return size >= 1e15 || (size > 0 && size < 1e-4) ? height.toExponential(1) : SHORT.format(height);
}
