import type { PromotionJson } from '../../../src/base/promotion-json.ts';
import { CairnClient } from '../../../src/client/index.ts';
import { sleep } from '../system.ts';
import { ChaosViolation } from '../violation.ts';
import { audit, expectAll, RECEIPT_PREFIX, type Transfers } from './ledger.ts';
import type { Region } from './region.ts';
import { addUser, checkReadOnly, checkSettings, type Tokens } from './settings.ts';
import { isPassing, type Tellers } from './tellers.ts';
import { TIMEOUT_MS, waitFor } from '../wait-for.ts';

/** So many transfers show that the application works. */
const SOME_TRANSFERS = 10;
const AUDIT_PAUSE_MS = 300;

export interface Switch {
  readonly promotion: PromotionJson;
  /** How long the call took. */
  readonly promotionMs: number;
  /** The longest time in which no transfer was acknowledged. */
  readonly pauseMs: number;
  /** How many acknowledged transfers were found at the new source. */
  readonly found: number;
}

export interface ForcedSwitch extends Switch {
  /** The acknowledged transfers that the new source lacks. */
  readonly lost: Transfers;
}

/** A source and its standby, what an operator does with them, and what must hold after each step. */
export class Pair {
  source: Region;
  standby: Region;
  /** How many stale snapshots had the right balances. */
  snapshots = 0;
  readonly #regions: readonly Region[];
  readonly #tokens: Tokens;
  readonly #tellers: Tellers;
  readonly #logins = new Map<string, string>();

  constructor(source: Region, standby: Region, tokens: Tokens, tellers: Tellers) {
    this.source = source;
    this.standby = standby;
    this.#regions = [source, standby];
    this.#tokens = tokens;
    this.#tellers = tellers;
  }

  /** Runs the step while money moves, and while stale snapshots of both clusters are audited. */
  underLoad<Result>(step: () => Promise<Result>): Promise<Result> {
    return this.#tellers.during(this.#endpoints, this.#tokens.teller, async () => {
      const over = new AbortController();
      const audits = Promise.all(this.#regions.map((region) => this.#auditUntil(over.signal, region)));
      const [result] = await Promise.all([step().finally(() => over.abort()), audits]);
      return result;
    });
  }

  /** Runs the step beside one watch, which must tell each transfer once. Returns how many it has told. */
  async watched(step: () => Promise<void>): Promise<number> {
    const client = new CairnClient({
      endpoints: this.#endpoints,
      token: this.#tokens.teller,
      deadlineMs: TIMEOUT_MS,
      tls: false,
    });
    const told = new Map<string, number>();
    const watch = async (): Promise<void> => {
      for await (const { type, key, revision } of client.watch({ prefix: RECEIPT_PREFIX, initial: true })) {
        if (told.has(key)) throw new ChaosViolation(`a watch has told ${key} twice`);
        if (type !== 'live') told.set(key, revision);
      }
    };
    const check = async (): Promise<void> => {
      await step();
      const expected = new Map(this.#tellers.acknowledged);
      await waitFor('the watch tells each transfer', () => {
        const untold = [...expected.keys()].find((key) => !told.has(key));
        return untold === undefined ? null : `no event for ${untold}`;
      });
      expectAll(expected, told, 'in the watch');
    };
    try {
      await Promise.race([watch(), check()]);
    } finally {
      await client.close();
    }
    return told.size;
  }

  async following(): Promise<void> {
    await this.standby.reaches(this.#tokens.admin, { role: 'standby', state: 'following' });
  }

  /** Promotes the standby under load. The old source must follow the new one. */
  async switchAsPlanned(): Promise<Switch> {
    await this.#addUser();
    await this.#tellers.make(SOME_TRANSFERS);
    const result = await this.#promote(false, performance.now());
    const found = await this.#checkSource(new Map(this.#tellers.acknowledged));
    await this.following();
    await checkReadOnly(this.standby, this.#tokens);
    const expected = new Map(this.#tellers.acknowledged);
    expectAll(expected, await this.#audit(this.standby), `at the old source ${this.standby.name}`);
    return { ...result, found };
  }

  /** Promotes the standby by force, under load. `loseSource` resolves when the source's nodes are gone. */
  async switchByForce(loseSource: () => Promise<void>): Promise<ForcedSwitch> {
    const { admin } = this.#tokens;
    const login = await this.#addUser();
    await waitFor('the standby knows the new user', async () => {
      const { status, body } = await this.standby.send(login, 'GET /auth');
      return status === 200 && body.includes('user-') ? null : body;
    });
    const startedMs = performance.now();
    await loseSource();
    await this.standby.reaches(admin, { state: 'offline' });
    const refusal = await this.standby.send(admin, 'POST /mirror/promote', {});
    if (refusal.status !== 409) {
      throw new ChaosViolation(`expected 409 for a planned promotion without a source, found ${refusal.body}`);
    }
    const before = [...this.#tellers.acknowledged];
    this.#tellers.allowOlderReads();
    const result = await this.#promote(true, startedMs);
    const { revision, firstRevision } = result.promotion;
    const lost = new Map(before.filter(([, acknowledged]) => acknowledged > revision));
    const found = await this.#checkSource(this.#acknowledgedExcept(lost));
    const beyond = [...(await this.#audit(this.source))].find(([, at]) => at > revision && at < firstRevision);
    if (beyond !== undefined) {
      throw new ChaosViolation(
        `expected no transfer of the old source above ${revision}, found ${beyond.join(' at ')}`,
      );
    }
    return { ...result, found, lost };
  }

  /** Waits for the fence of an old source that has returned. Until then it may take writes. */
  async fenced({ lost }: ForcedSwitch): Promise<void> {
    await this.standby.reaches(this.#tokens.admin, { role: 'standby', ...(lost.size > 0 && { state: 'diverged' }) });
  }

  /** Checks that the fenced source lists what was lost, and keeps no further write. */
  async checkFenced({ promotion, lost }: ForcedSwitch): Promise<void> {
    const old = this.standby;
    await checkReadOnly(old, this.#tokens);
    expectAll(lost, await this.#watchSince(old, promotion.revision, lost), `in a watch at ${old.name}`);
    // This client names the old source first. A write that stayed there is missing below.
    await this.#tellers.during(this.#endpoints, this.#tokens.teller, () => this.#tellers.make(SOME_TRANSFERS));
    expectAll(this.#acknowledgedExcept(lost), await this.#audit(this.source), `at ${this.source.name}`);
  }

  /** Programs have one configuration, so the order stays when the roles change. */
  get #endpoints(): string[] {
    return this.#regions.flatMap(({ endpoints }) => endpoints);
  }

  async #promote(force: boolean, pauseSinceMs: number): Promise<Omit<Switch, 'found'>> {
    const startedMs = performance.now();
    const promotion = await this.standby.promote(this.#tokens.admin, force);
    const promotionMs = performance.now() - startedMs;
    [this.source, this.standby] = [this.standby, this.source];
    await this.#tellers.make(SOME_TRANSFERS);
    return { promotion, promotionMs, pauseMs: this.#tellers.longestPauseMs(pauseSinceMs) };
  }

  async #checkSource(expected: Transfers): Promise<number> {
    await this.source.reaches(this.#tokens.admin, { role: 'source' });
    expectAll(expected, await this.#audit(this.source), `at the new source ${this.source.name}`);
    await checkSettings(this.source, this.#tokens, this.#logins);
    return expected.size;
  }

  /** Each source makes a user, whom all later ones must know. Returns the token of its login. */
  async #addUser(): Promise<string> {
    const user = `user-${this.#logins.size + 1}`;
    const token = await addUser(this.source, this.#tokens, user);
    this.#logins.set(user, token);
    return token;
  }

  #acknowledgedExcept(lost: Transfers): Transfers {
    return new Map([...this.#tellers.acknowledged].filter(([key]) => !lost.has(key)));
  }

  #audit(region: Region): Promise<Transfers> {
    return region.withClient(this.#tokens.teller, (client) => audit(client, region.name));
  }

  #auditUntil(signal: AbortSignal, region: Region): Promise<void> {
    return region.withClient(this.#tokens.teller, async (client) => {
      for (; !signal.aborted; await sleep(AUDIT_PAUSE_MS)) {
        try {
          await audit(client, `${region.name} in a stale read`, { consistency: 'stale', signal });
          this.snapshots++;
        } catch (error) {
          if (error !== signal.reason && !isPassing(error)) throw error;
        }
      }
    });
  }

  /** The transfers that a watch tells until it has passed those of `wanted`. */
  #watchSince(region: Region, since: number, wanted: Transfers): Promise<Transfers> {
    return region.withClient(this.#tokens.teller, async (client) => {
      const told = new Map<string, number>();
      const [last, signal] = [Math.max(since, ...wanted.values()), AbortSignal.timeout(TIMEOUT_MS)];
      for await (const { type, key, revision } of client.watch({
        prefix: RECEIPT_PREFIX,
        since,
        progress: true,
        signal,
      })) {
        if (type === 'put') told.set(key, revision);
        else if (revision >= last) break;
      }
      return told;
    });
  }
}
