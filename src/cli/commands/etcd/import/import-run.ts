// One run of `cairn etcd import`. A run stores no checkpoint. It begins by comparing all keys, so it continues after
// any interruption. Following only reduces the work of `--finish`, which compares all keys itself.

import { setTimeout as sleep } from 'node:timers/promises';
import { ConflictError } from '../../../../client/errors.ts';
import { NO_LEASE } from '../../../../database/commands/etcd/layout.ts';
import { EVENT_TYPE, type Event } from '../../../../encoding/codec/etcd-messages.ts';
import { say, type Terminal } from '../../../terminal/output.ts';
import { startProgress } from '../../../terminal/progress.ts';
import { throwUnless } from '../keyspace-calls.ts';
import { applyEvents, copyKeys, copyLeases, dropLeases, listLeases } from './copy.ts';
import { sourcePages } from './source-pages.ts';
import { CompactedError, type EtcdSource } from './source.ts';
import { quotedKey, type Target } from './target.ts';

const POLL_MS = 1000;
const REPORT_MS = 10_000;
const CATCH_UP_TIMEOUT_MS = 60_000;
const STAYS_CLOSED =
  'The keyspace stays closed to clients until the import has finished. Stop all clients of etcd, ' +
  'and run the same command again';

export type Imported = Readonly<Record<'keys' | 'leases' | 'sourceRevision' | 'revision', number>>;

export class ImportRun {
  readonly #terminal: Terminal;
  readonly #source: EtcdSource;
  readonly #target: Target;
  /** The source's revision up to which the target has all changes. Null during a copy. */
  #revision: number | null = null;
  #reportedMs = performance.now();

  constructor(terminal: Terminal, source: EtcdSource, target: Target) {
    this.#terminal = terminal;
    this.#source = source;
    this.#target = target;
  }

  /** Resolves when another run has replaced this run. The caller must then close the source. */
  async follow(): Promise<void> {
    await this.#begin();
    const ended = new AbortController();
    try {
      await Promise.race([this.#copyAndWatch(), this.#poll(ended.signal)]);
    } catch (error) {
      throwUnless('import_replaced', error);
    } finally {
      ended.abort();
    }
  }

  /** Opens the keyspace, unless a client has written to the source meanwhile. */
  async finish(): Promise<Imported> {
    await this.#begin();
    await dropLeases(this.#target);
    const copiedRevision = await this.#copy({ verifies: true });
    const leases = await copyLeases(this.#source, this.#target);
    const { keys, revision: sourceRevision } = await this.#source.count();
    await this.#applyExpiries(copiedRevision, sourceRevision);
    const found = await this.#target.count();
    if (found !== keys) throw conflict(`the copy differs from etcd: etcd has ${keys} keys, and Cairn has ${found}`);
    // Counting a large target takes time, in which a forgotten client may have written to the source.
    await this.#applyExpiries(sourceRevision, await this.#source.revision());
    return { keys, leases, sourceRevision, revision: await this.#target.open(sourceRevision) };
  }

  /** The reads come first, so that a missing right or too many leases leave the target unchanged. */
  async #begin(): Promise<void> {
    const { keys, revision } = await this.#source.count();
    const { length } = await listLeases(this.#source);
    const { clusterId } = this.#source;
    await this.#target.begin(clusterId, revision);
    say(this.#terminal, `the etcd cluster ${clusterId} has ${keys} keys and ${length} leases at revision ${revision}`);
  }

  /** Resolves with the revision before the first page. The events after that revision complete the copy. */
  async #copy({ verifies = false } = {}): Promise<number> {
    const { keys, revision } = await this.#source.count();
    const progress = startProgress(this.#terminal, 'import', keys);
    const onPage = (done: number): void => {
      progress.update(done);
      if (this.#terminal.stderr.isTTY !== true) this.#reportIfDue(`at key ${done} of ${keys}`);
    };
    const pages = sourcePages((request) => this.#source.call('Range', request));
    const counts = await copyKeys(pages, this.#target, { verifies, onPage }).finally(() => progress.stop());
    say(this.#terminal, `compared ${counts.compared} keys: wrote ${counts.written}, deleted ${counts.deleted}`);
    return revision;
  }

  async #copyAndWatch(): Promise<never> {
    for (;;) {
      this.#revision = await this.#copy();
      say(
        this.#terminal,
        "following etcd. To switch to Cairn, stop etcd's clients, and run the same command with --finish",
      );
      try {
        for await (const { events, revision } of this.#source.watch(this.#revision)) {
          await applyEvents(events, this.#target);
          this.#revision = revision;
        }
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
        this.#revision = null;
        say(this.#terminal, `${error.message}, so all keys are compared again`);
      }
    }
  }

  /** An idle watch would notice neither a dead connection nor another run. */
  async #poll(signal: AbortSignal): Promise<never> {
    for (;;) {
      await sleep(POLL_MS, undefined, { signal });
      await this.#target.checkRun();
      const newest = await this.#source.revision();
      const reached = this.#revision;
      if (reached !== null)
        this.#reportIfDue(`copied up to revision ${reached}, ${Math.max(0, newest - reached)} revisions behind etcd`);
    }
  }

  /** Leases still expire after their clients have stopped. Each revision of etcd has at least one event. */
  async #applyExpiries(after: number, upTo: number): Promise<void> {
    if (upTo <= after) return;
    try {
      for await (const changes of this.#source.watch(after, { prevKv: true, timeoutMs: CATCH_UP_TIMEOUT_MS })) {
        const write = changes.events.find((event) => !mayBeExpiry(event));
        if (write) throw conflict(`etcd is still receiving writes: ${quotedKey(write.kv.key)} has changed`);
        const counted = changes.events.filter(({ kv }) => kv.modRevision <= upTo);
        await applyEvents(counted, this.#target);
        if (changes.revision >= upTo) return;
      }
    } catch (error) {
      throw error instanceof CompactedError
        ? conflict(`${error.message}, so the import cannot check that no write was missed`)
        : error;
    }
  }

  #reportIfDue(text: string): void {
    if (performance.now() - this.#reportedMs < REPORT_MS) return;
    this.#reportedMs = performance.now();
    say(this.#terminal, text);
  }
}

/** Deletes the keys and leases of an unfinished import, and opens the empty keyspace. */
export async function abortImport(target: Target): Promise<void> {
  await target.beginAbort();
  await dropLeases(target);
  await copyKeys([], target);
  await target.open(0);
}

function mayBeExpiry({ type, prevKv }: Event): boolean {
  return type === EVENT_TYPE.delete && (prevKv?.lease ?? NO_LEASE) !== NO_LEASE;
}

function conflict(problem: string): ConflictError {
  return new ConflictError('precondition_failed', `${problem}. ${STAYS_CLOSED}`, 'refused');
}
