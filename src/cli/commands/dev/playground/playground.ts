import { setTimeout as after } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { shellWord } from '../../../../encoding/text/shell-word.ts';
import type { ClusterStatus } from '../../../../base/cluster-json.ts';
import { packageFile } from '../../../../base/package-file.ts';
import { NodeProcess, SMALL_NODE } from '../../../../platform/process/node-process.ts';
import { OPTIONS } from '../../../../server/config/options.ts';
import { commandName } from '../../../command-name.ts';
import { fetchNode } from '../../../connect/fetch-node.ts';
import { HOST } from './addresses.ts';
import type { Home } from './home.ts';
import { caFileOf, tlsFlags } from './secure.ts';
import { isSpread } from './zones.ts';

const CAIRN = fileURLToPath(packageFile('dist/src/cli/cairn.js'));
const READY_LIMIT_MS = 60_000;
const READY_POLL_MS = 100;

export interface PlaygroundOptions {
  readonly home: Home;
  /** Every node gets these arguments of `cairn serve`. */
  readonly serveFlags: readonly string[];
  /** Every node gets this text as its standard input. */
  readonly input?: string | undefined;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Every line of the logs, not only warnings. */
  readonly verbose: boolean;
  readonly say: (text: string) => void;
}

export interface PlaygroundNode {
  readonly id: string;
  readonly zone?: string;
  readonly http: string;
  readonly management: string;
  readonly client: string;
  readonly peer: string;
  readonly etcd?: string;
  readonly pid: number;
  readonly dataDir: string;
}

const LEVELS: Readonly<Record<number, string>> = {
  10: 'trace',
  20: 'debug',
  30: 'info',
  40: 'warn',
  50: 'error',
  60: 'fatal',
};
const WARN = 40;

/** Several real nodes on this machine. A node that ends is not restarted. */
export class Playground {
  readonly #options: PlaygroundOptions;
  readonly #processes: readonly NodeProcess[];
  #isStopping = false;
  /** Resolves when the last node has ended. */
  readonly allEnded: Promise<void>;

  constructor(options: PlaygroundOptions) {
    this.#options = options;
    const { home, serveFlags, environment } = options;
    const ids = home.ports.map((_, i) => `n${i + 1}`);
    const members = ids.map((id, i) => `${id}=${HOST}:${home.ports[i]!.peer}`).join(',');
    // A playground listens only on loopback, and uses only its own certificates.
    const settings = Object.entries(environment).filter(([name]) => !name.startsWith('CAIRN_TLS_'));
    const inherited = { ...SMALL_NODE, ...Object.fromEntries(settings) };
    this.#processes = home.ports.map(({ http, management, client, peer, etcd }, i) => {
      const nodeId = ids[i]!;
      const zone = zoneOf(home, i);
      const flags = [
        ...serveFlags,
        ...['--node-id', nodeId, '--data-dir', home.dataDirectory(nodeId)],
        ...(zone === undefined ? [] : [`--${OPTIONS.zone.flag}`, zone]),
        ...['--http-port', String(http), '--management-port', String(management)],
        ...['--client-port', String(client), '--peer-port', String(peer)],
        ...(etcd === undefined ? [] : ['--etcd-port', String(etcd)]),
        ...(ids.length === 1 ? [] : [`--${OPTIONS.cluster.flag}`, members]),
        ...(home.isSecure ? tlsFlags(home, nodeId) : []),
      ];
      return new NodeProcess({
        nodeId,
        command: [CAIRN],
        flags,
        input: options.input,
        environment: inherited,
        logFile: home.logFile(nodeId),
        onLine: (line) => this.#onLine(nodeId, line),
      });
    });
    this.allEnded = Promise.all(
      this.#processes.map((node) => node.ended.then((ending) => this.#end(node, ending))),
    ).then(() => undefined);
  }

  get nodes(): PlaygroundNode[] {
    const { home } = this.#options;
    const scheme = home.isSecure ? 'https' : 'http';
    return this.#processes.map(({ nodeId, pid }, i) => {
      const { http, management, client, peer, etcd } = home.ports[i]!;
      const zone = zoneOf(home, i);
      return {
        id: nodeId,
        ...(zone !== undefined && { zone }),
        http: `${scheme}://${HOST}:${http}`,
        management: `${scheme}://${HOST}:${management}`,
        client: `${HOST}:${client}`,
        peer: `${HOST}:${peer}`,
        ...(etcd !== undefined && { etcd: `${scheme}://${HOST}:${etcd}` }),
        pid,
        dataDir: home.dataDirectory(nodeId),
      };
    });
  }

  /**
   * Resolves when all nodes serve and their replicas are spread over the zones. Rejects when a node
   * ends before that, or when it takes too long.
   */
  async ready(): Promise<void> {
    const waiting = new Map(this.nodes.map(({ id, management }) => [id, management]));
    const until = performance.now() + READY_LIMIT_MS;
    let found = '';
    while (waiting.size > 0) {
      const dead = this.#processes.find(({ hasEnded }) => hasEnded);
      if (dead !== undefined) throw new Error(`node ${dead.nodeId} ended before the playground was ready`);
      for (const [id, management] of waiting) {
        const problem = await this.#problemOf(management).catch((error: Error) => error.message);
        if (problem === null) waiting.delete(id);
        else found = `${id}: ${problem}`;
      }
      if (performance.now() > until) {
        throw new Error(`the nodes did not become ready within ${READY_LIMIT_MS / 1000} s (${found})`);
      }
      if (waiting.size > 0) await after(READY_POLL_MS);
    }
  }

  /** Why a node is not ready, or null. */
  async #problemOf(management: string): Promise<string | null> {
    if (!this.#processes.every(({ isListening }) => isListening)) return 'a node has not opened its ports';
    const { home } = this.#options;
    const trust = home.isSecure ? { tlsCa: caFileOf(home) } : {};
    const get = async (path: string): Promise<{ ok: boolean; body: string }> => {
      const response = await fetchNode(new URL(path, management), { signal: AbortSignal.timeout(1000) }, trust);
      return { ok: response.ok, body: await response.text() };
    };
    const readiness = await get('/readyz');
    if (!readiness.ok) return readiness.body;
    if (home.zones.length === 0) return null;
    const { ok, body } = await get('/api/v1/cluster');
    // Only a cluster of an earlier run asks for a token, and that run has waited.
    if (!ok) return null;
    const status = JSON.parse(body) as ClusterStatus;
    return isSpread(status) ? null : (status.zones?.summary ?? 'no zones');
  }

  /** Stops one node after the other, so that each can hand its leaderships to the others. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    for (const node of this.#processes) await node.stop();
    await this.allEnded;
  }

  /** Kills all nodes at once. */
  kill(): void {
    this.#isStopping = true;
    for (const node of this.#processes) node.kill();
  }

  #onLine(nodeId: string, line: string): void {
    const { isWarning, text } = readLogLine(line);
    // While the nodes stop one by one, the others warn that they have lost a node.
    if (this.#options.verbose || (isWarning && !this.#isStopping)) this.#options.say(`${nodeId} | ${text}`);
  }

  #end(node: NodeProcess, ending: string): void {
    if (this.#isStopping) return;
    const { nodeId, lastLines, flags } = node;
    const cairn = commandName(this.#options.environment);
    const last = lastLines.map((line) => `\n  ${nodeId} | ${readLogLine(line).text}`).join('');
    this.#options.say(
      `node ${nodeId} ended: ${ending}. Its last lines:${last}\n` +
        `To start it again: ${cairn} serve ${flags.map(shellWord).join(' ')}`,
    );
  }
}

function zoneOf({ zones }: Home, index: number): string | undefined {
  return zones.length === 0 ? undefined : zones[index % zones.length];
}

interface LogLine {
  /** True for warnings and errors, and for text that is no line of a log. */
  readonly isWarning: boolean;
  readonly text: string;
}

/** Formats a line of a node's log for people: time, level, message, other fields as JSON. */
export function readLogLine(line: string): LogLine {
  let members: unknown;
  try {
    members = JSON.parse(line);
  } catch {
    return { isWarning: true, text: line };
  }
  if (typeof members !== 'object' || members === null || !('level' in members)) return { isWarning: true, text: line };
  const { level, time, msg, err, ...rest } = members as Record<string, unknown>;
  const cause = typeof err === 'object' && err !== null && 'message' in err ? `: ${String(err.message)}` : '';
  const more = Object.keys(rest).length === 0 ? '' : ` ${JSON.stringify(rest)}`;
  const clock = typeof time === 'string' ? `${time.slice(11, 23)} ` : '';
  return {
    isWarning: Number(level) >= WARN,
    text: `${clock}${LEVELS[Number(level)] ?? String(level)} ${typeof msg === 'string' ? msg : ''}${cause}${more}`,
  };
}
