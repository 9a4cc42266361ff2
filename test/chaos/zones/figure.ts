/** A measured value, and the most that Cairn promises for it. */
export interface Figure {
  readonly what: string;
  readonly value: number;
  readonly limit: number;
  readonly unit: 's' | 'round trips';
  readonly note: string;
}

export function isMissed({ value, limit }: Figure): boolean {
  return !(value <= limit);
}

export function lineOf(figure: Figure): string {
  const { what, value, limit, unit, note } = figure;
  const verdict = `${isMissed(figure) ? 'ABOVE' : 'at most'} ${limit}`;
  return `  ${what.padEnd(41)} ${`${value.toFixed(2)} ${unit}`.padEnd(17)} ${verdict.padEnd(12)} ${note}`;
}
