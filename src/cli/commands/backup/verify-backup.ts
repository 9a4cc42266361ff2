import { randomBytes } from 'node:crypto';
import { clockStepsIn, settingsAt } from '../../../streams/backup/restore/past-settings.ts';
import { etcdKindOf } from '../../../base/etcd-keys.ts';
import { ALL_KEYS, type KeyRange } from '../../../base/key-ranges.ts';
import { PastState, type PastPages } from '../../../streams/backup/restore/past-state.ts';
import { planRestore, type RestoreTarget } from '../../../streams/backup/restore/restore-plan.ts';
import { Tally } from '../../../streams/backup/restore/tally.ts';
import type { CairnClient } from '../../../client/index.ts';
import { KEY_BYTES, keyLine, masterKey } from '../../../encoding/codec/encryption-keys.ts';
import { withClient } from '../../connect/connection.ts';
import { endSignals } from '../../../platform/process/signals.ts';
import { onEndSignals } from '../../process/end-signals.ts';
import { say, timeOf, write, type Terminal } from '../../terminal/output.ts';
import { openHome } from '../dev/playground/home.ts';
import { Playground } from '../dev/playground/playground.ts';
import { KeyspaceRestore } from '../etcd/keyspace-restore.ts';
import { startProgress } from '../../terminal/progress.ts';
import { openBackup, type OpenOptions } from './backup-target.ts';
import { writePast, type Past } from './write-past.ts';

export type VerifyOptions = OpenOptions & { readonly to: RestoreTarget; readonly timeoutMs: number };

/** Restores a backup into a node of its own, and compares what the node has with the backup. */
export async function verifyBackup(terminal: Terminal, name: string, options: VerifyOptions): Promise<void> {
  const source = await openBackup(terminal, name, options);
  const clockSteps = await clockStepsIn(source.target);
  const plan = await planRestore(source.target, options.to, clockSteps);
  // A restore fails if the settings file is damaged, so the verification must fail too.
  await settingsAt(source.target, plan.revision);
  const open = (span: KeyRange): Promise<PastState> => PastState.open(plan, source, span);
  const past = await open(ALL_KEYS);
  const when = `as it was at ${timeOf(plan.revision, clockSteps)}`;
  await withTemporaryNode(terminal, source.keyId !== undefined, async (endpoints) => {
    say(terminal, `restoring ${source.target.address}, ${when}, into a temporary node`);
    const connection = { endpoints, timeoutMs: options.timeoutMs, isBulk: true };
    const { expected, found } = await withClient(connection, (client) =>
      restoreAndCompare(terminal, client, past, open),
    );
    const { count, checksum } = expected;
    if (count !== found.count || checksum !== found.checksum) {
      const text = `${found.count} keys with the checksum ${found.checksum}`;
      throw new Error(
        `the restored data differs from the backup: expected ${count} keys with the checksum ${checksum}, ` +
          `found ${text}`,
      );
    }
    await write(terminal, `${JSON.stringify({ verified: true, count, checksum, revision: plan.revision })}\n`);
  });
}

type Sum = ReturnType<Tally['at']>;

async function restoreAndCompare(
  terminal: Terminal,
  client: CairnClient,
  past: PastState,
  open: (span: KeyRange) => Promise<PastState>,
): Promise<{ readonly expected: Sum; readonly found: Sum }> {
  const [expected, found] = [new Tally(), new Tally()];
  const counted = async function* (pages: PastPages): PastPages {
    for await (const page of pages) {
      for (const { key, value } of page) {
        if (value !== null && (value.etcd === undefined || etcdKindOf(key) === 'key')) expected.add(key, value);
      }
      yield page;
    }
  };
  const source = (state: PastState): Past => ({
    changed: state.changed,
    span: state.span,
    unchanged: () => counted(state.unchanged()),
    lastChanges: () => counted(state.lastChanges()),
    rest: async () => {
      const rest = await state.rest();
      return rest && source(rest);
    },
  });
  const total = past.span.endKey === null ? past.plan.fullCount + past.changed.size : 0;
  const progress = startProgress(terminal, 'verify', total);
  const run = { beganAt: null, isDry: false, say: (text: string) => say(terminal, text) };
  const keyspace = new KeyspaceRestore(client, { ...run, revision: past.plan.revision, isWhole: true, open });
  try {
    const { failed } = await writePast(client, source(past), { ...run, isSameCluster: false, keyspace, progress });
    if (failed > 0) throw new Error(`${failed} keys could not be restored`);
  } finally {
    progress.stop();
  }
  for await (const { keyBytes, ...value } of client.rangeRaw()) {
    if (!keyspace.hasBegun || etcdKindOf(keyBytes) !== 'reserved') found.add(keyBytes, value);
  }
  // The leases begin after the comparison, so that no key leaves with its lease before it is counted.
  await keyspace.finish();
  const nowMs = Date.now();
  return { expected: expected.at(nowMs), found: found.at(nowMs) };
}

/**
 * Runs a node with any free ports in a temporary directory. Both are gone at the end, whatever
 * happens. An encrypted node gets a new key that is in no file, so that nobody can read what a power
 * failure leaves behind.
 */
async function withTemporaryNode(
  terminal: Terminal,
  isEncrypted: boolean,
  work: (endpoints: string) => Promise<void>,
): Promise<void> {
  const keyFlags = isEncrypted ? ['--encryption-key-file', '/dev/stdin'] : [];
  const home = await openHome({ directory: null, keep: false, nodes: 1, defaultNodes: 1, firstPort: 0 });
  // Variables with this prefix are meant for the real nodes on this machine.
  const environment = Object.entries(terminal.environment).filter(([name]) => !name.startsWith('CAIRN_'));
  const playground = new Playground({
    home,
    // The sizes of the values in the backup are unknown, so the node gets the highest limit.
    serveFlags: ['--slow-request-ms', '0', '--max-value-mb', '16', ...keyFlags],
    input: isEncrypted ? `${keyLine(masterKey(randomBytes(KEY_BYTES)))}\n` : undefined,
    environment: Object.fromEntries(environment),
    verbose: false,
    say: (text) => say(terminal, text),
  });
  const end = (): void => {
    playground.kill();
    home.removeAtOnce();
  };
  process.once('exit', end);
  const stopListening = onEndSignals(
    endSignals(),
    () => process.exit(1),
    () => process.exit(1),
  );
  try {
    await playground.ready();
    await work(playground.nodes[0]!.client);
  } finally {
    await playground.stop();
    home.remove();
    stopListening();
    process.off('exit', end);
  }
}
