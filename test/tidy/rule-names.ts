import { lineOf } from './scan.ts';
import type { SourceTree } from './source-tree.ts';

const NAME = '[a-z0-9]+(?:-[a-z0-9]+)+';
const CITED = new RegExp(`\\b[Rr]ules?\\s+\`?(${NAME}(?:(?:,\\s+|\\s+and\\s+|\\s+or\\s+)${NAME})*)`, 'g');
const TITLE = /\btest\(\s*(['"`])(.*?)\1/gs;

/** The names that src/RULES.md lists. */
export function ruleNames(page: string): string[] {
  return [...page.matchAll(new RegExp(`^- \\*\\*(${NAME})\\*\\*: `, 'gm'))].map((match) => match[1]!);
}

/** Its examples are no rules of the product. */
const EXAMPLES = 'test/tidy/rules.test.ts';

/**
 * Names of rules in comments and titles that RULES.md does not list, and rules that no test's title
 * names. `scripts` are the titles of tests that are scripts in test/data.
 */
export function ruleNameViolations(tree: SourceTree, names: readonly string[], scripts: readonly string[]): string[] {
  const tested = new Set(scripts.flatMap(cited).map(({ name }) => name));
  const unknown = [...tree].flatMap(([file, source]) => {
    if (file === EXAMPLES) return [];
    for (const [, , title] of source.matchAll(TITLE)) for (const { name } of cited(title!)) tested.add(name);
    return cited(source)
      .filter(({ name }) => !names.includes(name))
      .map(
        ({ name, index }) => `${file}:${lineOf(source, index)} cites rule ${name}, which src/RULES.md does not list`,
      );
  });
  const untested = names.filter((name) => !tested.has(name));
  return [...unknown, ...untested.map((name) => `no test's title names rule ${name}`)];
}

function cited(text: string): { readonly name: string; readonly index: number }[] {
  // A citation may go on in the next line of a comment. Its length stays, so that places are right.
  const joined = text.replaceAll(/\n\s*(?:\*|\/\/) /g, (end) => ' '.repeat(end.length));
  return [...joined.matchAll(CITED)].flatMap(({ 1: list, index }) =>
    list!.split(/,\s+|\s+and\s+|\s+or\s+/).map((name) => ({ name, index })),
  );
}
