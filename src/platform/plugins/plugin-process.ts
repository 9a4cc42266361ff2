// The real processes of plugins. Each is Node.js with a heap limit, in a process group of its own,
// so that Ctrl-C in a terminal reaches only the node, which then stops its plugins in order. The
// group ends with the process, or each restart would leave the plugin's own children behind.

import { spawn, type ChildProcess } from 'node:child_process';
import { isIPv6 } from 'node:net';
import type { Duplex } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { hostName } from '../../base/host-name.ts';
import type { Logger } from '../../base/logger.ts';
import { packageFile } from '../../base/package-file.ts';
import type { FromPlugin, StartMessage, ToPlugin } from '../../base/plugin-messages.ts';
import type { Clock } from '../../ports/clock.ts';
import type { PluginDefinition, PluginEvents, PluginProcess, PluginProcesses } from '../../ports/plugins.ts';
import type { Certificates } from '../network/certificates.ts';
import { MemoryGuard } from './memory-guard.ts';
import { CHANNEL_FD, PluginChannel } from './plugin-channel.ts';
import { findPluginModule } from './plugin-module.ts';
import { PluginOutput } from './plugin-output.ts';
import { killGroup } from '../child-processes/process-group.ts';
import type { X509Certificate } from 'node:crypto';
import { certificatesIn } from '../network/certificate-expiry.ts';

/** The worker is not bundled, so that it shares the client's classes with the plugins that import them. */
const WORKER = fileURLToPath(packageFile('dist/workers/plugin-process.js'));
/** V8 and the thread that watches the process begin their last line like this. */
const FATAL = 'FATAL ERROR: ';
/** The pipes close when the process exits, unless a child of the process still holds them open. */
const LAST_OUTPUT_MS = 500;

export interface NodePluginOptions {
  readonly plugins: readonly PluginDefinition[];
  /** The memory that the node and its plugins may use together. */
  readonly memoryLimitBytes: number;
  /** The address that the client port listens on. */
  readonly host: string;
  /** The certificates of the client port, or null without TLS. */
  readonly certificates: Certificates | null;
  readonly logLevel: string;
  readonly logger: Logger;
  readonly clock: Clock;
}

export class NodePluginProcesses implements PluginProcesses {
  readonly #options: NodePluginOptions;
  readonly #modules: ReadonlyMap<string, string>;
  readonly #memoryGuard: MemoryGuard;

  /** Throws CairnError 'configuration' if a module can't be found. */
  constructor(options: NodePluginOptions) {
    this.#options = options;
    this.#memoryGuard = new MemoryGuard(options.memoryLimitBytes, options.clock);
    this.#modules = new Map(options.plugins.map((plugin) => [plugin.name, findPluginModule(plugin)]));
  }

  start(plugin: PluginDefinition, clientPort: number, events: PluginEvents): PluginProcess {
    const { name, options, tokenFile, memoryMb } = plugin;
    const { host, certificates, logLevel, clock } = this.#options;
    try {
      const start: StartMessage = {
        type: 'start',
        name,
        module: this.#modules.get(name)!,
        options,
        memoryMb,
        tokenFile,
        endpoint: `${localAddress(host)}:${clientPort}`,
        tls: certificates === null ? null : pluginTrust(certificates),
        logLevel,
      };
      // With this condition of package.json, the plugin gets the same modules of the client as its process has loaded.
      const flags = [`--max-old-space-size=${memoryMb}`, '--conditions=cairn-plugin'];
      const child = spawn(process.execPath, [...flags, WORKER, String(process.pid), name], {
        stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
        env: withoutOptions(process.env),
        detached: true,
        windowsHide: true,
      });
      if (child.pid !== undefined) return this.#follow(child, plugin, start, events);
      child.once('error', (error) => events.onExit(notStarted(error)));
    } catch (error) {
      clock.defer(() => events.onExit(notStarted(error as Error)));
    }
    return { send() {}, kill() {} };
  }

  #follow(child: ChildProcess, plugin: PluginDefinition, start: StartMessage, events: PluginEvents): PluginProcess {
    const { logger, clock } = this.#options;
    let cause: string | null = null;
    const kill = (): void => void child.kill('SIGKILL');
    this.#memoryGuard.add(child.pid!, (reason) => {
      cause ??= reason;
      kill();
    });
    const channel = new PluginChannel<ToPlugin, FromPlugin>(
      child.stdio[CHANNEL_FD] as Duplex,
      (message) => events.onMessage(message),
      (garbage) => {
        if (garbage === undefined) return;
        cause = `its process sent invalid data to the node: ${garbage.message}`;
        kill();
      },
    );
    for (const stream of ['stdout', 'stderr'] as const) {
      const output = new PluginOutput(plugin.name, stream, logger, clock);
      child[stream]!.on('data', (chunk: Buffer) => output.write(chunk));
      child[stream]!.on('error', () => undefined).on('close', () => output.end());
    }
    child.stderr!.on('data', (chunk: Buffer) => (cause = fatalCause(chunk, plugin) ?? cause));
    child.on('error', (error) =>
      logger.error(
        { plugin: plugin.name, err: error },
        "could not send a signal to a plugin's process, which may still be running",
      ),
    );
    child.once('exit', (code, signal) => {
      this.#memoryGuard.remove(child.pid!);
      killGroup(child.pid!);
      const timer = clock.setTimer(LAST_OUTPUT_MS, () => {
        for (const pipe of child.stdio) pipe?.destroy();
      });
      child.once('close', () => {
        timer.cancel();
        events.onExit(
          cause ??
            (signal === null
              ? `its process exited with code ${code}`
              : 'its process was ' + `ended by the signal ${signal}`),
        );
      });
    });
    channel.send(start);
    return { send: (message) => channel.send(message), kill };
  }
}

function notStarted({ message }: Error): string {
  return `its process can't be started: ${message}`;
}

function fatalCause(stderr: Buffer, { memoryMb }: PluginDefinition): string | null {
  const at = stderr.indexOf(FATAL);
  if (at === -1) return null;
  const [line = ''] = stderr.toString('utf8', at + FATAL.length, at + 500).split('\n');
  if (!line.includes('heap out of memory')) return line.trimEnd();
  return (
    `its process is out of memory: the heap has reached memory-mb, which is ${memoryMb}; ` +
    'raise that option of the plugin'
  );
}

/** The options of the node are of no use to a plugin, and some of them are secrets. */
function withoutOptions(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !name.startsWith('CAIRN_')));
}

/** A port that is open on all addresses of IPv6 takes IPv4 too, and some machines have no `::1`. */
function localAddress(host: string): string {
  if (['0.0.0.0', '[::]'].includes(hostName(host))) return '127.0.0.1';
  return isIPv6(host) ? `[${host}]` : host;
}

/**
 * How a plugin verifies the client port of its node. It connects to a local address, which the
 * certificate need not name, so it expects a name that the certificate has. And `--tls-ca` need not
 * have signed the certificate for clients.
 */
function pluginTrust({ credentials, files }: Pick<Certificates, 'credentials' | 'files'>): StartMessage['tls'] {
  const chain = certificatesIn(credentials.cert);
  const isSignedBy = (issuers: readonly X509Certificate[]): boolean =>
    chain.some((own) => issuers.some((issuer) => own.verify(issuer.publicKey)));
  const roots = chain.filter((own) => own.verify(own.publicKey));
  let caFile = '';
  if (isSignedBy(certificatesIn(credentials.ca ?? ''))) caFile = files.caFile;
  else if (isSignedBy(roots)) caFile = files.certFile;
  return { caFile, serverName: nameIn(chain[0]!) };
}

function nameIn({ subjectAltName = '', subject }: X509Certificate): string {
  const found =
    /(?:^|, )DNS:([\w*.-]+)(?=,|$)/.exec(subjectAltName) ??
    /(?:^|, )IP Address:([\dA-Fa-f.:]+)(?=,|$)/.exec(subjectAltName) ??
    /^CN=([\w*.-]+)$/m.exec(subject);
  return found?.[1]!.replace('*', 'node') ?? '';
}
