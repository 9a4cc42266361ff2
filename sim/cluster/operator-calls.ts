import { CairnError } from '../../src/base/errors.ts';
import type { Prng } from '../prng.ts';
import type { CatalogFence } from '../../src/database/schemas/catalog-fence.ts';
import type { Node } from '../../src/server/node/node.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { arriving } from './sim-client.ts';
import type { SimCluster } from './sim-cluster.ts';

const RETRY_MS = 50;

export interface OperatorOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  /** How long the operator waits for a response. */
  readonly timeoutMs: number;
}

/** The calls of an operator, who changes settings of the cluster through any of its nodes. */
export class OperatorCalls {
  readonly #options: OperatorOptions;
  /** Calls that a node may still execute, although nobody waits for the answer. */
  #abandoned: Promise<void>[] = [];

  constructor(options: OperatorOptions) {
    this.#options = options;
  }

  /** Resolves with null if the node has rejected the call, or if the outcome is unknown. */
  async ask<T>(call: (node: Node) => Promise<T>): Promise<T | null> {
    const { cluster, scheduler, prng, timeoutMs } = this.#options;
    const host = prng.pick([...cluster.hosts]);
    const { running } = host;
    if (running === null) return null;
    let isOver = false;
    const answer = arriving(running, () => call(running.node))
      .catch((error: unknown) => {
        if (error instanceof CairnError) return null;
        throw error;
      })
      .finally(() => (isOver = true));
    const abandoned = async (): Promise<void> => {
      while (!isOver && host.running === running) await scheduler.sleep(RETRY_MS);
    };
    const timeout = scheduler.sleep(timeoutMs).then(() => {
      if (!isOver) this.#abandoned.push(abandoned());
      return null;
    });
    return Promise.race([answer, timeout]);
  }

  /** Asks until a node has responded. */
  async insist<T>(call: (node: Node) => Promise<T>): Promise<T> {
    for (;;) {
      const answer = await this.ask(call);
      if (answer !== null) return answer;
      await this.#options.scheduler.sleep(RETRY_MS);
    }
  }

  /** Reads the epoch of the schemas and indexes, as the TypeScript client does before it changes them. */
  async catalogFence(): Promise<CatalogFence> {
    return { epoch: await this.insist(async ({ schemas }) => (await schemas.latest())?.epoch ?? 0), isRepeated: false };
  }

  /** Delivers an attempt of a change that was since replaced or deleted. No node may execute it. */
  async deliverLate(what: string, attempt: (node: Node) => Promise<object>): Promise<void> {
    if ((await this.ask(attempt)) !== null) {
      throw new InvariantViolation('returned-call-changes-nothing', `a late attempt has brought back ${what}`);
    }
    await this.settled();
    this.#options.cluster.reached.count('late attempts of changes of the catalog');
  }

  /** Resolves when no node executes an earlier call any more. */
  settled(): Promise<unknown> {
    const abandoned = this.#abandoned;
    this.#abandoned = [];
    return Promise.all(abandoned);
  }
}
