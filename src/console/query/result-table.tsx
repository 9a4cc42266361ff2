import type { JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Icon } from '../parts/icons.tsx';
import { useRowsInSight } from '../parts/rows-in-sight.ts';
import { cellOf, type ColumnShape } from './cells.ts';
import type { Direction } from './paths.ts';

export interface Column extends ColumnShape {
  readonly id: string;
  readonly title: string;
  readonly direction?: Direction | undefined;
  /** Missing: nobody can sort by this column. */
  readonly onSort?: () => void;
}

interface ResultTableProps<T> {
  readonly label: string;
  readonly columns: readonly Column[];
  readonly rows: readonly T[];
  /** The table scrolls to the top when this value changes. */
  readonly order: unknown;
  readonly renderCells: (row: T) => JSX.Element;
  /** A click anywhere in a row. The keyboard needs a link in its cells. */
  readonly onOpen?: (row: T) => void;
}

/** query.css knows this height. */
const ROW_PX = 32;
const WIDEST_TITLE = 36;
/** The padding of a cell, and the arrow beside a title. */
const SPARE_CHARACTERS = 4;
const ARROW_CHARACTERS = 2;

/** Any number of rows, of which only those in sight are in the document. So columns have fixed widths. */
export function ResultTable<T>({ label, columns, rows, order, renderCells, onOpen }: ResultTableProps<T>): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const { first, last } = useRowsInSight(box, rows.length, ROW_PX);
  useLayoutEffect(() => box.current!.scrollTo({ top: 0 }), [order]);
  const widths = columns.map(
    ({ title, characters }) =>
      Math.max(characters, Math.min(title.length, WIDEST_TITLE) + ARROW_CHARACTERS) + SPARE_CHARACTERS,
  );
  const open = (event: MouseEvent, row: T): void => {
    const isOnLink = event.target instanceof Element && event.target.closest('a') !== null;
    // A click that selects text does not open the row.
    if (!isOnLink && getSelection()?.isCollapsed !== false) onOpen?.(row);
  };
  return (
    <div ref={box} class="scroll-x result-table" role="group" aria-label={label} tabIndex={0}>
      <table
        class={onOpen === undefined ? '' : 'opens'}
        aria-label={label}
        aria-rowcount={rows.length + 1}
        style={{ minWidth: `${widths.reduce((sum, width) => sum + width)}ch` }}
      >
        <colgroup>
          {columns.map(({ id }, i) => (
            <col key={id} style={{ width: `${widths[i]}ch` }} />
          ))}
          <col />
        </colgroup>
        <thead>
          <tr aria-rowindex={1}>
            {columns.map((column) => (
              <ColumnHead key={column.id} column={column} />
            ))}
            <td aria-hidden="true" />
          </tr>
        </thead>
        <tbody>
          <tr key="above" class="gap" aria-hidden="true" style={{ height: `${first * ROW_PX}px` }} />
          {rows.slice(first, last).map((row, i) => (
            <tr key={first + i} aria-rowindex={first + i + 2} onClick={(event) => open(event, row)}>
              {renderCells(row)}
              <td aria-hidden="true" />
            </tr>
          ))}
          <tr key="below" class="gap" aria-hidden="true" style={{ height: `${(rows.length - last) * ROW_PX}px` }} />
        </tbody>
      </table>
    </div>
  );
}

function ColumnHead({ column }: { readonly column: Column }): JSX.Element {
  const { title, isNumeric, direction, onSort } = column;
  return (
    <th scope="col" class={isNumeric ? 'number' : ''} aria-sort={direction}>
      {onSort === undefined ? (
        title
      ) : (
        <button type="button" title={`Sort by ${title}`} onClick={onSort}>
          <bdi>{title}</bdi>
          <Icon name="chevron" size={12} />
        </button>
      )}
    </th>
  );
}

/** `json` undefined: the value has no such member. */
export function JsonCell({
  json,
  column,
}: {
  readonly json: string | undefined;
  readonly column: Column;
}): JSX.Element {
  if (json === undefined) return <td />;
  const { kind, text } = cellOf(json);
  return (
    <td class={`json-${kind}${column.isNumeric ? ' number' : ''}`} title={text}>
      {text}
    </td>
  );
}
