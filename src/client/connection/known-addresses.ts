// A program may outlive all nodes in its `endpoints`. So the client also connects to the members that the cluster's map
// names. The endpoints come first, because they are the user's choice, and because a client behind a proxy or NAT may
// reach no member at all. Such a client must lose little time, so a round tries only a few members.

import type { Random } from '../../ports/random.ts';
import type { Endpoint } from './first-channel.ts';

const MAX_MEMBERS_PER_ROUND = 3;

export interface Member extends Endpoint {
  readonly nodeId: string;
  readonly learnedIn: string;
}

/** Decides in which order a pool tries its endpoints and the cluster's members. */
export class KnownAddresses {
  /** True if the client knows no alternative to its connection. */
  isOnly: boolean;
  /** The address of the pool's last connection. */
  current: Endpoint | null = null;
  readonly #endpoints: readonly Endpoint[];
  /** Omits the members whose address is an endpoint. */
  #members: readonly Member[] = [];
  /** The endpoint to try next. */
  #next = 0;
  #isAtMember = false;
  #nodeId = '';
  /** How many connections to endpoints were left since a member was last tried first. */
  #refusals = 0;

  constructor(endpoints: readonly Endpoint[]) {
    this.#endpoints = endpoints;
    this.isOnly = endpoints.length === 1;
  }

  learn(members: readonly Member[]): void {
    // A node that is still joining has an empty map.
    if (members.length === 0) return;
    this.#members = members.filter((member) => !this.#endpoints.some((each) => isSameEndpoint(each, member)));
    this.#updateIsOnly();
  }

  /** The members begin at a random position, so that the clients of a lost node spread over the cluster. */
  nextRound(random: Random): Endpoint[] {
    const endpoints = rotated(this.#endpoints, this.#next);
    if (!this.#usesMembers) return endpoints;
    const members = rotated(this.#members, random.uint32() % this.#members.length);
    // Endpoints that accept connections but can't serve would otherwise win every round.
    const isMembersTurn = this.#refusals >= endpoints.length;
    const first = isMembersTurn ? members.filter(({ nodeId }) => nodeId !== this.#nodeId).slice(0, 1) : [];
    if (isMembersTurn) this.#refusals = 0;
    const rest = members.filter((member) => !first.includes(member));
    return [...first, ...endpoints, ...rest.slice(0, MAX_MEMBERS_PER_ROUND - first.length)];
  }

  /** Like `nextRound`, but each search begins at another endpoint, since the last search may have found a bad node. */
  nextSearch(random: Random): Endpoint[] {
    const round = this.nextRound(random);
    this.#next = (this.#next + 1) % this.#endpoints.length;
    // A single endpoint may be a balancer, which passes each connection to another node.
    return this.#endpoints.length === 1 ? [...round, ...this.#endpoints, ...this.#endpoints] : round;
  }

  connected(address: Endpoint, nodeId: string): void {
    this.current = address;
    this.#nodeId = nodeId;
    this.#isAtMember = address.learnedIn !== undefined;
    if (!this.#isAtMember) this.#next = (this.#endpoints.indexOf(address) + 1) % this.#endpoints.length;
    this.#updateIsOnly();
  }

  /** Records that the connected node can't serve. */
  refused(): void {
    if (!this.#isAtMember) this.#refusals++;
  }

  /** A second address of the node behind an endpoint, such as its address within a container, is no alternative. */
  get #usesMembers(): boolean {
    return this.#members.some(({ nodeId }) => this.#isAtMember || nodeId !== this.#nodeId);
  }

  #updateIsOnly(): void {
    this.isOnly = this.#endpoints.length === 1 && !this.#usesMembers;
  }
}

export function isSameEndpoint(one: Endpoint, other: Endpoint): boolean {
  return one.host === other.host && one.port === other.port;
}

function rotated<T>(list: readonly T[], start: number): T[] {
  return [...list.slice(start), ...list.slice(0, start)];
}
