import { CairnError } from '../../src/base/errors.ts';
import { checkFileName, checkPrefix } from '../../src/platform/backup/file-name.ts';
import { sleep } from '../../src/ports/backoff.ts';
import type { BackupFile, BackupTarget } from '../../src/ports/backup-target.ts';
import type { Clock } from '../../src/ports/clock.ts';

export type TargetCall = 'list' | 'read' | 'write' | 'create' | 'remove';

export type TargetFault =
  /** Nothing was done. */
  | 'fails'
  /** It was done, and the caller gets an error. */
  | 'fails-when-done'
  /** Only of `write` and `create`. */
  | 'is-full'
  /** Half of the time passes before the call has its effect, the other half behind it. */
  | { readonly slowMs: number };

export interface MemoryTargetOptions {
  /** Several targets with the same files are one target, as several nodes see it. */
  readonly files?: Map<string, Uint8Array>;
  /** Asked at each call; null for one that goes well. `name` is the prefix of a list. */
  readonly fault?: (call: TargetCall, name: string) => TargetFault | null;
  /** For slow calls. */
  readonly clock?: Clock;
}

/** Keeps a backup in memory, and fails as folders and stores do. */
export class MemoryTarget implements BackupTarget {
  readonly address = 'memory';
  readonly files: Map<string, Uint8Array>;
  readonly #options: MemoryTargetOptions;

  constructor(options: MemoryTargetOptions = {}) {
    this.#options = options;
    this.files = options.files ?? new Map<string, Uint8Array>();
  }

  async list(prefix: string): Promise<readonly BackupFile[]> {
    checkPrefix(prefix);
    return await this.#call('list', prefix, () =>
      Array.from(this.files, ([name, { length }]) => ({ name, bytes: length }))
        .filter(({ name }) => name.startsWith(prefix))
        .sort((a, b) => (a.name < b.name ? -1 : 1)),
    );
  }

  async read(name: string): Promise<Uint8Array | null> {
    checkFileName(name);
    return await this.#call('read', name, () => this.files.get(name)?.slice() ?? null);
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    checkFileName(name);
    await this.#call('write', name, () => this.files.set(name, Uint8Array.from(bytes)));
  }

  async create(name: string, bytes: Uint8Array): Promise<boolean> {
    checkFileName(name);
    return await this.#call('create', name, () => {
      if (this.files.has(name)) return false;
      this.files.set(name, Uint8Array.from(bytes));
      return true;
    });
  }

  async remove(name: string): Promise<void> {
    checkFileName(name);
    await this.#call('remove', name, () => this.files.delete(name));
  }

  async #call<T>(call: TargetCall, name: string, work: () => T): Promise<T> {
    const fault = this.#options.fault?.(call, name) ?? null;
    const pauseMs = fault !== null && typeof fault === 'object' ? fault.slowMs / 2 : 0;
    const text = `memory: expected to ${call} ${name}`;
    if (fault === 'fails') throw new CairnError('unavailable', `${text}, found a fault`);
    if (fault === 'is-full' && (call === 'write' || call === 'create'))
      throw new CairnError('disk_full', `${text}, found no space`);
    await this.#pass(pauseMs);
    const result = work();
    await this.#pass(pauseMs);
    if (fault === 'fails-when-done') throw new CairnError('unavailable', `${text}, found a fault behind it`);
    return result;
  }

  async #pass(pauseMs: number): Promise<void> {
    if (pauseMs === 0) return;
    const { clock } = this.#options;
    if (clock === undefined) throw new Error('a slow call needs a clock');
    await sleep(clock, pauseMs);
  }
}
