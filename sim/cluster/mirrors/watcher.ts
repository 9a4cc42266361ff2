import { CairnError } from '../../../src/base/errors.ts';
import { recordPayloadStart } from '../../../src/storage/lsm/record.ts';
import type { Node } from '../../../src/server/node/node.ts';
import type { Change } from '../../../src/database/watch/change.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { SHOWS_THE_SOURCE, type Span, type Watched } from '../../checkers/mirrors/mirrors.ts';
import type { KeyEvent } from '../../checkers/mirrors/source-history.ts';
import { rangeOf, readAll, textOf, type Clients, type ClientWorld } from './clients.ts';
import type { Site } from './site.ts';

/** A client that follows some prefixes, and resumes with `since` at whichever site it comes to. */
export class Watcher {
  /** The watcher has all changes up to this revision. With 0 it starts with an initial snapshot. */
  since = 0;
  readonly #world: ClientWorld;
  readonly #clients: Clients;
  readonly #prefixes: readonly string[];
  readonly #withPrevious: boolean;

  constructor(world: ClientWorld, clients: Clients, prefixes: readonly string[], withPrevious: boolean) {
    this.#world = world;
    this.#clients = clients;
    this.#prefixes = prefixes;
    this.#withPrevious = withPrevious;
  }

  /** Watches one node of the site for `lastsMs`, or until the watch fails. */
  async watch(site: Site, lastsMs: number): Promise<void> {
    const stop = new AbortController();
    const follow = (node: Node): Promise<void> =>
      this.#follow(site, node, stop.signal).catch((error: unknown) => {
        if (error instanceof CairnError && error.code === 'history_gone' && !stop.signal.aborted) this.since = 0;
        throw error;
      });
    await this.#clients.ask(site, follow, lastsMs);
    stop.abort();
  }

  async #follow(site: Site, { service, mirror }: Node, stop: AbortSignal): Promise<void> {
    const { checker, scheduler, reached } = this.#world;
    const { since } = this;
    const invokedMs = scheduler.nowMs;
    const what = `the watch of ${service.nodeId} from ${invokedMs.toFixed(0)} ms`;
    const covers = (key: string): boolean => this.#prefixes.some((prefix) => key.startsWith(prefix));
    const ranges = this.#prefixes.map(rangeOf);
    const first = mirror.role.state;
    const span = (): Span => [first, mirror.role.state];
    const watch = await service.openWatch({ ranges, since, withState: since === 0, withPrevious: this.#withPrevious });
    const place = (): string => (mirror.status().role === 'source' ? 'source' : 'mirror');
    try {
      if (watch.state !== null) {
        const items = await readAll(watch.state, 20);
        const times = { invokedMs, returnedMs: scheduler.nowMs, stalenessMs: Infinity, isLinearizable: false };
        const bounds = { minRevision: 0, maxRevision: place() === 'mirror' ? site.markFor(mirror) : Infinity };
        checker.answered(
          { what, span: span(), ...times, ...bounds },
          { kind: 'snapshot', revision: watch.from, covers, items },
        );
        reached.count(`states of a watch of a ${place()}`);
      }
      const from = since || watch.from;
      const watched: Watched = { what, covers, from, upTo: from, events: [], span: span() };
      checker.watching(watched);
      stop.addEventListener('abort', () => watch.close());
      while (!stop.aborted) {
        this.since = watched.upTo;
        const event = await watch.next();
        if (event === null) return;
        watched.span = span();
        if (event.kind === 'progress') watched.upTo = Math.max(watched.upTo, event.revision);
        if (event.kind !== 'changes') continue;
        this.#take(watched, event.changes, event.isWhole);
        for (const { kind } of event.changes) reached.count(`watch of a ${place()} told ${kind}`);
      }
    } finally {
      watch.close();
    }
  }

  #take(watched: Watched, changes: readonly Change[], isWhole: boolean): void {
    const { revision } = changes[0]!;
    if (revision <= watched.upTo) {
      const problem = `${watched.what} tells a change @${revision} after it has told all up to ${watched.upTo}`;
      throw new InvariantViolation(SHOWS_THE_SOURCE, problem);
    }
    watched.events.push(...changes.map((change) => this.#eventOf(change)));
    watched.upTo = changes.at(-1)!.revision - (isWhole ? 0 : 1);
  }

  #eventOf({ kind, revision, bytes, keyStart, keyLength, recordStart, recordLength, previous }: Change): KeyEvent {
    const start = kind === 'put' ? recordPayloadStart(bytes, recordStart, recordLength) : null;
    return {
      kind,
      key: textOf(bytes, keyStart, keyLength),
      revision,
      value: start === null ? null : textOf(bytes, start, recordStart + recordLength - start),
      previous: this.#withPrevious ? (previous?.revision ?? 0) : undefined,
    };
  }
}
