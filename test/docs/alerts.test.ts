import assert from 'node:assert/strict';
import test from 'node:test';
import { parse } from 'yaml';
import { read, tableRows } from './pages.ts';

interface Rules {
  readonly groups: readonly { readonly rules: readonly { alert: string; labels: { severity: string } }[] }[];
}

test('alerts.md has one row for each alert, under its severity and with what to do', () => {
  const { groups } = parse(read('deploy/prometheus/alerts.yml')) as Rules;
  const alerts = groups.flatMap(({ rules }) => rules.map(({ alert, labels }) => `\`${alert}\` ${labels.severity}`));
  const page = read('docs/operate/alerts.md');
  const severityOf = (name: string) =>
    page.indexOf(`| ${name} |`) < page.indexOf('## Warnings') ? 'critical' : 'warning';
  const rows = tableRows('docs/operate/alerts.md').filter(([name]) => name!.startsWith('`Cairn'));
  assert.deepEqual(rows.map(([name]) => `${name!} ${severityOf(name!)}`).toSorted(), alerts.toSorted());
  for (const [name, cause, remedy] of rows) assert.ok(cause && remedy, `${name!} lacks its cause or its remedy`);
});
