import { CairnError } from '../../../src/base/errors.ts';
import type { PlainWrite, Command, Outcome } from '../../../src/database/commands/command.ts';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { isUnknown } from '../../../src/database/transactions/prepare-all.ts';
import { keyed, putOperation, writePoisoned } from '../../writing.ts';
import type { Host } from '../host.ts';

/**
 * Calls one node as its HTTP and etcd ports do: without a session, and without a second attempt. A write may end with
 * an unknown outcome, but then it has taken effect once or not at all.
 */
export class PlainCaller {
  readonly problems: string[] = [];
  readonly name: string;
  readonly #host: Host;
  readonly #service: Service;
  readonly #pending: Promise<void>[] = [];
  /** The keys whose puts were acknowledged. Each value is its key as JSON. */
  readonly #stored: string[] = [];
  readonly #increments = { acknowledged: 0, unknown: 0 };

  constructor(host: Host) {
    this.name = `plain-${host.name}`;
    this.#host = host;
    this.#service = host.running!.node.service;
  }

  round(round: number): void {
    const prefix = `${this.name}:${round}:`;
    const alone = (put: PlainWrite): Command => put;
    this.#put(`${prefix}put`, alone);
    this.#put(`${prefix}keyed`, alone, prefix);
    this.#put(`${prefix}batch`, (put) => ({ kind: 'batch', operations: [put] }));
    for (const name of ['shared', 'shared too'])
      this.#put(prefix + name, (put) => ({ kind: 'batch', operations: [put], mayShare: true }));
    const increment = { kind: 'increment', key: this.#keyOf(this.name), path: '', by: 1 } as const;
    this.#write({ kind: 'txn', compares: [], success: [increment], failure: [] }, undefined, (isAcknowledged) => {
      this.#increments[isAcknowledged ? 'acknowledged' : 'unknown']++;
    });
    this.#call(() => this.#read(this.name));
  }

  /** Waits for all calls, and compares the data with their outcomes. */
  async stop(): Promise<void> {
    await Promise.all(this.#pending);
    const values = await Promise.all(this.#stored.map((key) => this.#read(key)));
    for (const [i, key] of this.#stored.entries())
      if (values[i] !== JSON.stringify(key)) this.problems.push(`${key} has the value ${values[i]}`);
    const count = Number(await this.#read(this.name));
    const { acknowledged, unknown } = this.#increments;
    if (count < acknowledged || count > acknowledged + unknown)
      this.problems.push(`${acknowledged} acknowledged and ${unknown} unknown increments have made ${count}`);
  }

  #put(key: string, commandOf: (put: PlainWrite) => Command, idempotencyKey?: string): void {
    const command = commandOf(putOperation(this.#service.partitionCount, key, JSON.stringify(key)));
    this.#write(command, idempotencyKey, (isAcknowledged) => isAcknowledged && this.#stored.push(key));
  }

  #write(command: Command, idempotencyKey: string | undefined, ended: (isAcknowledged: boolean) => unknown): void {
    const target = idempotencyKey === undefined ? this.#service : keyed(this.#service, idempotencyKey);
    this.#call(async () => {
      const outcome = await writePoisoned(target, command);
      const error = errorIn(outcome);
      if (error !== undefined && !isUnknown(error)) throw error;
      ended(error === undefined);
    });
  }

  /** A stalled node gets the call when it goes on. */
  #call(run: () => Promise<unknown>): void {
    const running = new Promise((resolve) => this.#host.machine.events.arrive(() => resolve(run())));
    const note = (error: Error): void => void this.problems.push(`a call has failed: ${error.message}`);
    this.#pending.push(running.then(() => undefined, note));
  }

  async #read(key: string): Promise<string | null> {
    const version = await this.#service.get(this.#keyOf(key), { at: 0 });
    return version && Buffer.from(version.value).toString();
  }

  #keyOf(name: string): Key {
    return hashKey(Buffer.from(name), this.#service.partitionCount);
  }
}

function errorIn(outcome: Outcome): CairnError | undefined {
  return outcome instanceof CairnError ? outcome : outcome.results?.find((result) => result instanceof CairnError);
}
