// A node with 256 MiB holds large documents, builds an index and writes a full backup, while a client goes on writing.
// It must survive with memory to spare, because a node that comes close to its limit dies in only some of the runs.

import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Child, root } from '../../bench/runner/child.ts';
import { localPort } from '../../bench/runner/loopback.ts';
import { errorMessage } from '../../src/base/error-message.ts';
import { CairnClient } from '../../src/client/index.ts';
import { readSystemFile } from '../../src/platform/process/machine-limits.ts';
import { Clients, portsFrom, type Ports } from './clients.ts';

export const SMALL_NODE_BYTES: number = 256 << 20;
/** The rest of the limit is for the program's code, the page cache and the kernel. */
const MAX_PEAK_MIB = 220;
const DOCUMENTS = 700;
const DOCUMENT_BYTES = 200_000;
const LOADERS = 32;
const WRITE_INTERVAL_MS = 100;
const SAMPLE_INTERVAL_MS = 20;
const MAX_RUN_MS = 600_000;
/** Compresses to about half its size. */
const TEXT = randomBytes(300_000).toString('base64').replaceAll(/.{10}/g, '$& the quick brown fox. ');

type Phase = 'load' | 'index' | 'backup';

/** Unlike the resident memory, this omits the pages of files, which the kernel drops near the limit. */
function anonymousMebibytes({ pid }: Child): number {
  return Number(/^RssAnon:\s+(\d+)/m.exec(readSystemFile(`/proc/${pid}/status`))?.[1] ?? 0) >> 10;
}

async function work(client: CairnClient, ports: Ports, target: string, begin: (phase: Phase) => void): Promise<void> {
  let written = 0;
  const put = (i = written++): Promise<unknown> => {
    const start = (i * 30_011) % (TEXT.length - DOCUMENT_BYTES);
    const text = TEXT.slice(start, start + DOCUMENT_BYTES);
    return client.put(`doc/${(i * 7919) % DOCUMENTS}`, { group: i % 100, text });
  };
  const load = async (): Promise<void> => {
    for (let i = written++; i < DOCUMENTS; i = written++) await put(i);
  };
  await Promise.all(Array.from({ length: LOADERS }, load));
  const writeUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) await put().then(() => sleep(WRITE_INTERVAL_MS));
  };

  begin('index');
  await client.createIndex('by-group', { prefix: 'doc/', fields: ['group'] });
  let isBuilt = false;
  await Promise.all([client.waitForIndex('by-group').finally(() => (isBuilt = true)), writeUntil(() => isBuilt)]);

  begin('backup');
  fs.mkdirSync(target);
  const plan = Buffer.from(JSON.stringify({ address: target }));
  await new Clients(ports, null).fetch('/api/v1/backup', plan, 'PUT', 'management');
  const files = (): string[] => fs.readdirSync(target, { recursive: true, encoding: 'utf8' });
  await writeUntil(() => files().some((name) => name.endsWith('whole.json')));
}

/** `launcher` must set the limit `SMALL_NODE_BYTES`. Returns whether the node has stayed well below it. */
export async function runBackgroundWork(folder: string, launcher: readonly string[]): Promise<boolean> {
  const ports = portsFrom(await localPort(5));
  const [command, ...words] = [
    ...launcher,
    process.execPath,
    path.join(root, 'dist/src/cli/cairn.js'),
    'serve',
    `--data-dir=${path.join(folder, 'small-node')}`,
    ...Object.entries(ports).map(([name, number]) => `--${name}-port=${number}`),
  ];
  // glibc's allocator is the harder case, because it keeps the peak of each thread.
  const node = new Child('cairn', command!, words, { LD_PRELOAD: '' });
  await node.line((line) => line.includes('"msg":"ready"') || null);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${ports.client}`], deadlineMs: 60_000, silenceMs: 20_000 });
  const peaks = new Map<Phase, number>();
  let phase: Phase = 'load';
  const sample = (): unknown => peaks.set(phase, Math.max(peaks.get(phase) ?? 0, anonymousMebibytes(node)));
  const sampler = setInterval(sample, SAMPLE_INTERVAL_MS).unref();
  let problem = await Promise.race([
    work(client, ports, path.join(folder, 'backup'), (next) => (phase = next)).then(() => null, errorMessage),
    node.exited.then(() => 'THE NODE DIED'),
    sleep(MAX_RUN_MS, 'too slow', { ref: false }),
  ]);
  clearInterval(sampler);
  await node.stop('SIGKILL');
  await client.close();
  if (Math.max(...peaks.values()) > MAX_PEAK_MIB) problem ??= `a peak is above ${MAX_PEAK_MIB} MiB`;
  const figures = [...peaks].map(([name, peak]) => `${name} ${peak} MiB`).join(', ');
  console.log(`background-work, 256 MiB, glibc: peaks of ${figures}${problem ? `, FAILED: ${problem}` : ''}`);
  return problem === null;
}
