// Logs the beginning and the end of two kinds of outage: partitions without a leader, and rejected writes. Also
// warns about tokens that expire soon.

import type { CairnError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { DAY_MS } from '../../database/access/auth-config.ts';
import type { TokensInUse } from '../../database/access/tokens-in-use.ts';
import type { Clock } from '../../ports/clock.ts';
import { every } from '../../replication/cluster/jobs.ts';

const POLL_INTERVAL_MS = 500;
const TOKEN_INTERVAL_MS = 4000;
/** An election should be over by then (rule recovery-within-5-s). */
const ELECTION_MS = 5000;
/** Shorter stalls of the disk are not logged. */
const STALL_MS = 2000;
/**
 * The shortage is over when no write was refused for this long. On a nearly full disk, single
 * writes get through.
 */
const CALM_MS = 10_000;

export interface Monitor {
  close(): void;
}

interface LeaderMonitorOptions {
  readonly partitions: number;
  /** How many partitions have no known leader now. */
  readonly leaderless: () => number;
  /** The other nodes of the cluster that this node has no connection to. */
  readonly silentNodes: () => readonly string[];
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Logs when partitions have no leader for longer than an election takes, and when all have one
 * again. It warns again only when the number of leaderless partitions has doubled. So an outage of
 * 64 partitions logs at most seven warnings.
 */
export function monitorLeaders(options: LeaderMonitorOptions): Monitor {
  const { partitions, silentNodes, clock, logger } = options;
  /** When the current outage began. Null while every partition has a leader. */
  let sinceMs: number | null = null;
  /** How many leaderless partitions the last warning of this outage named. */
  let reported = 0;
  return poll(clock, options.leaderless, (leaderless, nowMs) => {
    if (leaderless > 0) {
      sinceMs ??= nowMs;
      if (nowMs - sinceMs < ELECTION_MS || leaderless < Math.max(1, 2 * reported)) return;
      reported = leaderless;
      logger.warn(
        { leaderless, partitions, notHeard: silentNodes() },
        'partitions have no leader: their requests fail until a majority of their nodes is connected',
      );
      return;
    }
    if (reported > 0) {
      const elapsedMs = Math.round(nowMs - sinceMs!);
      logger.info({ partitions, elapsedMs }, 'all partitions have a leader again');
    }
    sinceMs = null;
    reported = 0;
  });
}

/**
 * Logs when this node refuses writes for longer than a moment, and when it has accepted them again
 * for a while. `currentRefusal` returns the error with which writes are rejected, or null.
 */
export function monitorWrites(currentRefusal: () => CairnError | null, clock: Clock, logger: Logger): Monitor {
  /** When rejections were first and last observed. Null while writes are accepted. */
  let refused: { readonly sinceMs: number; lastMs: number } | null = null;
  let isReported = false;
  return poll(clock, currentRefusal, (refusal, nowMs) => {
    if (refusal !== null) {
      refused ??= { sinceMs: nowMs, lastMs: nowMs };
      refused.lastMs = nowMs;
      if (isReported || nowMs - refused.sinceMs < STALL_MS) return;
      isReported = true;
      logger.warn({ code: refusal.code, reason: refusal.message }, 'writes are refused');
      return;
    }
    if (refused === null || nowMs - refused.lastMs < CALM_MS) return;
    const elapsedMs = Math.round(refused.lastMs - refused.sinceMs);
    if (isReported) logger.info({ elapsedMs }, 'writes are accepted again');
    refused = null;
    isReported = false;
  });
}

/** Warns once a day about each token that is in use and expires soon. */
export function monitorTokens(tokens: TokensInUse, clock: Clock, logger: Logger): Monitor {
  const warnedAtMs = new Map<string, number>();
  const timer = every(clock, TOKEN_INTERVAL_MS, () => {
    const nowMs = clock.monotonicMs();
    for (const [id, atMs] of warnedAtMs) if (nowMs - atMs >= DAY_MS) warnedAtMs.delete(id);
    for (const { id, user, expiresAtMs } of tokens.expiring().filter(({ id }) => !warnedAtMs.has(id))) {
      warnedAtMs.set(id, nowMs);
      const fields = { tokenId: id, user, expiresAt: new Date(expiresAtMs).toISOString() };
      logger.warn(fields, 'a token in use expires soon: give its program a new token, then revoke this one');
    }
  });
  return { close: () => timer.cancel() };
}

function poll<T>(clock: Clock, read: () => T, observe: (value: T, nowMs: number) => void): Monitor {
  const check = (): void => observe(read(), clock.monotonicMs());
  check();
  const timer = every(clock, POLL_INTERVAL_MS, check);
  return { close: () => timer.cancel() };
}
