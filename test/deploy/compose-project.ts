import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { localPort } from '../../bench/runner/loopback.ts';
import { afterwards, until } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import type { ContainerCommands } from './container-commands.ts';
import { NODES, type NodeName } from './deployed-cluster.ts';

const run = promisify(execFile);
const REMOVE_PROJECT = fileURLToPath(new URL('remove-project.ts', import.meta.url));

/**
 * A Compose file under its own name and port, so that it does not touch a cluster that somebody runs.
 */
export class ComposeProject {
  /** The load balancer's, on 127.0.0.1. */
  readonly httpPort: number;
  readonly managementPort: number;
  readonly clientPort: number;
  readonly #name = `cairn-test-${randomBytes(4).toString('hex')}`;
  readonly #commands: ContainerCommands;
  readonly #file: string;
  /** podman-compose succeeds also when a container does not start: only its output tells. */
  #output = '';

  private constructor(commands: ContainerCommands, file: string, ports: readonly [number, number, number]) {
    this.#commands = commands;
    this.#file = file;
    [this.httpPort, this.managementPort, this.clientPort] = ports;
  }

  /**
   * Builds the image of `service` and starts nothing. All that the project makes is removed when the
   * test ends, in whatever way.
   */
  static async build(
    t: TestContext,
    commands: ContainerCommands,
    file = 'compose.yaml',
    service = 'n1',
  ): Promise<ComposeProject> {
    const project = new ComposeProject(commands, file, [await localPort(), await localPort(), await localPort()]);
    const args = [REMOVE_PROJECT, commands.engine, project.#name];
    const remover = spawn(process.execPath, args, { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
    afterwards(t, async () => {
      const exited = once(remover, 'exit');
      remover.stdin.end();
      await exited;
    });
    await project.#compose('build', service);
    return project;
  }

  /** Starts the nodes and the load balancer; resolves when all nodes are ready. */
  async up(): Promise<void> {
    await this.#compose('up', '--detach', ...NODES, 'haproxy');
    for (const node of NODES) await this.untilReady(node);
  }

  /** Runs lines of the docs, in which only the names and ports of this project are replaced. Stops at a failure. */
  async shell(lines: string): Promise<string> {
    const script = lines
      .replaceAll('localhost:8080', `localhost:${this.httpPort}`)
      .replaceAll(/^curl /gm, 'curl --fail ')
      .replaceAll(' cairn_', ` ${this.#name}_`);
    const env = { ...this.#environment, COMPOSE_PROJECT_NAME: this.#name, COMPOSE_FILE: this.#file };
    const running = run('sh', ['-ec', script], { cwd: projectRoot(), env });
    running.child.stdin!.end();
    return (await running).stdout;
  }

  /** Keeps the data. */
  async down(): Promise<void> {
    await this.#compose('down');
  }

  async restart(node: NodeName): Promise<void> {
    await this.#compose('restart', '--timeout', '30', node);
    await this.untilReady(node);
  }

  async kill(node: NodeName): Promise<void> {
    await this.#engine('kill', '--signal', 'KILL', await this.#container(node));
  }

  async whilePaused(node: NodeName, work: () => Promise<void>): Promise<void> {
    const container = await this.#container(node);
    await this.#engine('pause', container);
    try {
      await work();
    } finally {
      await this.#engine('unpause', container);
    }
    await this.untilReady(node);
  }

  /** Does nothing to a container that runs. */
  async start(node: NodeName): Promise<void> {
    await this.#engine('start', await this.#container(node));
    await this.untilReady(node);
  }

  async untilReady(node: NodeName): Promise<void> {
    const container = await this.#container(node);
    const isHealthy = (): Promise<boolean> =>
      this.#engine('exec', container, ...healthCheck()).then(
        () => true,
        () => false,
      );
    await until(`${node} is ready`, isHealthy);
  }

  /** Resolves with the output of a command in the container of a node. */
  async run(node: NodeName, ...command: readonly string[]): Promise<string> {
    return this.#engine('exec', await this.#container(node), ...command);
  }

  async #container(service: string): Promise<string> {
    const labels = [`project=${this.#name}`, `service=${service}`];
    const filters = labels.flatMap((label) => ['--filter', `label=com.docker.compose.${label}`]);
    const id = (await this.#engine('ps', '--all', '--quiet', ...filters)).trim();
    assert.notEqual(id, '', `there is no container of ${service}: ${this.#output}`);
    return id;
  }

  async #engine(...args: readonly string[]): Promise<string> {
    return (await run(this.#commands.engine, args)).stdout;
  }

  async #compose(...args: readonly string[]): Promise<void> {
    const [command, ...first] = this.#commands.compose;
    const { stdout, stderr } = await run(
      command,
      [...first, '--file', this.#file, '--project-name', this.#name, ...args],
      { cwd: projectRoot(), maxBuffer: 100_000_000, env: this.#environment },
    );
    this.#output = stdout + stderr;
  }

  get #environment(): NodeJS.ProcessEnv {
    return {
      ...process.env,
      CAIRN_HTTP_PORT: String(this.httpPort),
      CAIRN_MANAGEMENT_PORT: String(this.managementPort),
      CAIRN_CLIENT_PORT: String(this.clientPort),
      // Podman's builds would keep a copy of the whole image for each step.
      BUILDAH_LAYERS: 'false',
    };
  }
}

/** The blocks of commands below a heading of a page in docs/operate/. */
export function documentedBlocks(page: string, heading: string): string[] {
  const sections = readFileSync(join(projectRoot(), 'docs/operate', page), 'utf8').split(/^#{2,} /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  assert.ok(section !== undefined, `${page} has no heading "${heading}"`);
  return Array.from(section.matchAll(/^```\n(.*?)^```/gms), ([, lines]) => lines!);
}

/**
 * The command of the Dockerfile, which Podman neither runs by itself nor keeps in all of its
 * formats.
 */
function healthCheck(): string[] {
  const [, command = ''] =
    /^HEALTHCHECK .*\n\s+CMD (.*)$/m.exec(readFileSync(join(projectRoot(), 'Dockerfile'), 'utf8')) ?? [];
  return JSON.parse(command) as string[];
}
