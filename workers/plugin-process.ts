// The process of one plugin, and its composition root. A node starts it with the arguments
// `<pid of the node> <name of the plugin>`, and sends everything else in its first message.

import { writeFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { Worker } from 'node:worker_threads';
import type { LogMessage, StartMessage } from '../src/base/plugin-messages.ts';
import { NodeClock } from '../src/platform/node-clock.ts';
import { NodeRandom } from '../src/platform/node-random.ts';
import { channelToNode } from '../src/platform/plugins/plugin-channel.ts';
import { killGroup } from '../src/platform/child-processes/process-group.ts';
import { SMALL_HEAP } from '../src/platform/threads/worker-heap.ts';
import { leaveRemovedWorkingDirectory } from '../src/platform/threads/working-directory.ts';
import { pluginLog } from '../src/plugins/runtime/plugin-log.ts';
import { PluginRuntime } from '../src/plugins/runtime/plugin-runtime.ts';
import { newClient, newOwnClient } from './plugin-clients.ts';
import { resolve } from './plugin-imports.ts';
import type { WatchdogJob } from './plugin-watchdog.ts';
import { ThreadLocks } from './thread-locks.ts';

const LOCK_THREAD = new URL('./plugin-locks.js', import.meta.url);
const WATCHDOG = new URL('./plugin-watchdog.js', import.meta.url);
/** Beside twice its heap, a process may have this much for code, threads, Buffers and WebAssembly. */
const EXTRA_RESIDENT_MB = 512;
const MAX_LOG_BACKLOG_BYTES = 32 << 20;
/** How long a failed process waits for its node to read the cause. */
const LAST_MESSAGE_MS = 1000;

/** The thread starts with the first lock, so a plugin without triggers does not pay for it. */
function threadLocks(start: StartMessage): ThreadLocks {
  let thread: Worker | undefined;
  return new ThreadLocks((job) => {
    thread ??= new Worker(LOCK_THREAD, { workerData: start, resourceLimits: SMALL_HEAP, execArgv: [] });
    thread.postMessage(job, [job.port]);
  });
}

function startWatchdog(nodePid: number): void {
  // The node passes memory-mb in this flag. V8's own figure includes the young generation.
  const heapMb = Number(/--max-old-space-size=(\d+)/.exec(process.execArgv.join(' '))?.[1] ?? Infinity);
  const workerData: WatchdogJob = { nodePid, maxResidentMb: 2 * heapMb + EXTRA_RESIDENT_MB };
  new Worker(WATCHDOG, { workerData, resourceLimits: SMALL_HEAP, execArgv: [] }).unref();
}

/** When a machine or a container is out of memory, Linux kills this process first. Kubernetes kills the node too. */
function preferForOomKiller(): void {
  try {
    if (process.platform === 'linux') writeFileSync('/proc/self/oom_score_adj', '1000');
  } catch {
    // Some containers don't allow it. The watchdog still limits the memory.
  }
}

function exit(code: number): void {
  if (code === 0) return void channel.flush().then(() => process.exit(code));
  // If the node sent a ping after the exit, the failed write would close its pipe and discard the unread cause.
  onChannelClosed = () => process.exit(code);
  setTimeout(onChannelClosed, LAST_MESSAGE_MS);
  channel.end();
}

/** A node that is gone can't end the processes that the plugin has started. */
function exitWithoutNode(): void {
  process.once('exit', () => killGroup(process.pid));
  process.exit(1);
}

/** A line leaves at once. The last one before an endless loop or a crash is the one that people need. */
function sendLine(message: LogMessage): void {
  channel.send(message);
  channel.write();
}

function run(start: StartMessage): PluginRuntime {
  const clock = new NodeClock();
  const isBehind = (): boolean => channel.backlogBytes > MAX_LOG_BACKLOG_BYTES;
  const log = pluginLog(start.logLevel, { send: sendLine, isBehind }, clock);
  const started = new PluginRuntime(start, {
    clock,
    random: new NodeRandom(),
    log,
    ownClient: newOwnClient(start),
    locks: threadLocks(start),
    newClient: (token) => newClient(start, token),
    importModule: (url) => import(url) as Promise<object>,
    send: (message) => channel.send(message),
    exit,
  });
  // A forgotten `await` leaves the other calls unharmed. An exception may have left any state behind.
  process.on('unhandledRejection', (error) => log.error({ error }, 'unhandled promise rejection'));
  process.on('uncaughtException', (error) => started.fail('an exception was not caught', error));
  void started.start();
  return started;
}

// systemd sends its signal to every process of a service. The node ends this one after its last call.
// SIGUSR1 would open the debugger of Node.js.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1']) process.on(signal, () => undefined);
leaveRemovedWorkingDirectory();
startWatchdog(Number(process.argv[2]));
preferForOomKiller();
registerHooks({ resolve });

let runtime: PluginRuntime | null = null;
let onChannelClosed = exitWithoutNode;
const channel = channelToNode(
  (message) => {
    if (message.type === 'start') runtime = run(message);
    else runtime?.receive(message);
  },
  () => onChannelClosed(),
);
