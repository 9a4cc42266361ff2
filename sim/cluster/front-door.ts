import { CairnError } from '../../src/base/errors.ts';
import type { StoredVersion } from '../../src/encoding/codec/versions.ts';
import type { Command, Done, TxnOperation } from '../../src/database/commands/command.ts';
import type { Key } from '../../src/database/commands/key.ts';
import type { Service } from '../../src/database/service/service.ts';
import type { ReadOptions, Scan, ScanOptions } from '../../src/database/reads/scan.ts';
import type { Watch, WatchEvent } from '../../src/database/watch/watch.ts';
import type { WatchOptions } from '../../src/database/watch/watches.ts';
import type { AccessCall, Need } from '../checkers/access.ts';
import type { Running } from './host.ts';
import { portGet } from './port-get.ts';

/** What a client of the simulator needs of a watch. */
export type ClientWatch = Pick<Watch, 'state' | 'from' | 'next' | 'close'>;

/** What clients of the simulator call. */
export interface ClientCalls extends Pick<Service, 'partitionCount' | 'get' | 'write' | 'openScan'> {
  openWatch(options: WatchOptions): Promise<ClientWatch>;
}

/** The calls of a node without access control. */
export function openDoor(running: Running): ClientCalls {
  const { service } = running.node;
  return {
    partitionCount: service.partitionCount,
    get: (key, options) => portGet(running, service, key, options),
    write: (command, done) => service.write(command, done),
    openScan: (options) => service.openScan(options),
    openWatch: (options) => service.openWatch(options),
  };
}

/** The credentials of a client. */
export interface Pass {
  /** Empty for an anonymous client. */
  readonly user: string;
  /** Null for a certificate. */
  readonly login: { readonly number: number; readonly token: string } | null;
}

export interface FrontDoorOptions {
  readonly running: Running;
  readonly nodeName: string;
  readonly pass: Pass;
  readonly point: () => number;
  /** The epoch of the users and roles that all other nodes have reached. */
  readonly epochElsewhere: () => number;
  readonly record: (call: AccessCall) => void;
}

export const MISSING_RIGHTS: ReadonlySet<string> = new Set(['forbidden', 'unauthenticated']);

/**
 * Authenticates a client's calls as the HTTP and binary ports do: with authentication on, they need a token or a
 * certificate. Tells the checker which calls were executed, and which were rejected.
 */
export class FrontDoor implements ClientCalls {
  readonly #options: FrontDoorOptions;
  readonly #knewUsers: boolean;

  constructor(options: FrontDoorOptions) {
    this.#options = options;
    this.#knewUsers = options.running.node.access.known.epoch > 0;
  }

  get partitionCount(): number {
    return this.#options.running.node.service.partitionCount;
  }

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    return this.#ask([needOf('read', key)], (service) => portGet(this.#options.running, service, key, options));
  }

  write(command: Command, done: Done): void {
    const { running, point } = this.#options;
    const needs = needsOf(command);
    const invoked = point();
    const group = 'key' in command ? running.node.host.groups[command.key.partition]! : null;
    const { raft } = group ?? {};
    const epochElsewhere = this.#options.epochElsewhere();
    const term = raft?.role === 'follower' ? raft.term : -1;
    const answered: Done = (outcome) => {
      // A node that is a follower in the same term at the start and the end of a call has not led in between.
      const isForwarded = term !== -1 && group?.raft === raft && raft?.role === 'follower' && raft.term === term;
      if (!(outcome instanceof CairnError) || outcome.code === 'precondition_failed') {
        this.#record(needs, invoked, false, isForwarded ? epochElsewhere : null);
      } else if (MISSING_RIGHTS.has(outcome.code)) this.#record(needs, invoked, true);
      done(outcome);
    };
    let service;
    try {
      service = this.#enter();
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      queueMicrotask(() => answered(error));
      return;
    }
    service.write(command, answered);
  }

  async openScan(options: ScanOptions): Promise<Scan> {
    const needs = [rangeNeed(options.startKey, options.endKey)];
    const scan = await this.#ask(needs, (service) => service.openScan(options));
    return {
      revision: scan.revision,
      get done() {
        return scan.done;
      },
      // A range that was opened without a token must be reopened, so a rejection proves nothing here.
      read: async (limit, maxBytes, take) => {
        const invoked = this.#options.point();
        await scan.read(limit, maxBytes, take);
        this.#record(needs, invoked, false);
      },
      close: () => scan.close(),
    };
  }

  async openWatch(options: WatchOptions): Promise<ClientWatch> {
    const needs = options.ranges.map(({ startKey, endKey }) => rangeNeed(startKey, endKey));
    const watch = await this.#ask(needs, (service) => service.openWatch(options));
    return {
      state: watch.state,
      from: watch.from,
      next: async (): Promise<WatchEvent | null> => {
        const news = await watch.next();
        // A waiting watch must receive no more events after its user has lost the right.
        if (news !== null) this.#record(needs, this.#options.point(), false);
        return news;
      },
      close: () => watch.close(),
    };
  }

  /** Throws `unauthenticated`. */
  #enter(): Service {
    const { running, pass } = this.#options;
    const { service, access } = running.node;
    const { known } = access;
    if (!known.isRequired) return known.stranger.over(service);
    const { user, login } = pass;
    const identity = login === null && user !== '' ? known.ofUser(user) : known.identify(login?.token ?? '');
    const refusal = identity.refusal();
    if (refusal !== null) throw refusal;
    return identity.over(service);
  }

  async #ask<T>(needs: readonly Need[], ask: (service: Service) => Promise<T>): Promise<T> {
    const invoked = this.#options.point();
    try {
      const answer = await ask(this.#enter());
      this.#record(needs, invoked, false);
      return answer;
    } catch (error) {
      const isRefused = error instanceof CairnError && MISSING_RIGHTS.has(error.code);
      if (isRefused) this.#record(needs, invoked, true);
      throw error;
    }
  }

  #record(needs: readonly Need[], invoked: number, isRefused: boolean, epochElsewhere: number | null = null): void {
    // A node whose disk was set back to before the first user asks for no token, and then tells its caller to reconnect.
    if (isRefused && !this.#knewUsers) return;
    const { nodeName: node, pass, point, record } = this.#options;
    const { user, login } = pass;
    const who = { node, user, login: login?.number ?? null };
    record({ ...who, needs, invoked, returned: point(), isRefused, epochElsewhere });
  }
}

function needsOf(command: Command): readonly Need[] {
  switch (command.kind) {
    case 'batch':
      return command.operations.map(({ key }) => needOf('write', key));
    case 'etcd':
      throw new Error('the clients of the etcd keyspace do not use this service');
    case 'updateOne':
      throw new Error('the workers of a job queue do not use this service');
    case 'deleteUnchanged':
      return command.keys.map((key) => needOf('write', key));
    case 'txn':
      return [
        ...command.compares.map((each) =>
          each.target === 'range' ? rangeNeed(each.startKey, each.endKey) : needOf('read', each.key),
        ),
        ...[...command.success, ...command.failure].flatMap(needsOfOperation),
      ];
    default:
      return needsOfOperation(command);
  }
}

/** A patch reveals the previous value, so it also needs the right to read. */
function needsOfOperation({ kind, key }: TxnOperation | Extract<Command, { key: Key }>): readonly Need[] {
  if (kind === 'get') return [needOf('read', key)];
  const write = needOf('write', key);
  return kind === 'put' || kind === 'delete' ? [write] : [needOf('read', key), write];
}

function needOf(right: Need['right'], { bytes }: Key): Need {
  const startKey = Buffer.from(bytes).toString();
  return { right, startKey, endKey: `${startKey}\0` };
}

function rangeNeed(startKey: Uint8Array, endKey: Uint8Array | null): Need {
  const end = endKey === null ? null : Buffer.from(endKey).toString();
  return { right: 'read', startKey: Buffer.from(startKey).toString(), endKey: end };
}
