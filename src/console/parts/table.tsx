import type { AriaAttributes, ComponentChildren, JSX } from 'preact';

interface TableHeadProps {
  /** The title of each column, and what its cells hold. Numbers are aligned to the right. */
  readonly columns: Readonly<Record<string, 'text' | 'number'>>;
  readonly children?: ComponentChildren;
}

export function TableHead({ columns, children }: TableHeadProps): JSX.Element {
  const cells = Object.entries(columns).map(([title, kind]) => (
    <th key={title} scope="col" class={kind}>
      {title}
    </th>
  ));
  return (
    <thead>
      <tr>
        {cells}
        {children}
      </tr>
    </thead>
  );
}

interface TableProps extends TableHeadProps, AriaAttributes {
  /** The table has a limited height, and also scrolls vertically. */
  readonly isShort?: boolean;
}

/** A table that scrolls horizontally, also by keyboard. The children are its rows. */
export function Table({ columns, isShort, children, ...label }: TableProps): JSX.Element {
  return (
    <div class={isShort ? 'scroll-x short-table' : 'scroll-x'} tabIndex={0} role="group" {...label}>
      <table>
        <TableHead columns={columns} />
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}
