import type { CairnClient } from '../../client/index.ts';

export const MAX_KEPT_CLIENTS = 64;

/** A client that many calls use. Its `close` does nothing, so that no handler can break the others. */
export interface SharedClient extends CairnClient {
  disconnect(): Promise<void>;
}

export interface ClientLease {
  readonly client: CairnClient;
  /** Call it once. */
  release(): void;
}

interface KeptClient {
  readonly client: SharedClient;
  leases: number;
}

/**
 * The clients of the callers, one for each token. A new connection costs more than many calls, so
 * those of the last 64 tokens stay open. An older one is closed when its last call has ended.
 */
export class CallerClients {
  readonly #newClient: (token: string) => SharedClient;
  /** The least recently used client comes first. */
  readonly #kept = new Map<string, KeptClient>();
  #lastToken: string | null = null;

  constructor(newClient: (token: string) => SharedClient) {
    this.#newClient = newClient;
  }

  lease(token: string): ClientLease {
    const kept = this.#kept.get(token) ?? { client: this.#newClient(token), leases: 0 };
    kept.leases++;
    if (token !== this.#lastToken) this.#keep(token, kept);
    return {
      client: kept.client,
      release: () => {
        if (--kept.leases === 0 && this.#kept.get(token) !== kept) void kept.client.disconnect();
      },
    };
  }

  /** Call it when no lease is left. */
  async close(): Promise<void> {
    await Promise.all(Array.from(this.#kept.values(), ({ client }) => client.disconnect()));
  }

  #keep(token: string, kept: KeptClient): void {
    this.#lastToken = token;
    this.#kept.delete(token);
    this.#kept.set(token, kept);
    for (const [oldToken, old] of this.#kept) {
      if (this.#kept.size <= MAX_KEPT_CLIENTS) return;
      this.#kept.delete(oldToken);
      if (old.leases === 0) void old.client.disconnect();
    }
  }
}
