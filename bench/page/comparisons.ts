// The README's comparisons with other stores. Each range covers all lines of a table of docs/benchmarks.md.
import { roundedText } from '../runner/report.ts';
import { median } from '../runner/statistics.ts';
import { TABLES } from './contents.ts';
import { NOT_MEASURED, type Find } from './markdown.ts';

export function comparisonLines(find: Find): string[] {
  const ratios = (table: string, peer: string): string => rangeText(find, table, peer);
  return [
    `- [HTTP and binary calls](docs/benchmarks.md#a-small-store): ${ratios('etcd', 'etcd')}`,
    `- [Cairn's etcd port](docs/benchmarks.md#the-etcd-api): ${ratios('etcd-api', 'etcd')}`,
    `- [YCSB on 3 million keys](docs/benchmarks.md#a-large-store): ${ratios('large', 'MongoDB')}`,
    `- [Updates and appends](docs/benchmarks.md#updates-and-appends): ${ratios('mongodb', 'MongoDB')}`,
    `- Pause after the leader crashes: ${pauseText(find, 'failover-kill')}`,
    `- Pause after the leader freezes: ${pauseText(find, 'failover-freeze')}`,
  ];
}

function rangeText(find: Find, table: string, peer: string): string {
  const { peers, lines } = TABLES[table]!;
  const names = lines.flatMap(([, ...figures]) => figures[peers.indexOf(peer)] ?? []);
  const ratios = names.flatMap((name) => find(name)?.value ?? []);
  if (ratios.length < names.length) return NOT_MEASURED;
  return `**${roundedText(Math.min(...ratios))} to ${roundedText(Math.max(...ratios))} times** the rate of ${peer}`;
}

function pauseText(find: Find, name: string): string {
  const figure = find(name);
  if (figure === undefined || figure.reference === null) return NOT_MEASURED;
  const [ours, etcd] = [figure.ours, figure.reference].map(({ rounds }) => roundedText(median(rounds)));
  return `**${ours} ms**, against ${etcd} ms with etcd`;
}
