/**
 * The defaults of Node.js for signals do not suit a server or a long command. Node.js undoes what
 * `nohup` has set, and opens its debugger on SIGUSR1, which other servers use to rotate their logs.
 * And as process 1 of a container, a process ignores every signal that it does not handle.
 */
import { closeSync, constants as files, fstatSync, openSync, readFileSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { isatty } from 'node:tty';

const ignore = (): void => undefined;

/** Must be called at the start, because a terminal that has closed is no longer recognised. */
export function setSignalDefaults(): void {
  process.on('SIGUSR1', ignore);
  if (outlivesTerminal() && !losesInputWithTerminal()) process.on('SIGHUP', ignore);
  if (process.pid === 1) process.on('SIGINT', endUnlessHandled).on('SIGTERM', endUnlessHandled);
}

/** The signals that ask this process to end. */
export function endSignals(): NodeJS.Signals[] {
  return process.listeners('SIGHUP').includes(ignore) ? ['SIGINT', 'SIGTERM'] : ['SIGINT', 'SIGTERM', 'SIGHUP'];
}

/** Ends this process as the signal does, unless another listener takes the signal. */
export function endUnlessHandled(signal: NodeJS.Signals): void {
  if (process.listeners(signal).some((listener) => listener !== endUnlessHandled)) return;
  process.kill(process.pid, signal);
  // Only process 1 survives its own signal.
  process.exit(128 + constants.signals[signal]);
}

/** True under `nohup`, and without any terminal. Only on Linux does `nohup` also redirect standard input. */
export function outlivesTerminal(): boolean {
  if (isatty(1) || isatty(2) || (process.platform === 'linux' && isatty(0))) return false;
  // A script that reads the output ends with its terminal, and must not leave this process behind.
  return !(isPipe(1) || isPipe(2)) || !hasControllingTerminal() || parentIgnoresHangup() || hasInputOfNohup();
}

/** True if the process was started in a terminal that is still open, whatever its standard streams are. */
export function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', files.O_RDONLY | files.O_NONBLOCK));
    return true;
  } catch {
    return false;
  }
}

/**
 * In `zcat FILE | cairn import -` and `cairn import <(zcat FILE)`, SIGHUP ends `zcat`, and the part that has arrived
 * would pass for the whole input. That does not happen if the shell of the pipeline runs under `nohup`.
 */
function losesInputWithTerminal(): boolean {
  return hasControllingTerminal() && [0, ...process.argv].some(isPipe) && !parentIgnoresHangup();
}

/** Node.js connects to its child processes with sockets. */
function isPipe(file: number | string): boolean {
  try {
    const stats = typeof file === 'number' ? fstatSync(file) : statSync(file);
    return stats.isFIFO() || stats.isSocket();
  } catch {
    return false;
  }
}

/** SIGHUP is the lowest bit of this mask. */
function parentIgnoresHangup(): boolean {
  return /^SigIgn:.*[13579bdf]$/m.test(readProc(`${process.ppid}/status`));
}

/** `nohup` replaces a terminal on standard input by a descriptor that is open only for writing. */
function hasInputOfNohup(): boolean {
  return /^flags:.*1$/m.test(readProc('self/fdinfo/0'));
}

function readProc(name: string): string {
  try {
    return readFileSync(`/proc/${name}`, 'latin1');
  } catch {
    return '';
  }
}
