// The README's comparisons with other stores. A table of docs/benchmarks.md has each of these figures too.
import { numberText, seriesText } from '../runner/report.js';
import { TABLES } from './contents.js';
import { NOT_MEASURED, type Find } from './markdown.js';

const RATES: readonly (readonly [label: string, figure: string, peer: string])[] = [
  ['Linearizable HTTP reads on three nodes', 'three-nodes-http-get', 'etcd'],
  ['Durable HTTP writes on three nodes', 'three-nodes-http-put', 'etcd'],
  [
    'Half reads and half updates (YCSB A) over HTTP, on one node with 3 million keys',
    'large-ycsb-a-mongodb',
    'MongoDB',
  ],
];

export function comparisonLines(find: Find): string[] {
  return [
    ...RATES.map(([label, name, peer]) => `- ${label}: ${rateText(find, name, peer)}`),
    `- The pause of writes after a crash of the leader: ${pauseText(find)}`,
    `- Through [Cairn's etcd port](docs/benchmarks.md#the-etcd-api): ${etcdPortText(find)}`,
  ];
}

function rateText(find: Find, name: string, peer: string): string {
  const figure = find(name);
  if (figure === undefined || figure.reference === null) return NOT_MEASURED;
  return `**${seriesText(figure.ours)}**, ${numberText(figure.value)} times the rate of ${peer}`;
}

function pauseText(find: Find): string {
  const figure = find('failover-kill');
  if (figure === undefined || figure.reference === null) return NOT_MEASURED;
  return `**${seriesText(figure.ours)}**, against ${seriesText(figure.reference)} with etcd`;
}

function etcdPortText(find: Find): string {
  const { lines } = TABLES['etcd-api']!;
  const ratios = lines.flatMap(([, name]) => find(name!)?.value ?? []);
  if (ratios.length < lines.length) return NOT_MEASURED;
  return `${numberText(Math.min(...ratios))} to ${numberText(Math.max(...ratios))} times the rate of etcd`;
}
