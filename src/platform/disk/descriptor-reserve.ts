/**
 * Connections and files share the descriptors of the process. Without a limit, anonymous clients
 * could use up all of them with idle connections, and the store could open no table and no segment
 * of the log.
 *
 * A fixed number of connections does not do: the store needs more descriptors as it grows, and
 * uWebSockets.js cannot limit its connections. So the node holds spare descriptors.
 * When no other is left, the ports stop growing, and then the spare ones are closed for the store
 * to use. That is a shortage. It ends when the node can hold them again.
 *
 * If the spare descriptors are used up too, and the store keeps failing to open files, the node
 * closes connections of clients.
 */
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { devNull } from 'node:os';
import type { Logger } from '../../base/logger.ts';
import { takeFailedOpens } from './failed-opens.ts';
import { PortConnections } from './port-connections.ts';

const MIN_SPARE = 8;
const MAX_SPARE = 1024;
/** The event loop of a thread has an epoll, an eventfd, an io_uring and both ends of a pipe. */
const DESCRIPTORS_PER_THREAD = 5;
/** The store waits this long for a descriptor if uWebSockets.js has taken the last one. */
const POLL_INTERVAL_MS = 250;
/** Counting takes a microsecond for each descriptor, so only every fourth poll counts them. */
const POLLS_PER_COUNT = 4;
/** No port accepts this many connections between two polls. While more descriptors are free, no spare is held. */
const PLENTY = 16_384;
/** For this many polls, a shortage ends only with a margin, so that the next connection does not begin another. */
const MARGIN_POLLS = 20;
/** During a shortage, a port may grow by this share of the spare descriptors. */
const GROWTH_SHARES: Readonly<Record<PortUsers, number>> = { clients: 1 / 8, peers: 1 / 4 };
/** Connections are closed when the store has failed to open a file before each of this many consecutive reviews. */
const MAX_STARVED_REVIEWS = 2;
/** Connections are closed until this share of the spare descriptors is free. */
const FREED_SHARE = 1 / 2;
const SHORTAGE = 'few file descriptors are left: new connections are refused';
const RAISE_LIMIT = 'raise the limit with ulimit -n or LimitNOFILE, or with prlimit while the node runs';
const WARN_EVERY_MS = 60_000;
const LIMITS_FILE = '/proc/self/limits';

/**
 * Says whether a port may keep a connection that it has just accepted. If not, the socket is
 * closed.
 */
export type ConnectionGate = (socket: Socket) => boolean;

export type PortUsers = 'clients' | 'peers';

/** A port that can neither refuse nor close single connections. */
export interface UngatedPort {
  /** Called before a shortage begins, and at each poll. */
  pause(isPaused: boolean): void;
  closeConnections(): void;
}

export class DescriptorReserve {
  readonly #logger: Logger;
  readonly #countTables: () => number;
  readonly #threads: number;
  readonly #spare: number[] = [];
  readonly #gated = new Map<PortConnections, PortUsers>();
  readonly #ungated = new Set<UngatedPort>();
  /** When each warning was last logged. */
  readonly #warnedMs = new Map<string, number>();
  #limit = descriptorLimit();
  #isShort = false;
  /** The log has told of a shortage, and not yet of its end. */
  #isReported = false;
  /** Since the shortage began. */
  #polls = 0;
  #starvedReviews = 0;
  #isReviewing = false;
  /** The last review found no free descriptor, so no port can accept a connection. */
  #isExhausted = false;
  #timer: NodeJS.Timeout | null = null;

  /** `threads` is the number of threads that start at their first use, which may be during a shortage. */
  constructor(logger: Logger, countTables: () => number, threads: number) {
    this.#threads = threads;
    this.#logger = logger;
    this.#countTables = countTables;
  }

  /** Why a port refuses new connections of clients, or null. A shortage closes each ungated port. */
  get problem(): string | null {
    if (!this.#isShort) return null;
    const isRefusing = this.#isExhausted || this.#ungated.size > 0 || this.#clientPorts.some((port) => port.isRefusing);
    return isRefusing ? `${SHORTAGE}; ${this.#remedy}` : null;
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

  /** Returns a function that removes the port. */
  watch(port: UngatedPort): () => void {
    this.#ungated.add(port);
    return () => this.#ungated.delete(port);
  }

  /** For one port. In a shortage the port may still grow a little, so health checks and peers get through. */
  gate(users: PortUsers = 'clients'): ConnectionGate {
    const connections = new PortConnections();
    this.#gated.set(connections, users);
    return (socket) => {
      this.#probe();
      return connections.admit(socket);
    };
  }

  get #clientPorts(): PortConnections[] {
    return [...this.#gated.keys()].filter((port) => this.#gated.get(port) === 'clients');
  }

  /** The reserve shrinks as the store grows. Otherwise tables alone would close the ports of all nodes for good. */
  get #spareCount(): number {
    return Math.max(MIN_SPARE, Math.min(MAX_SPARE, Math.floor((this.#limit - this.#countTables()) / 8)));
  }

  /** The part for threads shrinks with the rest of the reserve. */
  get #heldCount(): number {
    return this.#spareCount + Math.min(this.#spareCount, this.#threads * DESCRIPTORS_PER_THREAD);
  }

  get #remedy(): string {
    const isStoreLarge = this.#countTables() >= this.#limit / 2;
    return isStoreLarge
      ? `table files use most descriptors: ${RAISE_LIMIT}`
      : `find who opens so many connections, or ${RAISE_LIMIT}`;
  }

  #poll(): void {
    if (this.#isShort && ++this.#polls % POLLS_PER_COUNT === 0 && !this.#isReviewing) void this.#reviewShortage();
    this.#probe();
    this.#limitPorts();
  }

  /**
   * The system gives out the lowest free number, so one `open` tells how many descriptors are in
   * use at least.
   */
  #probe(): void {
    if (this.#isShort || this.#timer === null) return;
    try {
      if (this.#spare.length > 0) this.#release(this.#heldCount);
      const lowest = openSync(devNull, 'r');
      closeSync(lowest);
      if (lowest + PLENTY < this.#limit) return;
      const heldCount = this.#heldCount;
      while (this.#spare.length < heldCount) this.#spare.push(openSync(devNull, 'r'));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EMFILE' || code === 'ENFILE') this.#beginShortage();
    }
  }

  #beginShortage(): void {
    this.#isShort = true;
    this.#polls = 0;
    this.#starvedReviews = 0;
    // Releasing the spare descriptors resolves the failures so far.
    takeFailedOpens();
    this.#limitPorts();
    this.#release();
    this.#warn(SHORTAGE);
  }

  async #reviewShortage(): Promise<void> {
    this.#isReviewing = true;
    const free = await this.#countFree();
    if (this.#timer === null) return;
    this.#isExhausted = free <= 0;
    // The margin expires, because the store alone may leave less than the margin free.
    this.#isShort = free <= this.#heldCount * (this.#polls <= MARGIN_POLLS ? 1.25 : 1);
    if (this.#isShort) this.#warn(SHORTAGE);
    else if (this.#isReported) {
      this.#isReported = false;
      this.#logger.info({ limit: this.#limit }, 'enough file descriptors are free again: new connections are accepted');
    }
    this.#starvedReviews = takeFailedOpens() > 0 ? this.#starvedReviews + 1 : 0;
    if (this.#starvedReviews >= MAX_STARVED_REVIEWS) await this.#closeConnections();
    this.#isReviewing = false;
    this.#probe();
    this.#limitPorts();
  }

  /** Nobody knows the size of an ungated port, so it comes after the crowded ports and before the others. */
  async #closeConnections(): Promise<void> {
    this.#warn('almost no file descriptors are left: connections of clients are closed');
    const countMissing = async (): Promise<number> =>
      Math.ceil(FREED_SHARE * this.#spareCount) - (await this.#countFree());
    const shrinkTo = async (minSize: number): Promise<void> => {
      for (const port of this.#clientPorts.toSorted((a, b) => b.size - a.size))
        port.closeNewest(Math.min(await countMissing(), port.size - minSize));
    };
    await shrinkTo(this.#spareCount);
    if ((await countMissing()) > 0) for (const port of this.#ungated) port.closeConnections();
    await shrinkTo(this.#growthOf('clients'));
  }

  async #countFree(): Promise<number> {
    if (this.#limit === Infinity) return Infinity;
    try {
      // The operator may have changed the limit with prlimit.
      if (process.platform === 'linux') this.#limit = limitIn(await readFile(LIMITS_FILE, 'latin1'));
      return this.#limit - (await openDescriptors());
    } catch {
      // Reading these numbers takes a descriptor too.
      return 0;
    }
  }

  #growthOf(users: PortUsers): number {
    return Math.ceil(this.#spareCount * GROWTH_SHARES[users]);
  }

  #limitPorts(): void {
    for (const port of this.#ungated) port.pause(this.#isShort);
    for (const [port, users] of this.#gated) {
      if (this.#isShort) port.limitGrowth(this.#growthOf(users));
      else port.liftLimit();
    }
  }

  #warn(message: string): void {
    if (performance.now() - (this.#warnedMs.get(message) ?? -Infinity) < WARN_EVERY_MS) return;
    this.#warnedMs.set(message, performance.now());
    this.#isReported = true;
    this.#logger.warn({ limit: this.#limit, tableFiles: this.#countTables(), remedy: this.#remedy }, message);
  }

  #release(keptCount = 0): void {
    for (const descriptor of this.#spare.splice(keptCount)) closeSync(descriptor);
  }
}

let reportedLimit: number | undefined;

/**
 * How many files and connections the process may have open. Node.js raises it to the hard limit
 * when it starts. Infinity in a chroot without /proc, where the open ones can't be counted either.
 */
export function descriptorLimit(): number {
  if (process.platform === 'linux') return limitIn(existsSync(LIMITS_FILE) ? readFileSync(LIMITS_FILE, 'latin1') : '');
  // A report is slow once there are connections.
  type Report = { userLimits?: { open_files?: { soft: number | 'unlimited' } } };
  reportedLimit ??= Number((process.report.getReport() as Report).userLimits?.open_files?.soft) || Infinity;
  return reportedLimit;
}

function limitIn(limitsText: string): number {
  return Number(/^Max open files +(\d+)/m.exec(limitsText)?.[1] ?? Infinity);
}

async function openDescriptors(): Promise<number> {
  if (process.platform !== 'linux') return (await readdir('/dev/fd')).length;
  // From Linux 6.2 on, the size of the folder is that number.
  return (await stat('/proc/self/fd')).size || (await readdir('/proc/self/fd')).length;
}
