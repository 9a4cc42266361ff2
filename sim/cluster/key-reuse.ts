import { CairnError } from '../../src/base/errors.ts';
import type { Prng } from '../prng.ts';
import type { Command, Outcome } from '../../src/database/commands/command.ts';
import { withRetry } from '../../src/database/writes/idempotency/idempotency-keys.ts';
import { deletionOf, putOf, write } from '../writing.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { OperatorCalls } from './operator-calls.ts';
import type { Reached } from './reached.ts';
import type { SimCluster } from './sim-cluster.ts';

const TIMEOUT_MS = 1_000;
const LONGEST_PAUSE_MS = 300;
const KINDS = ['put', 'patch', 'delete', 'batch', 'txn'] as const;
const REQUESTS_OF_KEY = 3;
const KEYS_OF_BATCH = 4;
/** How many idempotency keys are sent again at the end, and how many attempts each gets. */
const REPEATED_KEYS = 12;
const LAST_ATTEMPTS = 3;

export interface KeyReuseOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
}

interface Request {
  readonly kind: (typeof KINDS)[number];
  readonly key: string;
}

/** An idempotency key, and the requests that have it. */
interface Use {
  readonly name: string;
  readonly requests: readonly Request[];
  /** The requests that were executed, and not rejected for reusing the key. */
  readonly executed: Set<Request>;
  /** A response was lost, so a fault may have hit one of the requests. */
  isUncertain: boolean;
}

/**
 * A client that gives one idempotency key to several requests, and checks rule one-request-for-a-key. The
 * requests name absent keys and store no value, so that other checkers need not know them. Their answers are
 * recorded all the same, and each retry must get the first answer (rule retries-meet-their-record).
 */
export class KeyReuse {
  readonly #options: KeyReuseOptions;
  readonly #calls: OperatorCalls;
  readonly #uses: Use[] = [];
  /** The revision in the first result for each key. */
  readonly #revisions = new Map<string, number>();
  #changedAnswer: string | null = null;
  #isStopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: KeyReuseOptions) {
    this.#options = options;
    this.#calls = new OperatorCalls({ ...options, timeoutMs: TIMEOUT_MS });
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Retries some requests. Throws if an answer has changed, or if two requests with one key were executed. */
  async check(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    const uncertain = this.#uses.filter(({ isUncertain }) => isUncertain).slice(0, REPEATED_KEYS);
    // The oldest records are the most likely to have passed through a split.
    const repeating = [...new Set([...uncertain, ...this.#uses.slice(0, REPEATED_KEYS)])].map(async (use) => {
      for (const request of use.requests.toReversed()) {
        for (let i = 0; i < LAST_ATTEMPTS; i++) if (await this.#send(use, request)) break;
      }
    });
    await Promise.all(repeating);
    if (this.#changedAnswer !== null) throw new Error(`retries-meet-their-record: ${this.#changedAnswer}`);
    const broken = this.#uses.find(({ executed }) => executed.size > 1);
    if (broken === undefined) return;
    const requests = [...broken.executed].map(({ kind, key }) => `${kind} ${key}`).join(' and ');
    throw new Error(`one-request-for-a-key: ${requests} were executed with the Idempotency-Key ${broken.name}`);
  }

  async #run(): Promise<void> {
    const { scheduler, prng } = this.#options;
    while (!this.#isStopped) {
      await scheduler.sleep(prng.unit() * LONGEST_PAUSE_MS);
      const name = `reused-${this.#uses.length}`;
      const requests = Array.from({ length: REQUESTS_OF_KEY }, (_, i) => ({
        kind: prng.pick([...KINDS]),
        key: `${name}-${i}`,
      }));
      const use: Use = { name, requests, executed: new Set(), isUncertain: false };
      this.#uses.push(use);
      if (prng.chance(0.5)) await Promise.all(requests.map((request) => this.#send(use, request)));
      else for (const request of requests) await this.#send(use, request);
    }
  }

  /** Resolves with false if no response has shown whether this request owns the idempotency key. */
  async #send(use: Use, request: Request): Promise<boolean> {
    const answer = await this.#calls.ask(({ service }) =>
      write(service, withRetry(commandOf(request, service.partitionCount), use.name)),
    );
    if (answer !== null) this.#compareWithFirst(request, answer);
    const outcome = answer instanceof CairnError || request.kind !== 'batch' ? answer : (answer?.results![0] ?? null);
    const code = outcome instanceof CairnError ? outcome.code : outcome === null ? 'lost' : 'ok';
    if (code === 'ok' || code === 'precondition_failed') use.executed.add(request);
    else if (code === 'idempotency_key_reused') this.#options.reached.count('reused Idempotency-Keys refused');
    else {
      use.isUncertain = true;
      return false;
    }
    return true;
  }

  #compareWithFirst({ kind, key }: Request, answer: Outcome): void {
    const results = answer instanceof CairnError ? [answer] : (answer.results ?? [answer]);
    for (const [i, result] of results.entries()) {
      const name = `result ${i} of ${kind} ${key}`;
      if (result instanceof CairnError) {
        if (result.extra?.['wasAnswered'] === true) this.#changedAnswer ??= `${name} was not kept`;
        continue;
      }
      const first = this.#revisions.get(name) ?? result.revision;
      this.#revisions.set(name, first);
      if (first !== result.revision) this.#changedAnswer ??= `${name} had revision ${first}, then ${result.revision}`;
    }
  }
}

function commandOf({ kind, key }: Request, partitionCount: number): Command {
  const deletion = deletionOf(partitionCount, key);
  const put = putOf(partitionCount, key, '1', { condition: { exists: true } });
  switch (kind) {
    case 'put':
      return put;
    case 'patch':
      return { kind, format: 'merge', key: put.key, patch: put.value, expiry: null, condition: put.condition };
    case 'delete':
      return deletion;
    case 'batch':
      return {
        kind,
        operations: Array.from({ length: KEYS_OF_BATCH }, (_, i) => deletionOf(partitionCount, `${key}-${i}`)),
      };
    case 'txn':
      return { kind, compares: [], success: [deletion], failure: [] };
  }
}
