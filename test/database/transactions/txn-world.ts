import assert from 'node:assert/strict';
import type { Host } from '../../../sim/cluster/host.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { Compare, Outcome, Txn, TxnOperation } from '../../../src/database/commands/command.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { plainPut } from '../../../src/database/commands/put.ts';
import { write } from '../../../sim/writing.ts';

export const PARTITIONS = 8;

/** A short way to write down a transaction: `if` compares revisions, 0 for absent. */
export interface Wish {
  readonly if?: Readonly<Record<string, number>>;
  readonly get?: readonly string[];
  readonly put?: Readonly<Record<string, unknown>>;
  readonly delete?: readonly string[];
  readonly otherwise?: readonly string[];
  readonly ttlSeconds?: number;
}

/** Three nodes with several partitions, in which only the test causes faults. */
export class TxnWorld extends StagedCluster {
  constructor(seed: number, nodes: 1 | 3 | 5 = 3, limits = ROOMY) {
    super(seed, { nodes, groups: PARTITIONS, limits });
  }

  get nodes(): readonly Host[] {
    return this.cluster.hosts;
  }

  serviceOf(host: Host): Service {
    return host.running!.node.service;
  }

  /** One key in each of so many partitions. */
  keysApart(count: number): string[] {
    return Array.from({ length: count }, (_, partition) => this.keysOf(partition, 1)[0]!);
  }

  txn(host: Host, wish: Wish): Promise<Outcome> {
    return write(this.serviceOf(host), txnOf(wish));
  }

  /** Reads all keys at one read timestamp. */
  async read(host: Host, keys: readonly string[]): Promise<unknown[]> {
    const { versions } = await this.serviceOf(host).multiGet(
      keys.map((key) => Buffer.from(key)),
      { at: 0 },
    );
    return versions.map((version) => (version === null ? null : JSON.parse(Buffer.from(version.value).toString())));
  }

  /** What is left of transactions on all nodes. */
  get leftovers(): number {
    return this.nodes.reduce((sum, { running }) => {
      const records = running?.node.transactions.records;
      return sum + (records === undefined ? 0 : records.intentCount + records.commitRecordCount);
    }, 0);
  }

  async settle(): Promise<void> {
    await this.until('no lock and no decision is left', () => this.leftovers === 0, 20_000);
  }
}

export function txnOf(wish: Wish): Txn {
  const compares = Object.entries(wish.if ?? {}).map(([key, revision]): Compare => ({
    target: 'revision',
    key: keyOf(key),
    operator: '=',
    revision,
  }));
  const success: TxnOperation[] = [
    ...(wish.get ?? []).map((key) => ({ kind: 'get', key: keyOf(key) }) as const),
    ...Object.entries(wish.put ?? {}).map(([key, value]) => {
      const put = plainPut(keyOf(key), Buffer.from(JSON.stringify(value)));
      return { ...put, expiry: { ttlSeconds: wish.ttlSeconds ?? 0, expiresAtMs: 0 }, condition: null };
    }),
    ...(wish.delete ?? []).map((key) => ({ kind: 'delete', key: keyOf(key), condition: null }) as const),
  ];
  const failure = (wish.otherwise ?? []).map((key) => ({ kind: 'get', key: keyOf(key) }) as const);
  return { kind: 'txn', compares, success, failure };
}

function keyOf(key: string): Key {
  return hashKey(Buffer.from(key), PARTITIONS);
}

/** The answer of a transaction that must not fail. */
export function answered(outcome: Outcome): Exclude<Outcome, CairnError> {
  if (outcome instanceof CairnError) assert.fail(`${outcome.code}: ${outcome.message}`);
  return outcome;
}
