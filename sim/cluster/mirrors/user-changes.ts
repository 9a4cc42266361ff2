// An administrator who creates users with tokens at the source, and removes them again. Once there is a user, each
// mirror needs a token too. Other clients need none, as authentication stays off.

import { LISTED } from '../../../src/database/access/auth-config.ts';
import type { Role } from '../../../src/base/roles.ts';
import { errorOrThrow } from '../../../src/base/errors.ts';
import type { Prng } from '../../prng.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { ADMINISTRATOR } from '../sim-cluster.ts';
import type { MirrorWorld } from './mirror-world.ts';

const CLERK: Role = { name: 'clerk', allow: [{ prefix: 'a/', rights: ['read'] }] };
/** Tokens expire by each cluster's own clock, which may be a day ahead. */
const TOKEN_MS = 30 * 86_400_000;
/** Each node must enforce the last change within this time. */
const KNOWN_MS = 10_000;

/** A user whose last change was answered. */
interface Known {
  readonly token: string;
  readonly isRemoved: boolean;
  /** The last forced promotion or rewind before the change. A later one may lose it. */
  readonly lastLoss: MirrorWorld['lastLoss'];
}

export class UserChanges {
  readonly #world: MirrorWorld;
  readonly #prng: Prng;
  readonly #users = new Map<string, Known>();
  #lastNumber = 0;

  constructor(world: MirrorWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  /** Must end before any mirror starts, and before any fault. */
  async begin(): Promise<void> {
    const { source, sites } = this.#world;
    const { node } = source;
    const root = { name: ADMINISTRATOR, password: 'hash', isReset: false, key: node.access.newKey() };
    await node.access.change('', { what: 'administrator', ...root });
    await node.access.change(ADMINISTRATOR, { what: 'role', role: CLERK });
    const token = await newToken(node, ADMINISTRATOR);
    for (const site of sites) site.token = token;
  }

  /** No name is used twice, so a change of unknown outcome can't undo a later one. */
  async change(): Promise<void> {
    const { clients, source, lastLoss, reached } = this.#world;
    const present = [...this.#users].filter(([, { isRemoved }]) => !isRemoved);
    if (present.length > 0 && this.#prng.chance(0.4)) {
      const [name, { token }] = this.#prng.pick(present);
      this.#users.delete(name);
      const answer = await clients.ask(source, ({ access }) => access.change(ADMINISTRATOR, { what: 'no-user', name }));
      if (answer === null) return;
      this.#users.set(name, { token, isRemoved: true, lastLoss });
      return reached.count('users removed');
    }
    const name = `user-${++this.#lastNumber}`;
    const token = await clients.ask(source, async (node) => {
      await node.access.change(ADMINISTRATOR, { what: 'user', name, roles: [CLERK.name] });
      return newToken(node, name);
    });
    if (token !== null) this.#users.set(name, { token, isRemoved: false, lastLoss });
  }

  /** Each node that has not diverged must eventually have the users of the source, with all answered changes. */
  async check(): Promise<void> {
    const world = this.#world;
    const endMs = world.scheduler.nowMs + KNOWN_MS;
    while (this.#problem() !== null && world.scheduler.nowMs < endMs) await world.pass(100);
    const problem = this.#problem();
    if (problem !== null) throw new Error(`access: ${problem}, ${KNOWN_MS} ms after the last change`);
    if (world.source !== world.a) world.reached.count('users checked after a promotion', this.#users.size);
  }

  #problem(): string | null {
    const { sites, source, lastLoss } = this.#world;
    for (const node of sites.filter(({ hasDiverged }) => !hasDiverged).flatMap(({ nodes }) => nodes)) {
      const { nodeId } = node.service;
      const [expected, found] = [source.node, node].map(({ access }) =>
        access.known.set?.users.map(({ name }) => name).join(),
      );
      if (expected !== found) return `expected the users ${expected} on ${nodeId}, found ${found}`;
      for (const [name, user] of this.#users) {
        const wanted = user.isRemoved ? 'unauthenticated' : 'ok, forbidden';
        const verdict = verdictOf(node, user.token);
        if (user.lastLoss === lastLoss && verdict !== wanted)
          return `expected ${wanted} for ${name} on ${nodeId}, found ${verdict}`;
      }
    }
    return null;
  }
}

async function newToken({ access }: Node, user: string): Promise<string> {
  const createdAtMs = access.known.nowMs;
  const token = {
    id: LISTED + access.randomText(12),
    user,
    note: '',
    createdAtMs,
    expiresAtMs: createdAtMs + TOKEN_MS,
  };
  await access.change(ADMINISTRATOR, { what: 'token', token });
  return access.known.tokenFor(user, token.id, token.expiresAtMs);
}

/** How the node answers a read of a clerk's key with this token, and a read of another key. */
function verdictOf({ access }: Node, token: string): string {
  try {
    const identity = access.known.identify(token);
    const codes = ['a/1', 'c/1'].map((key) => identity.keyRefusal('read', Buffer.from(key))?.code ?? 'ok');
    return [...new Set(codes)].join(', ');
  } catch (error) {
    return errorOrThrow(error).code;
  }
}
