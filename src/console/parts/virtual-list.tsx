import type { HTMLAttributes, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { useRowsInSight } from './rows-in-sight.ts';

interface VirtualListProps<T> {
  readonly items: readonly T[];
  readonly rowPx: number;
  readonly render: (item: T, index: number) => JSX.Element;
  /** This row is kept in sight. */
  readonly active?: number;
  readonly look?: string;
  readonly attributes?: HTMLAttributes<HTMLDivElement>;
  /** The last rows are in sight. */
  readonly onEnd?: () => void;
}

/** Shows any number of rows of one height. Only those in sight are in the document. */
export function VirtualList<T>(props: VirtualListProps<T>): JSX.Element {
  const { items, rowPx, render, active = -1, look = '', attributes = {}, onEnd } = props;
  const box = useRef<HTMLDivElement>(null);
  const { first, last } = useRowsInSight(box, items.length, rowPx);
  useEffect(() => {
    const element = box.current!;
    if (active < 0) return;
    const top = active * rowPx;
    if (top < element.scrollTop) element.scrollTop = top;
    else if (top + rowPx > element.scrollTop + element.clientHeight)
      element.scrollTop = top + rowPx - element.clientHeight;
  }, [active, rowPx]);
  const isAtEnd = last >= items.length;
  useEffect(() => {
    if (isAtEnd) onEnd?.();
  }, [isAtEnd, items.length, onEnd]);
  return (
    <div ref={box} {...attributes} class={`virtual-list ${look}`}>
      <div role="presentation" style={{ height: `${items.length * rowPx}px`, position: 'relative' }}>
        <div role="presentation" style={{ transform: `translateY(${first * rowPx}px)` }}>
          {items.slice(first, last).map((item, i) => render(item, first + i))}
        </div>
      </div>
    </div>
  );
}
