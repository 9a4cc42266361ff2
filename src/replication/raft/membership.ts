import { assert } from '../../base/assert.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { decodeConfiguration } from './configuration-codec.ts';
import { internConfiguration, NO_CONFIGURATION, type Configuration } from './configuration.ts';
import type { Entry, MemberId } from './entry.ts';

/** A configuration and the index of the entry that it comes from. */
export interface ConfigurationAt {
  readonly index: number;
  readonly configuration: Configuration;
}

/**
 * The configurations of a log. A configuration is in force as soon as its entry is *appended*
 * (thesis 4.1), not when it is applied as in etcd. So it depends on the log alone: replicas with
 * the same log count the same majorities, and the new voters alone can end a joint configuration. A
 * truncation may take configurations back, but never below the commit index. So the newest applied
 * one and all later ones are kept.
 */
export class RaftMembership {
  /** Ascending by index; the last one is in force. */
  #history: ConfigurationAt[];
  /** The last configuration of `#history`. Cached, because each message needs it several times. */
  #current: Configuration;

  constructor(start: ConfigurationAt) {
    this.#history = [start];
    this.#current = internConfiguration(start.configuration);
  }

  get current(): Configuration {
    return this.#current;
  }

  get currentIndex(): number {
    return this.#history[this.#history.length - 1]!.index;
  }

  /** The configuration in force at `index`; undefined if only newer ones are known. */
  at(index: number): ConfigurationAt | undefined {
    return this.#history.findLast((known) => known.index <= index);
  }

  append(entry: Entry): void {
    assert(entry.index > this.currentIndex, 'configuration entries come in index order');
    this.#current = internConfiguration(decodeConfiguration(entry.data));
    this.#history.push({ index: entry.index, configuration: this.#current });
  }

  truncateFrom(index: number): void {
    if (bugPlanted('raft-configuration-kept')) return;
    while (this.currentIndex >= index && this.#history.length > 1) this.#history.pop();
    this.#current = internConfiguration(this.#history.at(-1)!.configuration);
    assert(this.currentIndex < index, 'a configuration below the commit index stays');
  }

  /** Drops the configurations that are superseded at the applied index `index`. */
  forgetBelow(index: number): void {
    while (this.#history.length > 1 && this.#history[1]!.index <= index) this.#history.shift();
  }

  reset(start: ConfigurationAt): void {
    this.#history = [start];
    this.#current = internConfiguration(start.configuration);
  }

  /**
   * Whether `id` may campaign: it is a voter, or its removal is not committed yet. In the second case it may be the
   * only member whose log can win an election (thesis 4.2.2).
   */
  mayStand(id: MemberId, commit: number): boolean {
    if (this.current.isVoter(id)) return true;
    return this.currentIndex > commit && (this.at(commit)?.configuration ?? NO_CONFIGURATION).isVoter(id);
  }
}
