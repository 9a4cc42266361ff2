import { spawn, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { HostNamespace } from '../host-namespace.ts';
import type { Order, Program, Reply } from './application-process.ts';

const PROCESS = fileURLToPath(new URL('./application-process.ts', import.meta.url));

/**
 * A user's program inside a zone. Unlike the clients in this process, it meets the delays and the
 * cuts, and the checks of histories do not hold it up.
 */
export class Application {
  readonly address: string;
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  #nextId = 0;

  constructor({ address, enter: [command, ...parameters] }: HostNamespace, endpoints: readonly string[]) {
    this.address = address;
    this.#child = spawn(command, [...parameters, process.execPath, PROCESS, ...endpoints], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    this.#child.on('message', (reply: Reply) => this.#waiting.get(reply.id)!(reply));
    this.#child.on('exit', () => this.#waiting.forEach((settle, id) => settle({ id, error: 'it has ended' })));
  }

  async call<Method extends keyof Program>(
    method: Method,
    ...parameters: Parameters<Program[Method]>
  ): Promise<Awaited<ReturnType<Program[Method]>>> {
    const order: Order = { id: this.#nextId++, method, parameters };
    const { result, error } = await new Promise<Reply>((resolve) => {
      this.#waiting.set(order.id, resolve);
      this.#child.send(order, (failure) => failure && resolve({ id: order.id, error: failure.message }));
    });
    this.#waiting.delete(order.id);
    if (error !== undefined) throw new Error(`${method} of the application at ${this.address} failed: ${error}`);
    return result as Awaited<ReturnType<Program[Method]>>;
  }
}
