// Point-in-time recovery writes a past state of a backup into a cluster that may be serving
// clients. It needs nothing but the client protocol: the command reads the files itself, compares
// them with the keys that are there now, and writes each difference as a compare-and-swap, so that
// it never overwrites what a client has written meanwhile. Running it again continues it.
import { wallMsAt } from '../../../base/clock-steps.ts';
import { etcdKindOf } from '../../../base/etcd-keys.ts';
import { prefixRange, without, type KeyRange } from '../../../base/key-ranges.ts';
import { allPages, PastState } from '../../../streams/backup/restore/past-state.ts';
import { clockStepsIn, settingsAt, type PastSettings } from '../../../streams/backup/restore/past-settings.ts';
import { planRestore, type RestorePlan, type RestoreTarget } from '../../../streams/backup/restore/restore-plan.ts';
import * as calls from '../../../client/management/calls.ts';
import type { CairnClient } from '../../../client/index.ts';
import { NodeClock } from '../../../platform/node-clock.ts';
import { commandName } from '../../command-name.ts';
import { callManagement } from '../../connect/call-management.ts';
import { withClient } from '../../connect/connection.ts';
import { beforeEndBySignal } from '../../process/end-signals.ts';
import { missingRight, NotServingError, UsageError } from '../../exit-code.ts';
import { keyCell, say, timeOf, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import { keyspaceRevision } from '../etcd/keyspace-calls.ts';
import { checkKeyspaceRights, KeyspaceRestore } from '../etcd/keyspace-restore.ts';
import { openBackup, targetText, type OpenOptions } from './backup-target.ts';
import { mayComeBack, retryingTarget } from './retrying-target.ts';
import { revisionNow } from './present-keys.ts';
import { restoreInto, type IntoOptions } from './restore-into.ts';
import { report, sayIfNoKeys } from './restore-report.ts';
import {
  checkIsSource,
  checkSchemaChange,
  checkSchemaPort,
  checkUsersPort,
  createIndexes,
  missingIndexes,
  mustEnableAuthentication,
  relaxOtherSchemas,
  removeLaterSchemas,
  currentSchemas,
  setOtherSettings,
  setSchemas,
  setUsers,
  type SettingsOptions,
} from './restore-settings.ts';
import { SchemaGate } from './schema-gate.ts';
import { firstToWrite, writePast, type WriteOptions, type Written } from './write-past.ts';
import { WriteProbe } from './write-probe.ts';

export type RestoreBackupOptions = OpenOptions &
  IntoOptions &
  SettingsOptions & {
    readonly to: RestoreTarget;
    readonly prefix?: string;
    readonly all?: true;
    readonly dryRun?: true;
    /** This is false with --no-schemas. */
    readonly schemas: boolean;
    /** This is false with --no-indexes. */
    readonly indexes: boolean;
    readonly withUsers?: true;
  };

/** What a restore will do. `restoreBackup` works this out first, and then either prints or executes it. */
interface Restore extends Pick<WriteOptions, 'beganAt' | 'isSameCluster'> {
  readonly terminal: Terminal;
  readonly client: CairnClient;
  readonly options: RestoreBackupOptions;
  readonly plan: RestorePlan;
  readonly settings: PastSettings;
  readonly span: KeyRange;
  readonly isWhole: boolean;
  /** Without --prefix and --all, nobody else uses the cluster yet. An emptied cluster may still have clients. */
  readonly isNew: boolean;
  readonly setsSchemas: boolean;
  readonly indexes: PastSettings['indexes'];
  /** The names of the other cluster settings that the restore replaces. */
  readonly others: readonly string[];
  readonly open: (span: KeyRange) => Promise<PastState>;
}

type SettingsSteps = Record<'beforeKeys' | 'afterKeys' | 'afterFailure', () => Promise<void> | null>;

/** Writes a state of a backup into the cluster of `options.endpoints`. */
export async function restoreBackup(terminal: Terminal, name: string, options: RestoreBackupOptions): Promise<void> {
  const { prefix, into, withUsers = false } = options;
  const isWhole = prefix === undefined;
  if (prefix !== undefined && options.all === true) throw new UsageError('--prefix cannot be used with --all');
  if (prefix === '') throw new UsageError('--prefix must not be empty; --all restores everything');
  if (prefix !== undefined && withUsers) throw new UsageError('--with-users cannot be used with --prefix');
  const tell = (text: string): void => say(terminal, text);
  const source = await openBackup(terminal, name, options);
  const clockSteps = await clockStepsIn(source.target);
  const plan = await planRestore(source.target, options.to, clockSteps);
  const settings = await settingsAt(source.target, plan.revision);
  // Today's schemas may refuse the values of a time without schemas.
  const removesAll = options.all === true && settings.isKnown && settings.schemas.length === 0;
  const setsSchemas = isWhole && options.schemas && (settings.schemas.length > 0 || removesAll);
  if (setsSchemas) mustBeNamed(options, 'http', 'to restore schemas, or pass --no-schemas');
  const hasIndexes = isWhole && options.indexes && settings.indexes.length > 0;
  if (hasIndexes) mustBeNamed(options, 'http', 'to restore indexes, or pass --no-indexes');
  const others = isWhole ? Object.keys(settings.others) : [];
  if (others.length > 0) mustBeNamed(options, 'management', `to restore the settings ${others.join(', ')}`);
  if (withUsers) mustBeNamed(options, 'management', 'to restore users');
  await withClient({ ...options, isBulk: true }, async (client) => {
    const isNew = isWhole && options.all !== true;
    if (isNew && !(await hasNoKeys(client))) {
      const remedy = 'pass --prefix, or --all, which also deletes the keys that the backup lacks';
      throw new UsageError(`the cluster is not empty; ${remedy}`);
    }
    const indexes = hasIndexes ? await missingIndexes(settings.indexes, options) : [];
    const { revision } = plan;
    tell(`restoring ${targetText(source.target)} as it was at ${timeOf(revision, clockSteps)}, revision ${revision}`);
    if (isWhole && !withUsers && settings.users.length > 0) {
      tell("this restore leaves out the backup's users and roles; pass --with-users to restore them too");
    }
    const span = prefixRange(prefix ?? '');
    const target = retryingTarget(source.target, new NodeClock({ keepsAlive: true }), tell);
    const open = (keys: typeof span): Promise<PastState> => PastState.open(plan, { ...source, target }, keys);
    if (prefix !== undefined && into !== undefined) {
      const state = { revision, timeMs: wallMsAt(clockSteps, revision), pages: allPages(await open(span)) };
      return restoreInto(terminal, client, state, { ...options, prefix, into });
    }
    const beganAt = isNew ? null : await revisionNow(client, span.startKey);
    const isSameCluster = (await client.connect()).clusterId === source.clusterId;
    const scope = { span, isWhole, isNew, setsSchemas, indexes, others, beganAt, isSameCluster };
    const restore: Restore = { ...scope, terminal, client, options, plan, settings, open };
    await (options.dryRun === true ? printRestore(restore) : executeRestore(restore));
  });
}

/** A dry run shows what differs, and only then reports an obstacle that would stop the restore. */
async function printRestore(restore: Restore): Promise<void> {
  const { terminal, options, settings, setsSchemas, indexes, others } = restore;
  const checked = await checkRestore(restore).catch((error: Error) => error);
  const obstacle = checked instanceof Error ? checked : null;
  const result = await restoreKeys(restore, null, obstacle);
  const would = (change: string): void => say(terminal, `would ${change}`);
  if (indexes.length > 0) would(`create the indexes ${indexes.map(({ name }) => name).join(', ')}`);
  if (setsSchemas) {
    const prefixes = settings.schemas.map(({ prefix }) => prefix);
    if (prefixes.length > 0) would(`set the schemas of that time, and remove others: ${prefixes.join(', ')}`);
    // The obstacle may be that today's schemas can't be read.
    else if (obstacle !== null || (await currentSchemas(options)).length > 0) would('remove all schemas');
  }
  if (others.length > 0) would(`replace the settings ${others.join(', ')}`);
  if (options.withUsers) would('create the users and roles that are missing');
  if (!(checked instanceof Error) && checked.enablesAuthentication) would('turn authentication on');
  await report(terminal, result, true, restore.plan.revision, obstacle);
}

async function executeRestore(restore: Restore): Promise<void> {
  const { terminal, options, settings, isNew, setsSchemas, indexes, others } = restore;
  const tell = (text: string): void => say(terminal, text);
  // This comes before the keys, so that they are protected even if the restore is interrupted.
  if ((await checkRestore(restore)).enablesAuthentication) {
    await callManagement(options, calls.setAuthentication(true));
    tell('turned authentication on, because the backup has users');
  }
  const result = await restoreKeys(restore, {
    // Today's schemas may refuse values of the past, after other keys were deleted.
    beforeKeys: () => (setsSchemas && !isNew ? relaxOtherSchemas(settings, options, tell) : null),
    async afterKeys() {
      if (setsSchemas) await setSchemas(settings, options, tell);
      if (setsSchemas && !isNew) await removeLaterSchemas(settings, options, tell);
      await createIndexes(indexes, options);
      if (others.length > 0) await setOtherSettings(settings, options);
      if (options.withUsers) await setUsers(settings, options);
    },
    afterFailure: () => (setsSchemas ? setSchemas(settings, options, tell).catch(() => undefined) : null),
  });
  const cairn = commandName(terminal.environment);
  const names = indexes.map(({ name }) => name).join(', ');
  if (indexes.length > 0) tell(`created the indexes ${names}; \`${cairn} index list\` shows their progress`);
  await report(terminal, result, false, restore.plan.revision);
}

/** Writes the keys that differ. A dry run passes no `steps`, and then the keys are only compared. */
async function restoreKeys(restore: Restore, steps: SettingsSteps | null, obstacle?: Error | null): Promise<Written> {
  const { terminal, client, options, plan, isWhole, setsSchemas, beganAt, isSameCluster, open } = restore;
  const probe = obstacle ? undefined : new WriteProbe(client);
  const past = await open(restore.span);
  const run = { beganAt, isDry: steps === null, say: (text: string) => say(terminal, text) };
  const keyspace = new KeyspaceRestore(client, { ...run, revision: plan.revision, isWhole, open });
  if (options.all === true) await keyspace.prepareIfPresent();
  const total = past.span.endKey === null ? plan.fullCount + past.changed.size : 0;
  const progress = startProgress(terminal, 'restore', total);
  const flags = isWhole ? ` with --all${setsSchemas ? '' : ' --no-schemas'}` : '';
  const again = `Run the same command${flags} again to continue`;
  const gate = gateOf(terminal, restore.settings, options);
  const forgetSignals = beforeEndBySignal(async () => {
    progress.stop();
    if (!run.isDry) say(terminal, `the restore stopped before the end. ${again}`);
    await gate.interrupt().catch(() => sayRelaxed(terminal, gate));
  });
  await steps?.beforeKeys();
  let result: Written;
  try {
    result = await writePast(client, past, { ...run, isSameCluster, gate, probe, keyspace, progress });
    await keyspace.finish(result.locks?.pastLeases);
    await gate.close();
    await steps?.afterKeys();
  } catch (error) {
    // Clients keep writing, so the schemas must be enforced again.
    await gate.close().catch(() => sayRelaxed(terminal, gate));
    await steps?.afterFailure();
    if (!(error instanceof NotServingError) && !mayComeBack(error)) throw error;
    throw new NotServingError(`${error.message}. ${again}`, { cause: error });
  } finally {
    forgetSignals();
    progress.stop();
  }
  if (options.prefix === undefined) return result;
  await gate.reportUnenforced(options.prefix);
  sayIfNoKeys(terminal, options.prefix, result);
  return result;
}

/** Rejects if the user lacks the right for a step, or if a step after the keys would be refused. */
async function checkRestore(restore: Restore): Promise<{ enablesAuthentication: boolean }> {
  const { client, options, settings, setsSchemas, others } = restore;
  const createsIndexes = restore.indexes.length > 0;
  const { write, isAdmin } = await client.rights();
  if (setsSchemas && !isAdmin) throw missingRight('admin', 'set schemas (--no-schemas leaves them out)');
  if (createsIndexes && !isAdmin) throw missingRight('admin', 'create indexes (--no-indexes leaves them out)');
  if (others.length > 0 && !isAdmin) throw missingRight('admin', `set ${others.join(', ')}`);
  await checkKeyspaceRights(client, { write, isAdmin }, restore);
  // The key range may include keys that the user may not write, as long as these keys need no change.
  for (const forbidden of without(restore.span, write)) {
    const key = await firstToWrite(client, await restore.open(forbidden), restore);
    if (key !== null) throw missingRight('write', `write the key ${JSON.stringify(keyCell(key))}`);
  }
  if (setsSchemas) await checkSchemaPort(options);
  const changesSchemas = setsSchemas && (settings.schemas.length > 0 || (await currentSchemas(options)).length > 0);
  if (changesSchemas || createsIndexes) {
    await checkSchemaChange(options).catch((error: Error) => {
      error.message += '. Nothing was written; --no-schemas --no-indexes restores only the keys';
      throw error;
    });
  }
  if (others.length > 0) await checkIsSource(options, `the settings ${others.join(', ')}`);
  if (options.withUsers !== true) return { enablesAuthentication: false };
  await checkUsersPort(settings, options);
  // A cluster that goes back to its own past keeps its administrator's choice.
  const needsProtection = settings.users.length > 0 && !restore.isSameCluster;
  return { enablesAuthentication: needsProtection && (await mustEnableAuthentication(options, restore.isNew)) };
}

function gateOf(terminal: Terminal, { schemas, isKnown }: PastSettings, options: RestoreBackupOptions): SchemaGate {
  const http = options.unnamed.includes('http') ? null : options;
  const reasons = [
    !options.schemas && '--no-schemas',
    !isKnown && 'the schemas are missing from the backup',
    http === null && '--endpoints needs --http',
  ];
  return new SchemaGate({
    past: schemas,
    scope: options.prefix !== undefined ? 'prefix' : options.all === true ? 'all' : 'new',
    whyUnchangeable: reasons.find((reason) => reason !== false) ?? null,
    http,
    say: (text) => say(terminal, text),
  });
}

function sayRelaxed(terminal: Terminal, { relaxed }: SchemaGate): void {
  const problem = 'was left in warn mode; enforce it again with `cairn schema set`';
  for (const prefix of relaxed) say(terminal, `the schema of ${JSON.stringify(prefix)} ${problem}`);
}

function mustBeNamed({ unnamed }: RestoreBackupOptions, port: 'http' | 'management', why: string): void {
  if (unnamed.includes(port)) throw new UsageError(`--endpoints needs --${port} of the same cluster ${why}`);
}

/** An enabled etcd keyspace that is empty has one key, its state. */
async function hasNoKeys(client: CairnClient): Promise<boolean> {
  const keys: Uint8Array[] = [];
  for await (const { keyBytes } of client.rangeKeys({ limit: 2 })) keys.push(keyBytes);
  if (keys.length !== 1) return keys.length === 0;
  return etcdKindOf(keys[0]!) === 'reserved' && (await keyspaceRevision(client)) !== null;
}
