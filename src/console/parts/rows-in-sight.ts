import type { RefObject } from 'preact';
import { useEffect, useState } from 'preact/hooks';

/** Rows beyond both edges, so that scrolling shows no gap. */
const SPARE_ROWS = 8;

/** The rows from `first` to before `last` that a scrolling box has to have in the document. */
export function useRowsInSight(
  box: RefObject<HTMLElement | null>,
  rows: number,
  rowPx: number,
): { first: number; last: number } {
  const [sight, setSight] = useState({ top: 0, height: 600 });
  useEffect(() => {
    const element = box.current!;
    const measure = (): void => setSight({ top: element.scrollTop, height: element.clientHeight });
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    element.addEventListener('scroll', measure, { passive: true });
    return () => {
      observer.disconnect();
      element.removeEventListener('scroll', measure);
    };
  }, []);
  const last = Math.min(rows, Math.ceil((sight.top + sight.height) / rowPx) + SPARE_ROWS);
  return { first: Math.min(last, Math.max(0, Math.floor(sight.top / rowPx) - SPARE_ROWS)), last };
}
