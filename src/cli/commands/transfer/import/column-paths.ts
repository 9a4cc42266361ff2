// Where the cells of a row go in its value. A user who types `address.city` for a column will type
// the same in a query, where a dot goes into an object. So that column is nested, and with it the
// other columns of `address`. Any other column is a member with the name that the header has.
import { pointerTo } from '../../../../encoding/json/pointer.ts';
import { columnOf, nameList } from '../table/layout.ts';
import type { Source } from './format.ts';

export type Path = readonly string[];
/** Makes JSON text from the cells of a row. */
export type RowJson = (cells: readonly string[]) => string;

/** The path of each column. `typed` are the names in --key, --text, --json and --columns. */
export function columnPaths(names: readonly string[], typed: readonly string[], { warn }: Source): Path[] {
  const objects = new Set<string>();
  for (const path of typed) {
    const name = names[columnOf(names, path)];
    if (name === undefined || path.startsWith('/')) continue;
    if (name.includes('.')) objects.add(name.split('.')[0]!);
    if (name !== path.trim()) {
      warn(
        `case ${name}`,
        `the column that you named ${nameList([path])} is stored as ${nameList([name])}, as in the header. ` +
          'Queries need that spelling',
      );
    }
  }
  return names.map((name) => {
    const path = name.split('.');
    if (path.length === 1) return path;
    // A member can't hold both a cell and an object.
    const isTaken = names.some((other) => name.startsWith(`${other}.`));
    const canNest = !isTaken && !path.includes('');
    if (objects.has(path[0]!) && canNest && !typed.includes(pointerTo([name]))) {
      const remedy = `To keep the dot in the name, write ${pointerTo([name])} in --key, --text, --number or --json`;
      warn('nested', `${nameList([name])} is stored within the object ${nameList([path[0]!])}. ${remedy}`);
      return path;
    }
    const remedy = canNest ? `. To nest it, pass --text ${nameList([name])}, or --json for a column of numbers` : '';
    if (!typed.includes(pointerTo([name]))) warn('dotted', dottedNameWarning(name) + remedy);
    return [name];
  });
}

export function dottedNameWarning(name: string): string {
  return `${nameList([name])} is one member with a dot in its name. Queries and indexes find it as ${pointerTo([name])}`;
}

/** Joins members to an object. No path may be the start of another path. */
export function objectJson(members: readonly (readonly [Path, RowJson])[]): RowJson {
  const parts = [...new Set(members.map(([path]) => path[0]!))].map((name) => {
    const below = members.filter(([path]) => path[0] === name).map(([path, json]) => [path.slice(1), json] as const);
    const [rest, json] = below[0]!;
    return { label: `${JSON.stringify(name)}:`, json: rest.length === 0 ? json : objectJson(below) };
  });
  return (cells) => `{${parts.map(({ label, json }) => label + json(cells)).join(',')}}`;
}
