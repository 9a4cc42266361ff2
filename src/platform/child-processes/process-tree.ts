/**
 * A process group does not hold all processes of a command: shells and daemons make groups of their own. And a command
 * that uses the terminal must share the group of `cairn`, as Node.js can't hand the terminal to another one. So the
 * processes are looked up in the list of the system.
 *
 * A process belongs to the tree if it has inherited the tree's marker, an environment variable, or if its parent, or
 * the leader of its group or session, belongs to it. It stays there when they end. A process is missed only if it drops
 * the marker, has no such leader, and loses its parent between two searches.
 *
 * The marker is ignored below a server that was already running: pm2, for example, starts a service with the variables
 * of its client.
 */
import { randomBytes } from 'node:crypto';
import { listProcesses, type ListedProcess } from './process-list.ts';

/**
 * Returns a unique name, so that a nested tree has both markers. The underscore avoids the warning of `cairn` about
 * unknown variables that begin with CAIRN_.
 */
export function newMark(): string {
  return `_CAIRN_JOB_${randomBytes(8).toString('hex')}`;
}

export class ProcessTree {
  readonly #mark: string;
  /** The start of each process that was found, by its id. */
  #known = new Map<number, number>();
  /** The ids of the processes that were found, and of ended ones whose group or session goes on. */
  #leaders: ReadonlySet<number>;

  /** `root`: a child of this process that has just begun, with the variable `mark`. */
  constructor(root: number | undefined, mark: string) {
    this.#mark = mark;
    this.#leaders = new Set(root === undefined ? [] : [root]);
    const listed = listProcesses().find(({ pid }) => pid === root);
    if (listed !== undefined) this.#known.set(listed.pid, listed.start);
  }

  /** The ids of the processes that run. */
  find(): number[] {
    const pids = this.#search();
    // The list is no snapshot: a process can start another one and end while it is read.
    return pids.length > 0 ? pids : this.#search();
  }

  send(...signals: readonly NodeJS.Signals[]): void {
    for (const pid of this.find()) {
      try {
        for (const signal of signals) process.kill(pid, signal);
      } catch {
        // The process has ended, or belongs to another user.
      }
    }
  }

  #search(): number[] {
    const all = listProcesses();
    const ownStart = all.find(({ pid }) => pid === process.pid)?.start ?? 0;
    const others = new Set(all.filter(({ start }) => start >= ownStart));
    const leaders = new Set(this.#leaders);
    // The id of a leader may have gone to another process.
    for (const { pid, start } of others) if (this.#known.get(pid) !== start) leaders.delete(pid);
    const found: ListedProcess[] = [];
    const take = (belongs: (each: ListedProcess) => boolean): boolean => {
      const before = found.length;
      for (const each of others) {
        if (!belongs(each)) continue;
        others.delete(each);
        leaders.add(each.pid);
        found.push(each);
      }
      return found.length > before;
    };
    const isOfServer = serverTest(all, ownStart);
    take((each) => this.#known.get(each.pid) === each.start || (each.hasVariable(this.#mark) && !isOfServer(each)));
    while (take(({ parent, group, session }) => leaders.has(parent) || leaders.has(group) || leaders.has(session)));
    this.#known = new Map(found.map(({ pid, start }) => [pid, start]));
    const inUse = found.flatMap(({ pid, group, session }) => [pid, group, session]);
    this.#leaders = new Set(inUse.filter((id) => leaders.has(id)));
    return [...this.#known.keys()];
  }
}

/**
 * Returns a test for processes that descend from a server. A server is a process that is older than this process, and
 * is not its ancestor. Only an ancestor, or process 1, adopts the orphans of the command.
 */
function serverTest(all: readonly ListedProcess[], ownStart: number): (each: ListedProcess) => boolean {
  const byId = new Map(all.map((each) => [each.pid, each]));
  const lineOf = (pid: number): ListedProcess[] => {
    const line = new Set<ListedProcess>();
    for (let each = byId.get(pid); each !== undefined && !line.has(each); each = byId.get(each.parent)) line.add(each);
    return [...line];
  };
  const own = new Set(lineOf(process.pid));
  return ({ parent }) => lineOf(parent).some((each) => each.start < ownStart && each.pid !== 1 && !own.has(each));
}
