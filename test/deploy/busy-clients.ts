import type { Agent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { call, keepAliveAgent, member, type Answer } from '../integration/http-call.ts';

/** Between two rounds of a client, so that CPU time is left for nodes that start. */
const PAUSE_MS = 50;

/**
 * What a key may hold. A write without an answer adds a value to those before it; undefined stands
 * for no value.
 */
type Possible = readonly (number | undefined)[];

/** Clients that write a key and read it back through one port, over and over. */
export class BusyClients {
  answered = 0;
  readonly failures: string[] = [];
  /** By the path of the key. */
  readonly #written = new Map<string, Possible>();
  readonly #agent: Agent;
  readonly #token: string;
  readonly #port: number;
  readonly #running: Promise<unknown>;
  #isOver = false;

  /** `agent`, `token`: for nodes with TLS and users. */
  constructor(port: number, count: number, agent = keepAliveAgent(), token = '') {
    this.#port = port;
    this.#agent = agent;
    this.#token = token;
    this.#running = Promise.all(Array.from({ length: count }, (_, client) => this.#run(client)));
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#running;
    this.#agent.destroy();
  }

  /** Reads all keys again, through any port. Resolves with what is not as it was written. */
  async findLost(port: number): Promise<string[]> {
    const agent = keepAliveAgent();
    const lost: string[] = [];
    for (const [path, possible] of this.#written) {
      const { body } = await call(agent, port, 'GET', path);
      if (!isOneOf(possible, body)) lost.push(difference(path, possible, body));
    }
    agent.destroy();
    return lost;
  }

  async #run(client: number): Promise<void> {
    for (let i = 0; !this.#isOver; i++) {
      const path = `/api/v1/kv/client:${client}:${i % 100}`;
      const before = this.#written.get(path) ?? [undefined];
      const answer = await this.#send('PUT', path, `{"value":${i}}`);
      const possible = answer === null ? [...before, i] : [i];
      this.#written.set(path, possible);
      const read = await this.#send('GET', path);
      if (read !== null && !isOneOf(possible, read.body)) this.failures.push(difference(path, possible, read.body));
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }

  async #send(method: 'GET' | 'PUT', path: string, body?: string): Promise<Answer | null> {
    const send = (): Promise<Answer | Error> =>
      call(this.#agent, this.#port, method, path, body, undefined, this.#token).catch((error: Error) => error);
    let answer = await send();
    // A node may close a kept connection just when a request comes. Browsers, curl and others send it again
    // (RFC 9112, section 9.3.1). A load balancer that reads HTTP does it for them.
    const isCut = answer instanceof Error && (answer as { isOfKeptConnection?: boolean }).isOfKeptConnection === true;
    if (isCut && this.#agent instanceof HttpsAgent) answer = await send();
    if (!(answer instanceof Error) && (answer.status === 200 || (method === 'GET' && answer.status === 404))) {
      this.answered++;
      return answer;
    }
    this.failures.push(`${method} ${path}: ${answer instanceof Error ? answer.message : JSON.stringify(answer)}`);
    return null;
  }
}

function isOneOf(possible: Possible, body: string): boolean {
  return possible.includes(member(body, 'value') as number | undefined);
}

function difference(path: string, possible: Possible, body: string): string {
  return `${path}: wrote ${possible.join(' or ')}, read ${body}`;
}
