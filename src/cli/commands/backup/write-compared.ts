import type { CairnClient } from '../../../client/index.ts';
import type { Difference } from '../../../streams/backup/restore/differences.ts';
import { NotServingError } from '../../exit-code.ts';
import { beforeEndBySignal } from '../../process/end-signals.ts';
import { say, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import type { Spool } from '../transfer/spool.ts';
import type { SettingsOptions } from './restore-settings.ts';
import { SchemaGate } from './schema-gate.ts';
import { writeDifferences, type Written } from './write-past.ts';
import { WriteProbe } from './write-probe.ts';

interface ComparedOptions extends SettingsOptions {
  /** The number of differences. */
  readonly total: number;
  readonly beganAt: number;
  readonly isDry: boolean;
  /** Whether a dry run looks for the writes that the nodes would refuse. */
  readonly checksWrites: boolean;
  /** Tells the user how to continue after an interruption. */
  readonly again: string;
}

/** The second pass of a restore that compares all keys before its first write. It changes no schema. */
export async function writeCompared(
  terminal: Terminal,
  client: CairnClient,
  found: Spool<Difference>,
  options: ComparedOptions,
): Promise<Written> {
  const { total, beganAt, isDry, checksWrites, again } = options;
  const tell = (text: string): void => say(terminal, text);
  const http = options.unnamed.includes('http') ? null : options;
  const whyUnchangeable = 'a restore with --at or --into never changes schemas';
  const checks = checksWrites && {
    gate: new SchemaGate({ past: [], scope: 'prefix', whyUnchangeable, http, say: tell }),
    probe: new WriteProbe(client),
  };
  const progress = startProgress(terminal, isDry ? 'checking' : 'restore', total);
  const forgetSignals = beforeEndBySignal(() => {
    progress.stop();
    if (!isDry) tell(`the restore stopped before the end. ${again}`);
  });
  try {
    return await writeDifferences(client, found.pages(), {
      beganAt,
      isSameCluster: false,
      isDry,
      progress,
      say: tell,
      ...checks,
    });
  } catch (error) {
    if (!(error instanceof NotServingError)) throw error;
    throw new NotServingError(`${error.message}. ${again}`, { cause: error });
  } finally {
    forgetSignals();
    progress.stop();
  }
}
