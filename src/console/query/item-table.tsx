import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { columnsOf, MAX_COLUMNS } from '../../encoding/text/table-columns.ts';
import type { FoundItem } from '../api/queries.ts';
import { count } from '../parts/text.ts';
import { addressOf, go, type Route } from '../state/address.ts';
import { fieldsOf, shapeOf, shown, titleOf } from './cells.ts';
import { directionOf, nextSort, parsePathList, pathListText } from './paths.ts';
import type { QueryForm } from './query-form.ts';
import { JsonCell, ResultTable, type Column } from './result-table.tsx';

interface ItemTableProps {
  /** The query that has found the items. */
  readonly form: QueryForm;
  readonly items: readonly FoundItem[];
  readonly onSort: (sort: string) => void;
}

const WIDEST_KEY = 40;

/** A row for each key, and a column for each member of the values. The node does the sorting. */
export function ItemTable({ form, items, onSort }: ItemTableProps): JSX.Element {
  const sort = parsePathList(form.sort);
  const { rows, shapes, leftOut, keyCharacters } = useMemo(() => layoutOf(items, sort), [items]);
  const columns = shapes.map(({ path, ...shape }): Column => ({
    ...shape,
    id: `member ${path}`,
    title: titleOf(path),
    direction: directionOf(sort, path),
    onSort: () => onSort(pathListText(nextSort(sort, path))),
  }));
  // An item may hold a projected value. The editor gets only the key, and reads the whole value itself.
  const routeTo = (key: string): Route => ({ view: 'data', key, ...(form.at !== undefined && { at: form.at }) });
  return (
    <>
      <ResultTable
        label="Keys that match"
        columns={[{ id: 'key', title: 'Key', characters: keyCharacters, isNumeric: false }, ...columns]}
        rows={rows}
        order={form}
        onOpen={({ key, isText }) => isText && go(routeTo(key))}
        renderCells={({ key, isText, fields }) => (
          <>
            <th scope="row" title={shown(key)}>
              {isText ? <a href={addressOf(routeTo(key))}>{shown(key)}</a> : `base64: ${shown(key)}`}
            </th>
            {columns.map((column, i) => (
              <JsonCell key={column.id} json={fields.get(shapes[i]!.path)} column={column} />
            ))}
          </>
        )}
      />
      {leftOut > 0 && (
        <p class="note table-note">
          The table has the {MAX_COLUMNS} most frequent members, and leaves out {count(leftOut, 'other')}. Open a key to
          see its whole value.
        </p>
      )}
    </>
  );
}

function layoutOf(items: readonly FoundItem[], sort: readonly string[]) {
  const rows = items.map((item) => ({ ...item, fields: fieldsOf(item.value) }));
  const { paths, leftOut } = columnsOf(
    rows.map(({ fields }) => fields),
    sort.map((path) => path.replace(/^-/, '')),
  );
  const shapes = paths.map((path) => ({ path, ...shapeOf(rows.map(({ fields }) => fields.get(path))) }));
  const longestKey = items.reduce((most, { key, isText }) => Math.max(most, isText ? key.length : WIDEST_KEY), 0);
  return { rows, shapes, leftOut, keyCharacters: Math.min(WIDEST_KEY, longestKey) };
}
