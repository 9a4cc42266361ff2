import { Agent } from 'node:http';
import type { MirrorStatusJson } from '../../../src/base/mirror-json.ts';
import type { PromotionJson } from '../../../src/base/promotion-json.ts';
import { CairnClient } from '../../../src/client/index.ts';
import { call, type Answer } from '../../integration/http-call.ts';
import { ChaosViolation } from '../violation.ts';
import { TIMEOUT_MS, waitFor } from '../wait-for.ts';

/** It keeps no connection, so no call meets one to a node that was killed. */
const AGENT = new Agent();

export interface NodeAddress {
  readonly host: string;
  readonly clientPort: number;
  /** It also has the routes of the HTTP port. */
  readonly managementPort: number;
}

/** One cluster of a pair, as its operator reaches it. */
export class Region {
  readonly name: string;
  readonly endpoints: string[];
  readonly #nodes: readonly NodeAddress[];

  constructor(name: string, nodes: readonly NodeAddress[]) {
    this.name = name;
    this.endpoints = nodes.map(({ host, clientPort }) => `${host}:${clientPort}`);
    this.#nodes = nodes;
  }

  /** Sends a request such as `PUT /auth` to the first node. Repeats it while that is unavailable. */
  async send(token: string, request: string, body?: object): Promise<Answer> {
    const [method, path] = request.split(' ') as [string, string];
    let answer!: Answer;
    await waitFor(`${this.name} answers ${request}`, async () => {
      answer = await callNode(this.#nodes[0]!, token, method, `/api/v1${path}`, body);
      return answer.status === 503 || answer.status === 504 ? answer.body : null;
    });
    return answer;
  }

  /** The body of an answer that must be a success. */
  async json<Body>(token: string, request: string, body?: object): Promise<Body> {
    const { status, body: text } = await this.send(token, request, body);
    if (status < 300) return JSON.parse(text) as Body;
    throw new ChaosViolation(`expected ${request} to succeed at ${this.name}, found ${status} ${text}`);
  }

  promote(token: string, force: boolean): Promise<PromotionJson> {
    return this.json(token, 'POST /mirror/promote', { force });
  }

  ready(): Promise<void> {
    return this.#waitForEachNode('is ready', '', '/readyz', () => true);
  }

  /** Waits until each node has these members in its mirror status. */
  reaches(token: string, expected: Partial<Pick<MirrorStatusJson, 'role' | 'state'>>): Promise<void> {
    return this.#waitForEachNode(`has ${JSON.stringify(expected)}`, token, '/api/v1/mirror', (body) => {
      const status = JSON.parse(body) as Record<string, unknown>;
      return Object.entries(expected).every(([member, value]) => status[member] === value);
    });
  }

  /** Runs `work` with a client that knows only this cluster. */
  async withClient<Result>(token: string, work: (client: CairnClient) => Promise<Result>): Promise<Result> {
    const client = new CairnClient({ endpoints: this.endpoints, token, deadlineMs: TIMEOUT_MS, tls: false });
    try {
      return await work(client);
    } finally {
      await client.close();
    }
  }

  async #waitForEachNode(what: string, token: string, path: string, holds: (body: string) => boolean): Promise<void> {
    for (const node of this.#nodes) {
      await waitFor(`the node ${node.host} of ${this.name} ${what}`, async () => {
        const { status, body } = await callNode(node, token, 'GET', path);
        return status === 200 && holds(body) ? null : `${status} ${body}`;
      });
    }
  }
}

function callNode(node: NodeAddress, token: string, method: string, path: string, body?: object): Promise<Answer> {
  return call(AGENT, node.managementPort, method, path, body && JSON.stringify(body), node.host, token);
}
