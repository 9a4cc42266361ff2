/**
 * Connections and files share the descriptors of the process. Without a limit, anonymous clients
 * could use up all of them with idle connections, and the store could open no table and no segment
 * of the log.
 *
 * A fixed number of connections does not do: the store needs more descriptors as it grows, and
 * uWebSockets.js 20.30 neither counts nor refuses connections. So the node holds spare descriptors.
 * When no other is left, the ports stop growing, and then the spare ones are closed for the store
 * to use. That is a shortage. It ends when the node can hold them again.
 */
import { closeSync, existsSync, openSync, readdirSync, readFileSync, statSync } from 'node:fs';
import type { Socket } from 'node:net';
import { devNull } from 'node:os';
import type { Logger } from '../../base/logger.js';

const MAX_SPARE = 1024;
/** The store waits this long for a descriptor if uWebSockets.js has taken the last one. */
const POLL_INTERVAL_MS = 250;
/** Counting takes a microsecond for each descriptor, so only every fourth poll counts them. */
const POLLS_PER_COUNT = 4;
/** No port accepts this many connections between two polls. While more descriptors are free, no spare is held. */
const PLENTY = 16_384;
const WARN_EVERY_MS = 60_000;
const LIMITS_FILE = '/proc/self/limits';

/**
 * Says whether a port may keep a connection that it has just accepted. If not, the socket is
 * closed.
 */
export type ConnectionGate = (socket: Socket) => boolean;

export class DescriptorReserve {
  readonly #logger: Logger;
  readonly #spare: number[] = [];
  readonly #listeners = new Set<(isShort: boolean) => void>();
  #limit = descriptorLimit();
  #isShort = false;
  #polls = 0;
  #warnedMs = -Infinity;
  #timer: NodeJS.Timeout | null = null;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Call this after the store has opened its files, which take priority over the spare descriptors. */
  start(): void {
    this.#timer = setInterval(() => this.#poll(), POLL_INTERVAL_MS).unref();
    this.#probe();
  }

  close(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#release();
  }

  /**
   * For a port that can't refuse single connections. `listener` is called before a shortage begins, and at each poll.
   * Returns a function that removes the listener.
   */
  watch(listener: (isShort: boolean) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * For one port. In a shortage the port may grow by an eighth of the spare descriptors, so health
   * checks and peers get through while another port is flooded. Beyond that a new connection
   * replaces the oldest one that has sent nothing, or is refused.
   */
  gate(): ConnectionGate {
    const open = new Set<Socket>();
    const unheard = new Set<Socket>();
    let most = Infinity;
    const forget = (socket: Socket): void => {
      open.delete(socket);
      unheard.delete(socket);
    };
    const makeRoom = (): boolean => {
      for (const socket of unheard) {
        unheard.delete(socket);
        if (socket.bytesRead > 0) continue;
        forget(socket.destroy());
        return true;
      }
      return false;
    };
    this.watch((isShort) => {
      most = isShort ? Math.min(most, open.size + Math.ceil(this.#spareCount / 8)) : Infinity;
    });
    return (socket) => {
      this.#probe();
      if (open.size >= most && !makeRoom()) {
        socket.destroy();
        return false;
      }
      open.add(socket);
      unheard.add(socket);
      socket.once('close', () => forget(socket));
      return true;
    };
  }

  get #spareCount(): number {
    return Math.min(MAX_SPARE, Math.floor(this.#limit / 8));
  }

  #poll(): void {
    if (this.#isShort && ++this.#polls % POLLS_PER_COUNT === 0 && this.#hasRoomAgain()) this.#isShort = false;
    this.#probe();
    this.#notifyListeners();
  }

  /**
   * The system gives out the lowest free number, so one `open` tells how many descriptors are in
   * use at least.
   */
  #probe(): void {
    if (this.#isShort || this.#timer === null) return;
    try {
      const lowest = openSync(devNull, 'r');
      closeSync(lowest);
      if (lowest + PLENTY < this.#limit) return;
      while (this.#spare.length < this.#spareCount) this.#spare.push(openSync(devNull, 'r'));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EMFILE' || code === 'ENFILE') this.#beginShortage();
    }
  }

  #beginShortage(): void {
    this.#isShort = true;
    this.#notifyListeners();
    this.#release();
    if (performance.now() - this.#warnedMs < WARN_EVERY_MS) return;
    this.#warnedMs = performance.now();
    const remedy = 'raise the limit with ulimit -n or LimitNOFILE, or find who opens so many connections';
    this.#logger.warn({ limit: this.#limit, remedy }, 'few file descriptors are left: new connections are refused');
  }

  /** The check has a margin, so that the next connection does not begin the next shortage. */
  #hasRoomAgain(): boolean {
    try {
      // The operator may have raised it with prlimit.
      this.#limit = descriptorLimit();
      return this.#limit === Infinity || this.#limit - openDescriptors() >= this.#spareCount * 1.25;
    } catch {
      // Reading these numbers takes a descriptor too.
      return false;
    }
  }

  #notifyListeners(): void {
    for (const listener of this.#listeners) listener(this.#isShort);
  }

  #release(): void {
    for (const descriptor of this.#spare.splice(0)) closeSync(descriptor);
  }
}

let reportedLimit: number | undefined;

/**
 * How many files and connections the process may have open. Node.js raises it to the hard limit
 * when it starts. Infinity in a chroot without /proc, where the open ones can't be counted either.
 */
export function descriptorLimit(): number {
  if (process.platform === 'linux') {
    const limits = existsSync(LIMITS_FILE) ? readFileSync(LIMITS_FILE, 'latin1') : '';
    return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
  }
  // A report is slow once there are connections.
  type Report = { userLimits?: { open_files?: { soft: number | 'unlimited' } } };
  reportedLimit ??= Number((process.report.getReport() as Report).userLimits?.open_files?.soft) || Infinity;
  return reportedLimit;
}

function openDescriptors(): number {
  if (process.platform !== 'linux') return readdirSync('/dev/fd').length;
  // From Linux 6.2 on, the size of the folder is that number.
  return statSync('/proc/self/fd').size || readdirSync('/proc/self/fd').length;
}
