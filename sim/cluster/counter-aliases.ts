/** The name of a coverage counter, and its name in release 0.3.0 if that differs. Programs read both from `--json`. */
export function withAlias(name: string): string[] {
  const alias = name
    .replace(/^failpoint /, 'place ')
    .replace(/^fault at /, 'struck ')
    .replace(/^faults at failpoints$/, 'strikes at failpoints');
  return alias === name ? [name] : [name, alias];
}
