import { hostname } from 'node:os';
import { basename } from 'node:path';
import { Option, type Command } from 'commander';
import type { HeldLock } from '../../../client/index.ts';
import { endSignals, hasControllingTerminal } from '../../../platform/process/signals.ts';
import { ChildCommand, codeOfSignal, CommandError } from '../../process/child-command.ts';
import { withClient } from '../../connect/connection.ts';
import { addConnectionOptions, type ConnectionOptions } from '../../connect/connection-options.ts';
import { EXIT_CODES, messageOf, ReportedError } from '../../exit-code.ts';
import { seconds } from '../../input/numbers.ts';
import { colour, say, warn, type Terminal } from '../../terminal/output.ts';

type Options = ConnectionOptions & {
  readonly ttl: number;
  /** How long to wait for the lock, in seconds. False with --no-wait. */
  readonly wait?: number | false;
  readonly stopLeftovers?: true;
};

const FORWARDED = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2'] as const;
/**
 * The fraction of the ttl that the child has to exit after the lock is lost. The client reports the loss when a fifth
 * of the ttl is left, so the child is gone before another client can acquire the lock.
 */
const GRACE_SHARE = 0.15;
/**
 * Processes that the command leaves behind get this time to end by themselves, as the end of a pipe
 * does.
 */
const LINGER_MS = 1000;
/** The time between SIGTERM and SIGKILL for such leftover processes. */
const LEFTOVER_GRACE_MS = 5000;

export function defineLock(lock: Command, terminal: Terminal): void {
  lock
    .addOption(
      new Option('--ttl <time>', 'how long the lock stays held after this process or its machine dies')
        .default(15, '15s')
        .argParser(seconds),
    )
    .option('--wait <time>', 'give up if the lock is not free within this time', seconds)
    .option('--no-wait', 'give up at once if the lock is not free')
    .option(
      '--stop-leftovers',
      'when the command exits, stop any processes that it left running before releasing the lock',
    )
    .addHelpText(
      'after',
      `
At most one command runs at a time for each name, in the whole cluster. The others wait, and run in
their order. The lock ends with the command, whose exit code is that of cairn lock.
After the holder has died, --no-wait is refused for up to two ttls plus 5 seconds. The next call
then waits for one ttl, and takes the lock.
Processes that the command leaves in the background continue without the lock. They are stopped before
the lock is free if a signal has ended the command, or with --stop-leftovers.

If the lock is lost, for example because no node can be reached, cairn lock sends SIGTERM to all
processes of the command, then SIGKILL. This is done before others get the lock.

The command finds two variables: CAIRN_LOCK_TOKEN is a number that rises with each holder, and the
revision of the key CAIRN_LOCK_KEY while the lock is held. A transaction that compares them writes
nothing after the lock was lost.

Exit codes: that of the command, or 4 if the lock is held by others (--wait, --no-wait), 125 if the
lock was lost, 126 or 127 if the command can't be run.

Examples:
  cairn lock nightly -- ./backup.sh /data
  cairn lock nightly --no-wait -- ./backup.sh     does nothing if another machine runs it now
  cairn lock deploy --wait 5m --ttl 1m -- make deploy`,
    )
    .action(runLock.bind(null, terminal));
  addConnectionOptions(lock);
}

async function runLock(terminal: Terminal, name: string, words: readonly string[], options: Options): Promise<void> {
  const interrupted = new AbortController();
  let command: ChildCommand | null = null;
  const onSignal = (signal: NodeJS.Signals): void => {
    if (command === null) interrupted.abort(new ReportedError(codeOfSignal(signal)));
    else command.forward(signal);
  };
  const work = async ({ signal, token, key }: HeldLock): Promise<number> => {
    signal.throwIfAborted();
    const environment = { ...terminal.environment, CAIRN_LOCK_TOKEN: String(token), CAIRN_LOCK_KEY: key };
    const child = new ChildCommand(words, environment, terminal.stdin.isTTY === true);
    command = child;
    return supervise(terminal, child, signal, options);
  };
  for (const signal of FORWARDED) process.on(signal, onSignal);
  // Under nohup, SIGHUP means that the terminal has closed. From a supervisor, it is meant for the command.
  if (!endSignals().includes('SIGHUP') && hasControllingTerminal()) process.off('SIGHUP', onSignal);
  // Ctrl-Z does not reach a command in another session, which would go on while nothing renews the
  // lock.
  const suspend = (): void => {
    command?.forward('SIGSTOP');
    process.kill(process.pid, 'SIGSTOP');
    command?.forward('SIGCONT');
  };
  if (terminal.stdin.isTTY !== true) process.on('SIGTSTP', suspend);
  try {
    const code = await withClient({ ...options, isBulk: true }, (client) =>
      client.lock(
        name,
        {
          ttlSeconds: options.ttl,
          signal: interrupted.signal,
          // The holder's name omits the arguments of the command, which may be secret.
          holder: `${basename(words[0]!)}, process ${process.pid} on ${hostname()}`,
          onWait: (holder) => {
            const reason = holder === null ? 'others are ahead in the queue' : `it is held by ${holder}`;
            say(terminal, `waiting for the lock ${JSON.stringify(name)}: ${reason}`);
          },
          ...(options.wait === undefined ? {} : { waitSeconds: options.wait === false ? 0 : options.wait }),
        },
        work,
      ),
    );
    if (code !== 0) throw new ReportedError(code);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    say(terminal, `${colour(terminal, 'red', 'error')}: ${error.message}`);
    throw new ReportedError(error.exitCode);
  } finally {
    for (const signal of FORWARDED) process.off(signal, onSignal);
    process.off('SIGTSTP', suspend);
  }
}

/** Resolves with the exit code when the lock may be freed. `held` aborts when the lock is lost. */
async function supervise(
  terminal: Terminal,
  child: ChildCommand,
  held: AbortSignal,
  options: Options,
): Promise<number> {
  const lost = new Promise<'lost'>((resolve) => held.addEventListener('abort', () => resolve('lost')));
  const whole = child.ended.then(async (code) => {
    const pids = await child.remainingAfter(LINGER_MS);
    if (pids.length === 0 || held.aborted) return code;
    const left = 'the command has left processes behind';
    if (options.stopLeftovers === true || child.isInterrupted) {
      warn(terminal, `${left}; stopping ${pids.join(', ')}`);
      await child.stop(LEFTOVER_GRACE_MS);
    } else warn(terminal, `${left}, which continue without the lock: ${pids.join(', ')}. --stop-leftovers stops them`);
    return code;
  });
  const end = await Promise.race([whole, lost]);
  if (end !== 'lost') return end;
  say(terminal, `${colour(terminal, 'red', 'error')}: ${messageOf(held.reason)}; stopping the command`);
  await child.stop(options.ttl * 1000 * GRACE_SHARE);
  return EXIT_CODES.lockLost;
}
