/**
 * An operator who turns encryption on, rotates keys and turns it off, while all other faults continue. Each change is a
 * restart of one node, and does not wait for the end of the rotation before it. The disks are checked all the time.
 */
import { keyIdText, PLAIN } from '../../../src/base/key-id.ts';
import { Prng } from '../../prng.ts';
import type { KeyList } from '../../../src/encoding/codec/encryption-keys.ts';
import { EncryptedDisks } from '../../checkers/encrypted-disks.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { SimMachine } from '../../sim-machine.ts';
import type { PlannedFault } from '../fault-plan.ts';
import { restart } from '../faults/inflict.ts';
import type { Host } from '../host.ts';
import type { ClusterKeys, SimCluster } from '../sim-cluster.ts';
import { isMissingKey, KeyFiles } from './key-files.ts';

const KEY_FAULTS = ['key-change', 'key-change', 'key-removal', 'wrong-key'] as const;
export type KeyFault = PlannedFault<(typeof KEY_FAULTS)[number]>;

const FAULT_EVERY_MS = [300, 700, 1500];
const LONGEST_DOWN_MS = 200;
/** Production uses the longest interval. */
const ROTATION_INTERVALS_MS = [20, 200, 1000];
/** A slow reader may pin old tables for 30 s. */
const ROTATED_MS = 60_000;
/** How soon a disk is searched after its node's status has changed, and how often while the status stays the same. */
const POLL_INTERVAL_MS = 5;
const SEARCH_EVERY_MS = 500;

/** The operator's restarts in one run, numbered from `firstNumber`. All are over after `durationMs`. */
export function drawKeyFaults(prng: Prng, firstNumber: number, durationMs: number, slowness: number): KeyFault[] {
  const everyMs = prng.pick(FAULT_EVERY_MS) * slowness;
  const plan: KeyFault[] = [];
  for (let atMs = prng.unit() * everyMs; atMs < durationMs - LONGEST_DOWN_MS; atMs += prng.unit() * 2 * everyMs) {
    const [number, fault] = [firstNumber + plan.length, prng.pick(KEY_FAULTS)];
    plan.push({ number, atMs, fault, durationMs: prng.unit() * LONGEST_DOWN_MS, dice: prng.uint32() });
  }
  return plan;
}

export interface EncryptingOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly encryptsBackup: boolean;
  /** By default `prng` decides. */
  readonly rotationIntervalMs?: number;
  /** As in `AttachOptions`. */
  readonly slowness?: number;
}

export class Encrypting implements ClusterKeys {
  readonly files: KeyFiles;
  readonly rotationIntervalMs: number;
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #slowness: number;
  readonly #disks: EncryptedDisks;
  /** The processes that get a wrong key, each with the number of disk mutations before its start. */
  readonly #wrongStarts = new WeakMap<SimMachine, { readonly keys: KeyList; mutations: number }>();
  readonly #searches = new WeakMap<SimMachine, { readonly claim: string; readonly atMs: number }>();

  constructor({ cluster, scheduler, prng, encryptsBackup, rotationIntervalMs, slowness = 1 }: EncryptingOptions) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#slowness = slowness;
    this.files = new KeyFiles(prng.fork(), encryptsBackup);
    this.rotationIntervalMs = rotationIntervalMs ?? prng.pick(ROTATION_INTERVALS_MS);
    this.#disks = new EncryptedDisks(this.files.keys.map(({ id }) => id));
    cluster.keys = this;
    this.#poll();
  }

  starting(host: Host): KeyList {
    const { disk } = host.machine;
    disk.onWrite = (path, offset, bytes) => this.#judge(this.#disks.written(host.name, path, offset, bytes));
    const wrong = this.#wrongStarts.get(host.machine);
    if (wrong === undefined) return this.files.of(host);
    wrong.mutations = disk.mutationCount;
    return wrong.keys;
  }

  explains({ name, machine }: Host, error: unknown): boolean {
    const wrong = this.#wrongStarts.get(machine);
    const broken = (what: string): void => this.#judge(new InvariantViolation('wrong-key-is-not-damage', what));
    if (wrong === undefined) {
      if (isMissingKey(error)) broken(`${name} has all keys that it asked for, and ends with "${error.message}"`);
      return false;
    }
    const changes = machine.disk.mutationCount - wrong.mutations;
    if (!isMissingKey(error)) broken(`${name} lacks a key, and ends with "${String(error)}"`);
    else if (changes > 0) broken(`${name} lacks a key, and has changed its disk ${changes} times`);
    this.#cluster.reached.count('starts refused for a missing key');
    return true;
  }

  /** Resolves when all planned faults have been injected and undone. */
  async run(plan: readonly KeyFault[]): Promise<void> {
    await Promise.all(plan.map((fault) => this.#inflict(fault)));
  }

  /** Restarts the node with a file that lacks a key. After the refusal it gets its own file again. */
  async startWithWrongKeys(host: Host, keys: KeyList, end: 'exit' | 'power-loss'): Promise<void> {
    this.#cluster.kill(host, end);
    this.#wrongStarts.set(host.machine, { keys, mutations: 0 });
    await restart(this.#cluster, host);
  }

  /** Runs the world until no running node has a byte left to rewrite. */
  async awaitRotations(limitMs = ROTATED_MS): Promise<void> {
    const unfinished = (): Host | undefined => {
      this.#look();
      return this.#cluster.hosts.find(({ running }) => (running?.node.encryption.status().bytesLeft ?? 0) > 0);
    };
    if (await this.#scheduler.runUntil(() => unfinished() === undefined, limitMs)) return;
    const { name, running } = unfinished()!;
    const status = JSON.stringify(running!.node.encryption.status());
    throw new Error(`liveness: the rotation of ${name} has not ended after ${limitMs} ms: ${status}`);
  }

  /** To be called when all is healed. Afterwards one node shows that it starts without its old keys. */
  async finish(): Promise<void> {
    await this.awaitRotations();
    const { hosts, reached } = this.#cluster;
    reached.count('nonces compared', this.#disks.envelopeCount);
    const host = this.#prng.pick([...hosts]);
    if (host.running === null || host.isLeaving) return;
    reached.count('keys removed', this.files.removeUnneeded(host));
    this.#cluster.kill(host, 'power-loss');
    await this.#scheduler.run(restart(this.#cluster, host), ROTATED_MS);
  }

  async #inflict({ atMs, fault, durationMs, dice }: KeyFault): Promise<void> {
    await this.#scheduler.sleep(atMs);
    const cluster = this.#cluster;
    const prng = new Prng(dice);
    const host = prng.pick([...cluster.hosts]);
    if (host.running === null || host.isOut) return;
    const end = prng.pick(['exit', 'power-loss'] as const);
    if (fault === 'wrong-key') {
      const keys = this.files.wrongFor(host, prng);
      return keys === null ? undefined : this.startWithWrongKeys(host, keys, end);
    }
    // A disk that is set back needs the keys that it had then.
    if (cluster.damaged !== host && !cluster.hasCopy)
      cluster.reached.count('keys removed', this.files.removeUnneeded(host));
    if (fault === 'key-change') this.#changeFirstKey(host, prng);
    cluster.kill(host, end);
    await this.#scheduler.sleep(durationMs);
    await restart(cluster, host);
  }

  #changeFirstKey(host: Host, prng: Prng): void {
    const { writingId } = this.files.of(host);
    const isTurnedOff = writingId !== PLAIN && prng.chance(0.3);
    this.files.putFirst(host, isTurnedOff ? 'plain' : prng.pick(this.files.keys.filter(({ id }) => id !== writingId)));
    const { reached } = this.#cluster;
    reached.count(
      writingId === PLAIN ? 'encryption turned on' : isTurnedOff ? 'encryption turned off' : 'keys rotated',
    );
    if (host.running!.node.encryption.status().bytesLeft > 0) reached.count('keys changed during a rotation');
  }

  #poll(): void {
    this.#scheduler.schedule(POLL_INTERVAL_MS * this.#slowness, () => {
      this.#look();
      this.#poll();
    });
  }

  #look(): void {
    const { nowMs } = this.#scheduler;
    for (const { name, running, machine } of this.#cluster.hosts) {
      if (running === null || machine.disk.isOff) continue;
      if (this.#wrongStarts.has(machine)) {
        this.#judge(new InvariantViolation('wrong-key-is-not-damage', `${name} has started without its key`));
      }
      const status = running.node.encryption.status();
      const claim = `${status.neededKeys.join()} ${status.bytesLeft === 0}`;
      const last = this.#searches.get(machine);
      if (last?.claim === claim && nowMs < last.atMs + SEARCH_EVERY_MS * this.#slowness) continue;
      this.#searches.set(machine, { claim, atMs: nowMs });
      this.#judge(this.#disks.search(name, machine.disk, status));
      const isEncrypted = status.bytesLeft === 0 && status.key !== keyIdText(PLAIN);
      if (isEncrypted) this.#cluster.reached.count('disks searched for plain bytes');
    }
  }

  #judge(violation: InvariantViolation | null): void {
    if (violation !== null) this.#scheduler.fail(violation);
  }
}
