import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Group } from '../api/queries.ts';
import { compareJson } from '../json/order.ts';
import { shapeOf, shown } from './cells.ts';
import { GroupChart } from './group-chart.tsx';
import { directionOf, nextSort } from './paths.ts';
import { computationsOf, type Grouping, type QueryForm } from './query-form.ts';
import { JsonCell, ResultTable, type Column } from './result-table.tsx';

interface GroupTableViewProps {
  /** The aggregate that has made the groups. */
  readonly form: QueryForm;
  readonly groups: readonly Group[];
}

/** A click on a column sorts the returned groups in the browser. The chart follows the order of the table. */
export function GroupTableView({ form, groups }: GroupTableViewProps): JSX.Element {
  const [sort, setSort] = useState<readonly string[]>([]);
  const { heads, rows } = useMemo(() => layoutOf(form, groups), [form, groups]);
  const columns = heads.map((head): Column => ({
    ...head,
    direction: directionOf(sort, head.id),
    onSort: () => setSort(nextSort(sort, head.id)),
  }));
  const sorted = useMemo(() => {
    const i = columns.findIndex(({ direction }) => direction !== undefined);
    const sign = columns[i]?.direction === 'descending' ? -1 : 1;
    return i === -1 ? rows : [...rows].sort((a, b) => sign * compareJson(a[i]!, b[i]!));
  }, [rows, sort]);
  return (
    <>
      {form.groupBy.length > 0 && <GroupChart columns={columns} labelColumns={form.groupBy.length} rows={sorted} />}
      <ResultTable
        label="Groups"
        columns={columns}
        rows={sorted}
        order={sorted}
        renderCells={(row) => (
          <>
            {columns.map((column, i) => (
              <JsonCell key={column.id} json={row[i]} column={column} />
            ))}
          </>
        )}
      />
    </>
  );
}

/** Each row has the JSON of its cells: what it is grouped by, its count, and what is computed. */
function layoutOf(form: QueryForm, groups: readonly Group[]): { heads: Column[]; rows: string[][] } {
  const names = [...computationsOf(form).keys()];
  const rows = groups.map(({ by, count, values }) => [...by, count, ...names.map((name) => values.get(name)!)]);
  const titles = [
    ...form.groupBy.map((grouping, i) => ({ id: `by ${i}`, title: groupingTitle(grouping) })),
    ...['count', ...names].map((name) => ({ id: name, title: shown(name) })),
  ];
  return { heads: titles.map((title, i) => ({ ...title, ...shapeOf(rows.map((row) => row[i])) })), rows };
}

function groupingTitle({ path, by, size }: Grouping): string {
  const name = path === '' ? '(value)' : shown(path);
  return by === 'value' ? name : `${name} (${by === 'chars' ? 'first' : 'step'} ${size})`;
}
