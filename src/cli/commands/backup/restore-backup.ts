// Point-in-time recovery writes a past state of a backup into a cluster that may be serving
// clients. It needs nothing but the client protocol: the command reads the files itself, compares
// them with the keys that are there now, and writes each difference as a compare-and-swap, so that
// it never overwrites what a client has written meanwhile. Running it again continues it.
import { wallMsAt } from '../../../base/clock-steps.js';
import { etcdKindOf } from '../../../base/etcd-keys.js';
import { prefixRange, without, type KeyRange } from '../../../base/key-ranges.js';
import { allPages, PastState } from '../../../streams/backup/restore/past-state.js';
import { clockStepsIn, settingsAt, type PastSettings } from '../../../streams/backup/restore/past-settings.js';
import { planRestore, type RestoreTarget } from '../../../streams/backup/restore/restore-plan.js';
import type { CairnClient } from '../../../client/index.js';
import { NodeClock } from '../../../platform/node-clock.js';
import { commandName } from '../../command-name.js';
import { withClient } from '../../connect/connection.js';
import { beforeEndBySignal } from '../../process/end-signals.js';
import { missingRight, NotServingError, UsageError } from '../../exit-code.js';
import { keyCell, say, timeOf, type Terminal } from '../../terminal/output.js';
import { startProgress } from '../../terminal/progress.js';
import { keyspaceRevision } from '../etcd/keyspace-calls.js';
import { checkKeyspaceRights, KeyspaceRestore } from '../etcd/keyspace-restore.js';
import { openBackup, targetText, type OpenOptions } from './backup-target.js';
import { mayComeBack, retryingTarget } from './retrying-target.js';
import { revisionNow } from './present-keys.js';
import { restoreInto, type IntoOptions } from './restore-into.js';
import { report, sayIfNoKeys } from './restore-report.js';
import {
  checkIsSource,
  checkSchemaChange,
  checkSchemaPort,
  checkUsersPort,
  createIndexes,
  isAuthenticationOn,
  missingIndexes,
  relaxOtherSchemas,
  removeLaterSchemas,
  currentSchemas,
  setOtherSettings,
  setSchemas,
  setUsers,
  type SettingsOptions,
} from './restore-settings.js';
import { SchemaGate } from './schema-gate.js';
import { firstToWrite, writePast, type WriteOptions, type Written } from './write-past.js';
import { WriteProbe } from './write-probe.js';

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

/** Writes a state of a backup into the cluster of `options.endpoints`. */
export async function restoreBackup(terminal: Terminal, name: string, options: RestoreBackupOptions): Promise<void> {
  const { prefix, into, dryRun: isDry = false, withUsers = false } = options;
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
  const hasSchemas = prefix === undefined && options.schemas && (settings.schemas.length > 0 || removesAll);
  if (hasSchemas) mustBeNamed(options, 'http', 'to restore schemas, or pass --no-schemas');
  const hasIndexes = prefix === undefined && options.indexes && settings.indexes.length > 0;
  if (hasIndexes) mustBeNamed(options, 'http', 'to restore indexes, or pass --no-indexes');
  const others = prefix === undefined ? Object.keys(settings.others) : [];
  if (others.length > 0) mustBeNamed(options, 'management', `to restore the settings ${others.join(', ')}`);
  if (withUsers) mustBeNamed(options, 'management', 'to restore users');
  await withClient({ ...options, isBulk: true }, async (client) => {
    // Without --prefix and --all nobody else uses the cluster yet. An emptied one may still have
    // clients.
    const isNew = prefix === undefined && options.all !== true;
    if (isNew && !(await hasNoKeys(client))) {
      const remedy = 'pass --prefix, or --all, which also deletes the keys that the backup lacks';
      throw new UsageError(`the cluster is not empty; ${remedy}`);
    }
    const indexes = hasIndexes ? await missingIndexes(settings.indexes, options) : [];
    tell(
      `restoring ${targetText(source.target)} as it was at ${timeOf(plan.revision, clockSteps)}, revision ${plan.revision}`,
    );
    const span = prefixRange(prefix ?? '');
    const target = retryingTarget(source.target, new NodeClock({ keepsAlive: true }), tell);
    const open = (keys: typeof span): Promise<PastState> => PastState.open(plan, { ...source, target }, keys);
    if (prefix !== undefined && into !== undefined) {
      const { revision } = plan;
      const state = { revision, timeMs: wallMsAt(clockSteps, revision), pages: allPages(await open(span)) };
      return restoreInto(terminal, client, state, { ...options, prefix, into });
    }
    const beganAt = isNew ? null : await revisionNow(client, span.startKey);
    const isSameCluster = (await client.connect()).clusterId === source.clusterId;
    const changes = { setsSchemas: hasSchemas, createsIndexes: indexes.length > 0, others };
    let obstacle: Error | null = null;
    try {
      await checkRestoreRights(client, {
        span,
        isWhole: prefix === undefined,
        beganAt,
        isSameCluster,
        ...changes,
        open,
      });
      await checkSettings(settings, changes, options);
    } catch (error) {
      if (!isDry) throw error;
      // A dry run first shows what differs.
      obstacle = error as Error;
    }
    const probe = obstacle === null ? new WriteProbe(client) : undefined;
    const past = await open(span);
    const run = { beganAt, isDry, say: tell };
    const keyspace = new KeyspaceRestore(client, {
      ...run,
      revision: plan.revision,
      isWhole: prefix === undefined,
      open,
    });
    if (options.all === true) await keyspace.prepareIfPresent();
    const total = past.span.endKey === null ? plan.fullCount + past.changed.size : 0;
    const progress = startProgress(terminal, 'restore', total);
    const command =
      prefix === undefined ? `the same command with --all${hasSchemas ? '' : ' --no-schemas'}` : 'the same command';
    const again = `Run ${command} again to continue`;
    const gate = gateOf(terminal, settings, options);
    const forgetSignals = beforeEndBySignal(async () => {
      progress.stop();
      if (!isDry) tell(`the restore stopped before the end. ${again}`);
      await gate.interrupt().catch(() => sayRelaxed(terminal, gate));
    });
    // Today's schemas may refuse values of the past, after other keys were deleted.
    if (hasSchemas && !isDry && !isNew) await relaxOtherSchemas(settings, options, tell);
    let result: Written;
    try {
      result = await writePast(client, past, { ...run, isSameCluster, gate, probe, keyspace, progress });
      await keyspace.finish(result.locks?.pastLeases);
      await gate.close();
      if (hasSchemas && !isDry) await setSchemas(settings, options);
      if (hasSchemas && !isDry && !isNew) await removeLaterSchemas(settings, options, tell);
      if (!isDry) await createIndexes(indexes, options);
      if (others.length > 0 && !isDry) await setOtherSettings(settings, options);
      if (withUsers && !isDry) await setUsers(settings, options);
    } catch (error) {
      // Clients keep writing, so the schemas must be enforced again.
      await gate.close().catch(() => sayRelaxed(terminal, gate));
      if (hasSchemas && !isDry) await setSchemas(settings, options).catch(() => undefined);
      if (!(error instanceof NotServingError) && !mayComeBack(error)) throw error;
      throw new NotServingError(`${error.message}. ${again}`, { cause: error });
    } finally {
      forgetSignals();
      progress.stop();
    }
    if (prefix !== undefined) await gate.reportUnenforced(prefix);
    if (withUsers && !isDry && !(await isAuthenticationOn(options))) {
      const remedy = `\`${commandName(terminal.environment)} auth enable\` turns it on`;
      tell(`the users are restored, but authentication is off, so their rights protect nothing; ${remedy}`);
    }
    const names = indexes.map((index) => index.name).join(', ');
    const list = `\`${commandName(terminal.environment)} index list\` shows their progress`;
    if (indexes.length > 0) tell(isDry ? `would create the indexes ${names}` : `created the indexes ${names}; ${list}`);
    if (isDry) {
      const prefixes = settings.schemas.map(({ prefix }) => prefix).join(', ');
      const change = removesAll ? 'remove all schemas' : `set the schemas of that time, and remove others: ${prefixes}`;
      // The obstacle may be that today's schemas can't be read.
      const isSame = hasSchemas && removesAll && obstacle === null && (await currentSchemas(options)).length === 0;
      if (hasSchemas && !isSame) tell(`would ${change}`);
      if (others.length > 0) tell(`would replace the settings ${others.join(', ')}`);
      if (withUsers) tell('would create the users and roles that are missing, and leave authentication as it is');
    }
    if (prefix !== undefined) sayIfNoKeys(terminal, prefix, result);
    await report(terminal, result, isDry, plan.revision, obstacle);
  });
}

/** Rejects if a step after the keys would be refused. */
async function checkSettings(
  settings: PastSettings,
  { setsSchemas, createsIndexes, others }: Pick<RestoreNeeds, 'setsSchemas' | 'createsIndexes' | 'others'>,
  options: RestoreBackupOptions,
): Promise<void> {
  if (setsSchemas) await checkSchemaPort(options);
  const changesSchemas = setsSchemas && (settings.schemas.length > 0 || (await currentSchemas(options)).length > 0);
  if (changesSchemas || createsIndexes) {
    await checkSchemaChange(options).catch((error: Error) => {
      error.message += '. Nothing was written; --no-schemas --no-indexes restores only the keys';
      throw error;
    });
  }
  if (others.length > 0) await checkIsSource(options, `the settings ${others.join(', ')}`);
  if (options.withUsers === true) await checkUsersPort(settings, options);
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
  for (const prefix of relaxed) {
    say(
      terminal,
      `the schema of ${JSON.stringify(prefix)} was left in warn mode; enforce it again with \`cairn schema set\``,
    );
  }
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

interface RestoreNeeds extends Pick<WriteOptions, 'beganAt' | 'isSameCluster'> {
  readonly span: KeyRange;
  readonly isWhole: boolean;
  readonly setsSchemas: boolean;
  readonly createsIndexes: boolean;
  /** The names of the other cluster settings that the restore replaces. */
  readonly others: readonly string[];
  readonly open: (span: KeyRange) => Promise<PastState>;
}

/**
 * Throws if the user lacks the right for a step of the restore. The key range may include keys that the user may not
 * write, as long as these keys need no change.
 */
async function checkRestoreRights(client: CairnClient, needs: RestoreNeeds): Promise<void> {
  const { write, isAdmin } = await client.rights();
  if (needs.setsSchemas && !isAdmin) throw missingRight('admin', 'set schemas (--no-schemas leaves them out)');
  if (needs.createsIndexes && !isAdmin) throw missingRight('admin', 'create indexes (--no-indexes leaves them out)');
  if (needs.others.length > 0 && !isAdmin) throw missingRight('admin', `set ${needs.others.join(', ')}`);
  await checkKeyspaceRights(client, { write, isAdmin }, needs);
  for (const forbidden of without(needs.span, write)) {
    const key = await firstToWrite(client, await needs.open(forbidden), needs);
    if (key !== null) throw missingRight('write', `write the key ${JSON.stringify(keyCell(key))}`);
  }
}
