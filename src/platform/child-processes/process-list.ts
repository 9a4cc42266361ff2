import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { readSystemFile } from '../process/machine-limits.ts';

export interface ListedProcess {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** 0 if the system does not tell. */
  readonly session: number;
  /**
   * When it began, in a unit of the system. It tells a process from a later one with the same id.
   */
  readonly start: number;
  /** Whether the process began with this variable. False for the processes of other users. */
  hasVariable(name: string): boolean;
}

/** The processes of this machine, without zombies. */
export function listProcesses(): ListedProcess[] {
  return existsSync('/proc/self/stat') ? listFromProc() : listFromPs();
}

/** The fields are those of proc_pid_stat(5). */
export function listFromProc(): ListedProcess[] {
  return readdirSync('/proc').flatMap((pid) => {
    const stat = /^\d+$/.test(pid) ? readSystemFile(`/proc/${pid}/stat`) : '';
    // The name of the program comes before them, and may contain anything.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const [state, parent, group, session] = fields;
    const [threads, start] = [Number(fields[17]), Number(fields[19])];
    // A process whose first thread has ended looks like a zombie while the others run.
    if (stat === '' || (state === 'Z' && threads <= 1)) return [];
    return {
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      session: Number(session),
      start,
      hasVariable: (name: string) => readSystemFile(`/proc/${pid}/environ`).includes(`${name}=`),
    };
  });
}

/** Lists the processes on macOS. `e` adds the variables to the command. */
export function listFromPs(): ListedProcess[] {
  const columns = ['pid', 'ppid', 'pgid', 'state', 'lstart', 'command'].flatMap((name) => ['-o', `${name}=`]);
  const text = execFileSync('/bin/ps', ['axeww', ...columns], {
    encoding: 'latin1',
    env: { LC_ALL: 'C', TZ: 'UTC' },
    maxBuffer: Infinity,
  });
  const lines = text.matchAll(/^ *(\d+) +(\d+) +(\d+) +[^Z ]\S* +(\w+ \w+ +\d+ [\d:]+ \d+) (.*)$/gm);
  return Array.from(lines, ([, pid, parent, group, start, command]) => ({
    pid: Number(pid),
    parent: Number(parent),
    group: Number(group),
    session: 0,
    start: Date.parse(`${start} UTC`),
    hasVariable: (name: string) => command!.includes(`${name}=`),
  }));
}
