import type { AccessCall, AccessChange } from '../checkers/access.ts';
import type { Restored } from '../checkers/backups.ts';
import type { NativeViews } from '../checkers/etcd/native-views.ts';
import type { Call, Operation, Outcome } from '../checkers/operation.ts';
import type { Scan } from '../checkers/scan.ts';
import type { Sighting } from '../checkers/sighting.ts';
import { sightingsOf } from '../checkers/sightings.ts';
import type { SchemaChange } from '../checkers/schemas.ts';
import type { StaleRead } from '../checkers/stale-reads.ts';
import {
  partsOf,
  settle,
  type Transaction,
  type TransactionCall,
  type TransactionOutcome,
} from '../checkers/transaction.ts';
import type { Watched } from '../checkers/watched.ts';
import type { ScanOutcome, ScanRange, StaleOutcome } from './cluster-client.ts';

interface Started<Subject> {
  readonly id: number;
  readonly client: number;
  readonly subject: Subject;
  readonly invoked: number;
}

export type StartedOperation = Started<{ readonly key: string; readonly call: Call }>;
export type StartedScan = Started<ScanRange>;
export type StartedStaleRead = Started<string>;
export type StartedTransaction = Started<TransactionCall>;

/** The requests of clients and their responses, in the form that the checkers read. */
export class ClientHistory {
  readonly scans: Scan[] = [];
  readonly staleReads: StaleRead[] = [];
  readonly watches: Watched[] = [];
  readonly schemaChanges: SchemaChange[] = [];
  readonly accessChanges: AccessChange[] = [];
  readonly accessCalls: AccessCall[] = [];
  readonly restored: Restored[] = [];
  /** In a run with the etcd keyspace, this removes etcd's keys from the results that the clients have seen. */
  etcdViews: NativeViews | null = null;
  /** Answers that were neither 'failed' nor 'unknown'. */
  answered = 0;
  readonly #nowMs: () => number;
  readonly #finished: Operation[] = [];
  readonly #open = new Map<number, StartedOperation>();
  readonly #transactions = new Map<number, Transaction>();
  #lastMicros = 0;
  #nextId = 1;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** All calls, answered or not. */
  get asked(): number {
    return this.#nextId - 1;
  }

  /**
   * All operations, including the parts of transactions. An unanswered operation is unknown, because it may still take
   * effect.
   */
  get operations(): Operation[] {
    return [
      ...this.#finished,
      ...[...this.#open.values()].map((started) => operation(started, { kind: 'unknown' }, Infinity)),
      ...this.transactions.flatMap(partsOf),
    ];
  }

  /** All transactions. An unanswered transaction counts as committed if a client has read one of its writes. */
  get transactions(): Transaction[] {
    return settle([...this.#transactions.values()], this.shown);
  }

  /** The values that somebody saw. */
  get shown(): Map<string, Sighting> {
    const { scans, restored, staleReads } = this;
    return sightingsOf({
      operations: this.#finished,
      scans: [...scans, ...restored],
      staleReads,
      transactions: [...this.#transactions.values()],
    });
  }

  get keys(): string[] {
    return [...new Set(this.operations.map(({ key }) => key))];
  }

  begin(client: number, key: string, call: Call): StartedOperation {
    const started = { id: this.#nextId++, client, subject: { key, call }, invoked: this.point() };
    this.#open.set(started.id, started);
    return started;
  }

  finish(started: StartedOperation, outcome: Outcome): void {
    this.#open.delete(started.id);
    const isOpen = outcome.kind === 'unknown';
    if (!isOpen && outcome.kind !== 'failed') this.answered++;
    this.#finished.push(operation(started, outcome, isOpen ? Infinity : this.point()));
  }

  beginTransaction(client: number, call: TransactionCall): StartedTransaction {
    const started = { id: this.#nextId++, client, subject: call, invoked: this.point() };
    this.#transactions.set(started.id, transaction(started, { kind: 'unknown' }, Infinity));
    return started;
  }

  finishTransaction(started: StartedTransaction, outcome: TransactionOutcome): void {
    if (outcome.kind === 'unknown') return;
    if (outcome.kind !== 'failed') this.answered++;
    this.#transactions.set(started.id, transaction(started, outcome, this.point()));
  }

  beginScan(client: number, range: ScanRange): StartedScan {
    return { id: this.#nextId++, client, subject: range, invoked: this.point() };
  }

  finishScan({ id, client, subject, invoked }: StartedScan, outcome: ScanOutcome): void {
    if (outcome.kind === 'failed') return;
    this.answered++;
    const { at, items, coveredTo: endKey } = outcome;
    const isLatest = subject.at === null;
    const { startKey } = subject;
    const scan = { id, client, startKey, endKey, at, isLatest, items, invoked, returned: this.point() };
    this.scans.push(this.etcdViews?.scan(scan) ?? scan);
  }

  addWatches(watches: readonly Watched[]): void {
    for (const watch of watches) this.watches.push(this.etcdViews?.watch(watch) ?? watch);
  }

  beginStaleRead(client: number, key: string): StartedStaleRead {
    return { id: this.#nextId++, client, subject: key, invoked: this.point() };
  }

  finishStaleRead({ id, client, subject: key, invoked }: StartedStaleRead, outcome: StaleOutcome): void {
    if (outcome.kind === 'failed') return;
    this.answered++;
    const { stalenessMs } = outcome;
    const found = outcome.kind === 'absent' ? null : { value: outcome.value, revision: outcome.revision };
    const historyFloorMs = outcome.kind === 'absent' ? (outcome.historyFloorMs ?? 0) : 0;
    this.staleReads.push({ id, client, key, found, stalenessMs, historyFloorMs, invoked, returned: this.point() });
  }

  /** Returns a strictly increasing time in microseconds, which orders operations even within one scheduler event. */
  point(): number {
    this.#lastMicros = Math.max(Math.round(this.#nowMs() * 1000), this.#lastMicros + 1);
    return this.#lastMicros;
  }
}

function operation({ id, client, subject, invoked }: StartedOperation, outcome: Outcome, returned: number): Operation {
  return { id, client, ...subject, outcome, invoked, returned };
}

function transaction(
  { id, client, subject: call, invoked }: StartedTransaction,
  outcome: TransactionOutcome,
  returned: number,
): Transaction {
  return { id, client, call, outcome, invoked, returned };
}
