import type { Prng } from '../prng.ts';
import { drawDelayMs, type Delay } from './delay.ts';

/** How one direction between two hosts treats what it carries. */
export interface LinkProfile {
  readonly latency: Delay;
  /** Shared by all connections between the hosts; Infinity for no limit. */
  readonly bytesPerMs: number;
  /**
   * For a segment's packets. TCP sends them again, which takes longer each time and delays what
   * follows.
   */
  readonly lossProbability: number;
  /** For a segment with one flipped bit that TCP's checksum does not detect. */
  readonly corruptionProbability: number;
}

const FIRST_RETRANSMIT_MS = 200;
const MAX_RETRANSMITS = 6;

/** All that travels from one host to another. */
export class SimLink {
  readonly from: string;
  readonly to: string;
  profile: LinkProfile;
  /** Since when it drops everything, if it does. */
  cutSinceMs: number | undefined;
  /** The time that each segment needs for the way, whatever the profile. */
  distanceMs = 0;
  #busyUntilMs = 0;
  readonly #prng: Prng;

  constructor(from: string, to: string, profile: LinkProfile, prng: Prng) {
    this.from = from;
    this.to = to;
    this.profile = profile;
    this.#prng = prng;
  }

  /** As it was in the beginning, with nothing under way. */
  restore(profile: LinkProfile): void {
    this.profile = profile;
    this.#busyUntilMs = 0;
  }

  /** How long a segment of this size takes when it is sent now. */
  travelMs(nowMs: number, bytes: number): number {
    const { bytesPerMs, latency, lossProbability } = this.profile;
    this.#busyUntilMs = Math.max(nowMs, this.#busyUntilMs) + bytes / bytesPerMs;
    let lostMs = 0;
    for (let tries = 0; tries < MAX_RETRANSMITS && lossProbability > 0 && this.#prng.chance(lossProbability); tries++) {
      lostMs += FIRST_RETRANSMIT_MS * 2 ** tries;
    }
    return this.#busyUntilMs - nowMs + drawDelayMs(latency, this.#prng) + lostMs + this.distanceMs;
  }

  /** The segment as it arrives: itself, or now and then a copy with a flipped bit. */
  carry(bytes: Uint8Array): Uint8Array {
    const { corruptionProbability } = this.profile;
    if (corruptionProbability === 0 || !this.#prng.chance(corruptionProbability)) return bytes;
    const changed = bytes.slice();
    const at = this.#prng.below(changed.length);
    changed[at]! ^= 1 << this.#prng.below(8);
    return changed;
  }
}
