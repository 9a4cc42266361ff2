/**
 * The files in the log's directory, see FORMAT.md. The names of `unfinished` ones end in `.new`. Only releases up to
 * 0.5.0 write a `reserve`.
 */
export type LogFileKind = 'segment' | 'spare' | 'reserve' | 'unfinished' | 'marker';

export interface LogFileName {
  readonly kind: LogFileKind;
  readonly number: number;
}

const DIGITS = 6;
const PATTERN = /^(\d{6,15})\.(log|spare|reserve|new|newest)$/;
const KINDS: Readonly<Record<string, LogFileKind>> = {
  log: 'segment',
  spare: 'spare',
  reserve: 'reserve',
  new: 'unfinished',
  newest: 'marker',
};

function path(directory: string, number: number, extension: string): string {
  return `${directory}/${String(number).padStart(DIGITS, '0')}.${extension}`;
}

export function segmentPath(directory: string, segment: number): string {
  return path(directory, segment, 'log');
}
export function sparePath(directory: string, number: number): string {
  return path(directory, number, 'spare');
}
export function unfinishedPath(directory: string, number: number): string {
  return path(directory, number, 'new');
}
export function markerPath(directory: string, segment: number): string {
  return path(directory, segment, 'newest');
}

/** Null for any other name. */
export function parseLogFileName(name: string): LogFileName | null {
  const match = PATTERN.exec(name);
  if (match === null) return null;
  return { number: Number(match[1]), kind: KINDS[match[2]!]! };
}
