import { CairnError } from '../../../base/errors.js';
import { secondsOrDurationToMs } from '../../../base/times.js';
import { readBody } from '../../http/request/body.js';
import { Exchange } from '../../http/exchange.js';
import type { Routes } from '../../http/routes.js';
import { ROUTE_MANAGEMENT } from '../../../observability/metrics.js';

/** The part of `Backups` that the management port uses. */
export interface BackupCalls {
  set(plan: {
    readonly address: string;
    readonly settings: Readonly<Record<string, string>>;
    readonly keep: string;
    readonly baseEveryMs: number;
  }): Promise<void>;
  /** Null without a backup. */
  status(): Promise<{
    readonly address: string;
    readonly keep: string;
    readonly baseEveryMs: number;
    readonly node: string | null;
    readonly endpoint?: string | null;
    readonly progress: {
      readonly state: string;
      readonly restorableUntilMs: number | null;
      readonly copiedKeys: number;
      readonly trouble: string | null;
    } | null;
  } | null>;
  /** Whether it can be read as what to keep. */
  isKeep(text: string): boolean;
}

const PATH = '/api/v1/backup';
const MAX_BODY_BYTES = 16 << 10;
const SETTINGS = ['endpoint', 'region', 'addressing', 'accessKeyId', 'secretAccessKey', 'sessionToken'];
const MEMBERS = ['address', 'keep', 'baseEvery', ...SETTINGS];
const DEFAULTS = { keep: '7d,4w,12m', baseEvery: '1d' };
const MIN_BASE_MS = 60_000;
const common = { metric: ROUTE_MANAGEMENT, right: 'backup' } as const;
/** A backup has all keys and the hashes of passwords, so only users may begin one as soon as there are some. */
const change = { ...common, isAboutAccess: true } as const;

export function addBackupRoutes(routes: Routes, backups: BackupCalls): void {
  const set = async (exchange: Exchange, plan: Parameters<BackupCalls['set']>[0]): Promise<void> => {
    await backups.set(plan);
    const { context, identity, address, requestId } = exchange;
    const by = { user: identity?.user ?? null, address, requestId };
    const { endpoint } = plan.settings;
    context.logger.info({ backup: plan.address || null, endpoint, ...by }, 'the backup was changed');
    await answerStatus(exchange);
  };
  const answerStatus = async (exchange: Exchange): Promise<void> => {
    const status = await backups.status();
    const { restorableUntilMs = null, ...progress } = status?.progress ?? {};
    const restorableUntil = restorableUntilMs === null ? null : new Date(restorableUntilMs).toISOString();
    const body =
      status === null
        ? { address: null }
        : {
            address: status.address,
            endpoint: status.endpoint ?? undefined,
            keep: status.keep,
            baseEverySeconds: status.baseEveryMs / 1000,
            node: status.node,
            ...progress,
            restorableUntil,
          };
    exchange.answer(200, 'application/json', JSON.stringify(body));
  };
  routes.read(PATH, {
    ...common,
    handle(target) {
      const exchange = new Exchange(target);
      answerStatus(exchange).catch((error: unknown) => exchange.fail(error));
    },
  });
  routes.write('put', PATH, {
    ...change,
    takesBody: true,
    handle(target) {
      const exchange = new Exchange(target);
      readBody(exchange, MAX_BODY_BYTES, (body) => {
        const { address, keep = DEFAULTS.keep, baseEvery = DEFAULTS.baseEvery, ...settings } = membersOf(body);
        // Each node would understand a relative path in its own way.
        if (!/^(?:\/|s3:\/\/|file:\/\/\/)/.test(address ?? '')) throw wrong('address', 's3://bucket/prefix or /folder');
        if (!backups.isKeep(keep)) throw wrong('keep', 'for example 7d,4w,12m');
        const baseEveryMs = secondsOrDurationToMs(baseEvery);
        if (!(baseEveryMs >= MIN_BASE_MS)) throw wrong('baseEvery', 'a duration of at least 1m, for example 1d');
        set(exchange, { address: address!, settings, keep, baseEveryMs }).catch((error: unknown) =>
          exchange.fail(error),
        );
      });
    },
  });
  routes.write('delete', PATH, {
    ...change,
    handle(target) {
      const exchange = new Exchange(target);
      const none = { address: '', settings: {}, keep: DEFAULTS.keep, baseEveryMs: MIN_BASE_MS };
      set(exchange, none).catch((error: unknown) => exchange.fail(error));
    },
  });
}

/** All members are strings, but `baseEvery` may be a number. Errors show none of them, as there are credentials. */
function membersOf(body: Uint8Array): Readonly<Record<string, string>> {
  let found: unknown;
  try {
    found = JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8'));
  } catch {
    throw new CairnError('invalid_json', `expected an object with ${MEMBERS.join(', ')}, found no JSON`);
  }
  const members = Object.entries(typeof found === 'object' && found !== null ? found : {});
  const strange = members.find(([name]) => !MEMBERS.includes(name));
  if (strange !== undefined) {
    throw new CairnError('invalid_request', `expected ${MEMBERS.join(', ')}; found "${strange[0].slice(0, 100)}"`);
  }
  const odd = members.find(
    ([name, value]) => typeof value !== 'string' && (name !== 'baseEvery' || typeof value !== 'number'),
  );
  if (odd !== undefined) throw wrong(odd[0], 'a string');
  return Object.fromEntries(members.map(([name, value]) => [name, String(value)]));
}

function wrong(name: string, expected: string): CairnError {
  return new CairnError('invalid_request', `"${name}": expected ${expected}`);
}
