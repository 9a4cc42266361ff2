import fs from 'node:fs';
import path from 'node:path';
import { xxHash32 } from '../../src/base/hash.js';
import { NO_DIRECTORY_KEYS } from '../../src/encoding/codec/keyring.js';
import type { EngineJobs } from '../../src/storage/engine/jobs/jobs.js';
import { Log } from '../../src/storage/log/log.js';
import { Memtable } from '../../src/storage/lsm/memtable/memtable.js';
import { spaceOf, USER_DATA } from '../../src/storage/lsm/row-key.js';
import { LogThreadWriter } from '../../src/platform/threads/log-thread-writer.js';
import { NodeClock } from '../../src/platform/node-clock.js';
import { NodeDisk } from '../../src/platform/disk/node-disk.js';
import { NodeRandom } from '../../src/platform/node-random.js';
import { PiscinaExecutor } from '../../src/platform/threads/piscina-executor.js';
import type { Bench, Figure, Row } from '../runner/row.js';
import { interleave, median, ratioFigure } from '../runner/statistics.js';

const ENTRY_BYTES = 150;
const BACKGROUND_THREADS = 1;
const REPLICA = 1;
const MEMTABLE_BYTES = 32 << 20;
const SPARE_SEGMENT_MS = 1000;

/**
 * Writes one entry at a time to a node's log, and waits until this thread hears that it is synced.
 */
class SingleWrites {
  readonly #log: Log;
  #onDurable: (sequence: number) => void = () => {};
  #index = 0;

  constructor(directory: string) {
    const options = {
      directory,
      disk: new NodeDisk(),
      clock: new NodeClock(),
      random: new NodeRandom(),
      writer: new LogThreadWriter(),
      onDurable: (sequence: number) => this.#onDurable(sequence),
      onFatal: (error: Error) => {
        throw error;
      },
    };
    this.#log = Log.open(options, { entry: () => {}, hardState: () => {} });
  }

  /** Median time of a synced write in milliseconds. */
  async p50Ms(seconds: number): Promise<number> {
    const latencies: number[] = [];
    const end = performance.now() + seconds * 1000;
    while (performance.now() < end) {
      const at = this.#log.reserveEntry(REPLICA, REPLICA, 1, ++this.#index, 1e12 + this.#index, 1, ENTRY_BYTES);
      if (at < 0) throw new Error('expected room for one entry in the log, found none');
      this.#log.bytes.fill(1, at, at + ENTRY_BYTES);
      const start = performance.now();
      const sequence = await new Promise<number>((resolve) => {
        this.#onDurable = resolve;
        this.#log.seal();
      });
      latencies.push(performance.now() - start);
      this.#log.release(sequence);
    }
    return median(latencies);
  }

  async close(): Promise<void> {
    await this.#log.close();
  }
}

/** Has every worker flush memtables until `stop`. */
function keepWorkersBusy(
  executor: PiscinaExecutor<EngineJobs>,
  buffer: SharedArrayBuffer,
  folder: string,
): { stop: () => Promise<number> } {
  let running = true;
  let flushes = 0;
  const flush = async (worker: number): Promise<void> => {
    const file = path.join(folder, `${worker}.table`);
    while (running) {
      const input = {
        buffer,
        fileNumber: worker + 1,
        path: file,
        table: {},
        keys: NO_DIRECTORY_KEYS,
        floor: 0,
        liveReplicas: [REPLICA],
      };
      const { table } = await executor.run('flush', input, worker === 0 ? 'urgent' : 'background');
      if (table === null) throw new Error('expected a table from the flush, found none');
      fs.rmSync(file);
      flushes++;
    }
  };
  const workers = Promise.all(Array.from({ length: 1 + BACKGROUND_THREADS }, (_, worker) => flush(worker)));
  return {
    async stop() {
      running = false;
      await workers;
      return flushes;
    },
  };
}

function fullMemtable(): Memtable {
  const memtable = Memtable.create(MEMTABLE_BYTES);
  const record = new Uint8Array(101).fill(0x61);
  record[0] = 0;
  const space = spaceOf(REPLICA, USER_DATA);
  for (let i = 0; ; i++) {
    const key = Buffer.from(`user:${String(i).padStart(11, '0')}`);
    const hash = xxHash32(key, 0, key.length);
    if (!memtable.insert(space, key, 0, key.length, hash, 1e12 + i, record, 0, record.length)) break;
  }
  memtable.freeze();
  return memtable;
}

async function run({ folder, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  const { buffer } = fullMemtable();
  const executor = new PiscinaExecutor<EngineJobs>({
    workerUrl: new URL('../../workers/lsm-worker.js', import.meta.url),
    backgroundThreads: BACKGROUND_THREADS,
  });
  const log = new SingleWrites(path.join(folder, 'log'));
  await new Promise((resolve) => setTimeout(resolve, SPARE_SEGMENT_MS));
  const microseconds = async (duration: number): Promise<number> => (await log.p50Ms(duration)) * 1000;
  const [rest = [], busy = []] = await interleave(
    rounds,
    seconds,
    [
      { name: 'synced log write p50 at rest, us', run: microseconds },
      {
        name: 'synced log write p50, workers busy, us',
        run: async (duration) => {
          const workers = keepWorkersBusy(executor, buffer, folder);
          const p50 = await microseconds(duration);
          const flushes = await workers.stop();
          say(`${flushes} flushes of ${MEMTABLE_BYTES >> 20} MB on ${1 + BACKGROUND_THREADS} workers meanwhile`);
          return p50;
        },
      },
    ],
    say,
  );
  await log.close();
  await executor.close();
  return [
    ratioFigure(
      'log-sync-busy',
      'synced log write p50, every worker busy with flushes',
      { reach: 2, aim: 1.2, better: 'lower' },
      { name: 'busy', unit: 'us', rounds: busy },
      { name: 'at rest', unit: 'us', rounds: rest },
    ),
  ];
}

export const logSync: Row = { name: 'log-sync', title: 'synced log write at rest and with every worker busy', run };
