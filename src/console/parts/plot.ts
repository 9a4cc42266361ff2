import type { RefObject } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { settings } from '../state/settings.ts';

export type PlotLook = Omit<uPlot.Options, 'width' | 'height'>;

/**
 * Draws into the element that gets the returned reference, in the size that the style sheet gives
 * it. The plot is made anew when `lookOf` or the colors change.
 */
export function usePlot(
  lookOf: (host: HTMLElement) => PlotLook,
  data: uPlot.AlignedData,
): RefObject<HTMLDivElement | null> {
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const latest = useRef(data);
  latest.current = data;
  useEffect(() => {
    const element = host.current!;
    const size = (): { width: number; height: number } => ({
      width: element.clientWidth,
      height: element.clientHeight,
    });
    const draw = (): void => {
      plot.current?.destroy();
      plot.current = new uPlot({ ...lookOf(element), ...size() }, latest.current, element);
    };
    draw();
    const observer = new ResizeObserver(() => plot.current?.setSize(size()));
    observer.observe(element);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    scheme.addEventListener('change', draw);
    return () => {
      observer.disconnect();
      scheme.removeEventListener('change', draw);
      plot.current?.destroy();
      plot.current = null;
    };
  }, [settings.theme.value, lookOf]);
  useEffect(() => plot.current?.setData(data), [data]);
  return host;
}

/** What all axes have in common. */
export function axisLook(host: HTMLElement): uPlot.Axis {
  return {
    stroke: resolvedColor(host, '--muted'),
    font: `11px ${getComputedStyle(host).fontFamily}`,
    ticks: { show: false },
  };
}

/** A canvas can't use variables of the style sheet. */
export function resolvedColor(host: HTMLElement, name: string): string {
  const probe = document.createElement('i');
  probe.style.color = `var(${name})`;
  host.append(probe);
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}
