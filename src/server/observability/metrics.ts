import { Counter, Gauge, Registry, type Metric } from '@prometheus-io/client';
import type { Engine } from '../../storage/engine/engine.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { Log } from '../../storage/log/log.ts';
import { Durations, type FinishedSample, type Sample } from './durations.ts';
import { LOOP_DELAY_METRIC, type LoopDelaySummary } from './loop-delay.ts';
import { RequestMetrics, FIELD_NAMES, Traffic, type Protocol, type RequestOutcome } from './request-metrics.ts';

const REQUEST_HELP = {
  http: {
    requests: 'HTTP requests answered, by route and status',
    aborted: 'HTTP requests whose client disconnected before the response',
    duration: 'Seconds from receiving the headers of an HTTP request to its response, by route',
  },
  tcp: {
    requests: 'Requests of the binary protocol answered, by kind and error code; ok: without an error',
    aborted: 'Requests of the binary protocol whose client disconnected or gave up before the response',
    duration: 'Time from reading a request of the binary protocol to its last answer, by kind',
  },
  etcd: {
    requests: 'With --etcd-port: calls answered and streams opened, by kind and error code; ok: without an error',
    aborted: 'With --etcd-port: calls that were cancelled or passed their deadline before the response',
    duration: 'With --etcd-port: time from the headers of a call to its response, by kind',
  },
} as const;

export interface ObservedNode {
  readonly engine: Engine;
  readonly host: GroupHost;
  readonly log: Log;
}

/**
 * The metrics of a node. A request only changes typed arrays, which the library reads at each
 * scrape. Other modules add metrics through the methods of this class.
 */
export class Metrics {
  readonly registry = new Registry();
  readonly traffic = new Traffic();
  readonly http: RequestMetrics = this.addProtocol('http', Number);
  readonly #logWrites = new Durations();
  #logBytes = 0;
  #logRecords = 0;
  /** The names that `replaceNodeMetrics` has registered. */
  #ofNode: readonly string[] = [];

  constructor() {
    const partial = 'Server errors behind a successful status, such as a batch with failed keys or a broken stream';
    this.counter('cairn_partial_failures_total', partial, ['protocol', 'kind', 'code'], () =>
      this.traffic.series.flatMap(({ protocol, label: kind, partialFailures }) =>
        Array.from(partialFailures, ([code, value]) => ({ labels: { protocol, kind, code }, value })),
      ),
    );
    const failed = 'Transactions in which a comparison was false, and writes whose condition was false';
    this.counter('cairn_failed_comparisons_total', failed, ['protocol', 'kind'], () =>
      this.traffic.series
        .filter(({ label, failedComparisons }) => failedComparisons > 0 || label === 'txn')
        .map(({ protocol, label: kind, failedComparisons: value }) => ({ labels: { protocol, kind }, value })),
    );
    this.histogram('cairn_log_write_duration_seconds', 'Time that a synced write of the write-ahead log takes', () => [
      [{}, this.#logWrites],
    ]);
    this.counterOf('cairn_log_written_bytes_total', 'Bytes written to the write-ahead log', () => this.#logBytes);
    this.counterOf(
      'cairn_log_records_total',
      'Records written to the write-ahead log; divide by cairn_log_write_duration_seconds_count for records per sync',
      () => this.#logRecords,
    );
  }

  /** Adds the request metrics of a protocol. `statusOf` returns the HTTP status that an outcome stands for. */
  addProtocol(protocol: Protocol, statusOf: (outcome: RequestOutcome) => number): RequestMetrics {
    const requests = new RequestMetrics(protocol);
    const { kind, outcome } = FIELD_NAMES[protocol];
    const help = REQUEST_HELP[protocol];
    this.traffic.add(requests, statusOf);
    this.counter(`cairn_${protocol}_requests_total`, help.requests, [kind, outcome], () =>
      requests.all.flatMap(({ label, outcomes }) =>
        outcomes.map(([name, value]) => ({ labels: { [kind]: label, [outcome]: name }, value })),
      ),
    );
    this.counterOf(`cairn_${protocol}_aborted_total`, help.aborted, () =>
      requests.all.reduce((sum, { aborted }) => sum + aborted, 0),
    );
    this.histogram(`cairn_${protocol}_request_duration_seconds`, help.duration, () =>
      requests.all.map(({ label, durations }) => [{ [kind]: label }, durations]),
    );
    return requests;
  }

  /** Calls `register`, after removing the metrics that the previous `register` has added for a node that has closed. */
  replaceNodeMetrics(register: () => void): void {
    for (const name of this.#ofNode) this.registry.removeSingleMetric(name);
    const keptCount = this.registry.getMetricsAsArray().length;
    register();
    this.#ofNode = this.registry
      .getMetricsAsArray()
      .slice(keptCount)
      .map(({ name }) => name);
  }

  /** Counts one synced write of the log. */
  logWrite(durationMs: number, bytes: number, records: number): void {
    this.#logWrites.observe(durationMs);
    this.#logBytes += bytes;
    this.#logRecords += records;
  }

  /** Adds the metrics of the engine, the log, the Raft groups and the event loop. */
  observeNode({ engine, host, log }: ObservedNode, loopDelay: LoopDelaySummary): void {
    type Stat = Exclude<keyof ReturnType<Engine['stats']>, 'levels'>;
    const engineGauge = (name: string, help: string, stat: Stat): void =>
      this.gaugeOf(name, help, () => Number(engine.stats()[stat]));
    const engineCounter = (name: string, help: string, stat: Stat): void =>
      this.counterOf(name, help, () => Number(engine.stats()[stat]));
    engineGauge('cairn_memtable_bytes', 'Bytes used in the active memtable', 'memtableBytes');
    engineGauge('cairn_memtables_frozen', 'Memtables that wait for their flush', 'frozenMemtables');
    engineGauge('cairn_memtable_arena_bytes', 'Bytes allocated for all memtables', 'memtableArenaBytes');
    engineCounter('cairn_flushes_total', 'Tables written by flushes', 'flushedTables');
    engineCounter('cairn_flushed_bytes_total', 'Bytes written by flushes', 'flushedBytes');
    this.gauge('cairn_level_tables', 'Number of table files in each level of the LSM tree', ['level'], () =>
      engine.stats().levels.map(({ files }, level) => ({ labels: { level }, value: files })),
    );
    this.gauge('cairn_level_bytes', 'Bytes of table files in each level of the LSM tree', ['level'], () =>
      engine.stats().levels.map(({ bytes }, level) => ({ labels: { level }, value: bytes })),
    );
    engineCounter('cairn_compactions_total', 'Compactions finished', 'compactions');
    engineGauge('cairn_compaction_running', '1 while a compaction runs', 'compactionRunning');
    engineGauge(
      'cairn_compaction_backlog_tables',
      'Tables that wait for compaction: all tables in level 0, ' +
        'plus those by which level 1 exceeds its target size. At 12 or more, large writes are slowed down',
      'compactionBacklogTables',
    );
    engineCounter('cairn_compaction_read_bytes_total', 'Bytes read by compactions', 'compactionReadBytes');
    engineCounter('cairn_compaction_written_bytes_total', 'Bytes written by compactions', 'compactionWrittenBytes');
    engineGauge(
      'cairn_table_meta_bytes',
      'Approximate bytes of memory for indexes and filters of open tables',
      'tableMetaBytes',
    );
    engineGauge('cairn_block_cache_bytes', 'Bytes in the block cache', 'blockCacheBytes');
    engineCounter('cairn_block_cache_hits_total', 'Block reads answered by the cache', 'blockCacheHits');
    engineCounter('cairn_block_cache_misses_total', 'Block reads that went to the disk', 'blockCacheMisses');
    this.gaugeOf('cairn_log_bytes', 'Bytes of the write-ahead log on disk', () => log.sizeBytes);
    this.gaugeOf('cairn_log_segments', 'Files of the write-ahead log', () => log.segmentCount);
    this.gaugeOf(
      'cairn_unapplied_entries',
      'Writes that this node has accepted and not yet applied',
      () => host.unappliedEntries,
    );
    this.gauge(
      'cairn_groups',
      'Partitions by the role of this node in their Raft group; none: it has no replica',
      ['role'],
      () => {
        const roles = new Map<string, number>();
        for (const { role } of host.groups) roles.set(role, (roles.get(role) ?? 0) + 1);
        return [...roles].map(([role, value]) => ({ labels: { role }, value }));
      },
    );
    this.gaugeOf(
      'cairn_groups_without_leader',
      'Raft groups whose leader this node does not know',
      () => host.groups.filter((group) => host.leaderOf(group) === null).length,
    );
    this.gaugeOf('cairn_raft_term_max', 'The highest Raft term among the groups on this node', () =>
      Math.max(...host.groups.map((g) => g.raft.term)),
    );
    this.gaugeOf(
      'cairn_raft_lag_entries_max',
      'Committed entries that this node has not applied, in the group that lags most',
      () => Math.max(...host.groups.map(({ raft }) => raft.commitIndex - raft.appliedIndex)),
    );
    this.counterOf('cairn_snapshots_sent_total', 'Raft snapshots sent to other nodes', () => host.snapshots.sent);
    this.counterOf(
      'cairn_snapshots_received_total',
      'Raft snapshots received from other nodes',
      () => host.snapshots.received,
    );
    this.gauge('cairn_writes_refused', '1 while new writes are refused, by reason', ['reason'], () => {
      const refusal = host.proposing.trouble();
      return refusal === null ? [] : [{ labels: { reason: refusal.code }, value: 1 }];
    });
    const help = 'Delay of the event loop; the quantiles cover the last one to two minutes';
    this.#finished('summary', LOOP_DELAY_METRIC, help, () => loopDelay.samples());
  }

  gauge(
    name: string,
    help: string,
    labelNames: readonly string[],
    read: () => Iterable<Sample> | Promise<Iterable<Sample>>,
  ): void {
    new Gauge({
      name,
      help,
      labelNames: [...labelNames],
      registers: [this.registry],
      async collect(): Promise<void> {
        const samples = await read();
        this.reset();
        for (const { labels, value } of samples) this.set(labels, value);
      },
    });
  }

  counter(name: string, help: string, labelNames: readonly string[], read: () => Iterable<Sample>): void {
    new Counter({
      name,
      help,
      labelNames: [...labelNames],
      registers: [this.registry],
      collect(): void {
        this.reset();
        for (const { labels, value } of read()) this.inc(labels, value);
      },
    });
  }

  /** Adds a gauge without labels. */
  gaugeOf(name: string, help: string, read: () => number): void {
    this.gauge(name, help, [], () => [{ labels: {}, value: read() }]);
  }

  /** Adds a counter without labels. */
  counterOf(name: string, help: string, read: () => number): void {
    this.counter(name, help, [], () => [{ labels: {}, value: read() }]);
  }

  histogram(name: string, help: string, read: () => [labels: Record<string, string>, durations: Durations][]): void {
    this.#finished('histogram', name, help, () =>
      read().flatMap(([labels, durations]) => durations.samples(name, labels)),
    );
  }

  /** The Prometheus text format. */
  text(): Promise<string> {
    return this.registry.metrics();
  }

  /**
   * Registers a metric whose samples are already summed up. The classes Histogram and Summary of
   * the library only take single observations.
   */
  #finished(type: 'histogram' | 'summary', name: string, help: string, read: () => FinishedSample[]): void {
    const get = (): object => ({ name, help, type, values: read(), aggregator: 'sum' });
    this.registry.registerMetric({ name, help, get, reset() {} } as unknown as Metric);
  }
}
