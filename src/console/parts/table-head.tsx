import type { ComponentChildren, JSX } from 'preact';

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
