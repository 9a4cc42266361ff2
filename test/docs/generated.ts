// The reference pages whose tables come from the code. `npm run docs` writes them, and a test compares them.
import assert from 'node:assert/strict';
import type { OptionDefinition } from '../../src/server/config/option-definition.ts';
import { OPTIONS } from '../../src/server/config/options.ts';
import { describeNode } from '../surface/running-node.ts';
import { read } from './pages.ts';

/** The text above this line of a page is written by hand. */
const MARK = '<!-- `npm run docs` generates the rest of this page from the code. -->\n';

const TABLES: Readonly<Record<string, () => string | Promise<string>>> = {
  'docs/reference/options.md': optionTable,
  'docs/reference/metrics.md': metricTable,
};

export const GENERATED_PAGES: readonly string[] = Object.keys(TABLES);

/** The whole text that the page should have. */
export async function generate(page: string): Promise<string> {
  const [head, rest] = read(page).split(MARK);
  assert.ok(rest !== undefined, `${page}: expected the line ${MARK}`);
  return `${head!}${MARK}\n${await TABLES[page]!()}`;
}

function optionTable(): string {
  const options: readonly OptionDefinition[] = Object.values(OPTIONS);
  const rows = options.map(({ flag, repeatedFlag = flag, placeholder, defaultText, help }) => {
    // A default that is no value of its own stands at the end of the help.
    const [, meaning = help, described = ''] = /^(.*) \(default: (.*)\)$/.exec(help) ?? [];
    const usage = `--${repeatedFlag} ${placeholder}`.trim();
    return [`\`${usage}\``, defaultText === '' ? prose(described) : `\`${defaultText}\``, prose(meaning)];
  });
  return table(['option', 'default', 'meaning'], rows);
}

async function metricTable(): Promise<string> {
  const { metrics } = await describeNode();
  const rows = metrics
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, type, labels, help }) => {
      const own = labels.filter((label) => label !== 'le');
      return [`\`${name}${own.length === 0 ? '' : `{${own.join(',')}}`}\``, type, prose(help)];
    });
  return table(['metric and its labels', 'type', 'meaning'], rows);
}

/** Sets the flags and the names of metrics in a help text as code. */
function prose(help: string): string {
  return help.replace(/`[^`]*`|(--[a-z-]+|\bcairn_\w+|https:\/\/[\w.]+)/g, (whole, name?: string) =>
    name === undefined ? whole : `\`${name}\``,
  );
}

function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`)
    .join('');
}
