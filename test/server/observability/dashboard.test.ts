// One Prometheus often scrapes a source and its standby, whose zones, feeds and nodes have the same names.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { projectRoot } from '../../tidy/source-tree.ts';

interface Query {
  readonly expr: string;
  readonly legendFormat?: string;
}

const read = (file: string): string => readFileSync(join(projectRoot(), file), 'utf8');
const { panels } = JSON.parse(read('deploy/grafana/cairn.json')) as { panels: { targets?: Query[] }[] };
const { groups } = parse(read('deploy/prometheus/alerts.yml')) as { groups: { rules: Query[] }[] };
const CLUSTER_METRICS = read('test/surface/public-surface.txt').match(/(?<=^metric )\w+(?= label cluster_id$)/gm)!;
const NAMES_CLUSTER = /\b(?:cluster_id|instance)\b/;
const GROUPING = /\b(?:sum|min|max|avg|count|quantile)(?=[ (])(?: by \(.*?\))?|\bon \(.*?\)/g;

function assertKeepsClustersApart(expr: string): void {
  for (const [grouping] of expr.matchAll(GROUPING)) assert.match(grouping, NAMES_CLUSTER, expr);
}

test('no alert mixes the series of two clusters', () => {
  for (const { expr } of groups.flatMap(({ rules }) => rules)) assertKeepsClustersApart(expr);
});

test('no panel mixes the zones, feeds, triggers, standbys or nodes of two clusters', () => {
  const queries = panels
    .flatMap(({ targets = [] }) => targets)
    .filter(({ expr }) => /\bnode\b/.test(expr) || CLUSTER_METRICS.some((name) => expr.includes(name)));
  assert.ok(queries.length > 10);
  for (const { expr, legendFormat = '' } of queries) {
    assertKeepsClustersApart(expr);
    assert.match(legendFormat, NAMES_CLUSTER, expr);
  }
});
