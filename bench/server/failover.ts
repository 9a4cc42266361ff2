// How long a writer waits when the leader of three nodes is killed or frozen. Each round starts a new cluster with
// default timeouts, sends one put after another, signals the leader, and reports the slowest put.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from '../../src/client/index.ts';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { stopAll, type Child } from '../runner/child.ts';
import { EtcdClient, GrpcError } from '../runner/etcd-client.ts';
import { Etcd } from '../runner/etcd.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { ratioFigure } from '../runner/statistics.ts';

const SIGNALS = { kill: 'SIGKILL', freeze: 'SIGSTOP' } as const;
const PAUSE_MS = 5;
/** A new cluster moves its first leader to the node that should lead. */
const BALANCING_MS = 2000;
const WARM_UP_MS = 1000;
/** A round ends after this many further puts, so that a put that the leader had already committed does not end it. */
const PUTS_AFTER_SIGNAL = 20;
/** etcd reports a put that it has forwarded to a failed leader only after 7 s. Retries keep that out of its figure. */
const ETCD_RETRY_MS = 100;
const ETCD_DEADLINE_MS = 30_000;

interface Writer {
  readonly leader: Child;
  put(): Promise<unknown>;
  close(): Promise<void> | void;
}

async function cairnWriter(bench: Bench): Promise<Writer> {
  const cluster = await startCairnCluster({ ...bench, say: () => undefined }, 1);
  await sleep(BALANCING_MS);
  const leader = cluster.nodes[(await cluster.leaders())[0]!]!;
  const endpoints = [...new Set([leader, ...cluster.nodes])].map(({ clientPort }) => `127.0.0.1:${clientPort}`);
  const client = new CairnClient({ endpoints });
  return { leader: leader.child, put: () => client.put('key', 'value'), close: () => client.close() };
}

/** The writer calls a follower, so that it never has to notice the failure and choose another node. */
async function etcdWriter({ folder }: Bench): Promise<Writer> {
  const etcd = await Etcd.start(folder);
  const follower = etcd.endpoints.find((url) => !url.endsWith(`:${etcd.leader.port}`))!;
  const client = await EtcdClient.connect(follower);
  const request = { key: Buffer.from('key'), value: Buffer.from('value') };
  const put = async (): Promise<unknown> => {
    for (const endMs = performance.now() + ETCD_DEADLINE_MS; ; await sleep(PAUSE_MS)) {
      try {
        return await client.call('Put', request, { timeoutMs: ETCD_RETRY_MS });
      } catch (error) {
        if (!(error instanceof GrpcError) || performance.now() > endMs) throw error;
      }
    }
  };
  return { leader: etcd.leaderProcess, put, close: () => client.close() };
}

async function slowestPutMs(writer: Writer, signal: NodeJS.Signals): Promise<number> {
  // The random part varies the moment of the signal between two heartbeats.
  const signalMs = performance.now() + WARM_UP_MS * (1 + Math.random() / 2);
  for (; performance.now() < signalMs; await sleep(PAUSE_MS)) await writer.put();
  writer.leader.child.kill(signal);
  let slowestMs = 0;
  for (let count = 0; count < PUTS_AFTER_SIGNAL; count++, await sleep(PAUSE_MS)) {
    const beganMs = performance.now();
    await writer.put();
    slowestMs = Math.max(slowestMs, performance.now() - beganMs);
  }
  return slowestMs;
}

async function runRound(bench: Bench, start: typeof cairnWriter, signal: NodeJS.Signals): Promise<number> {
  const folder = path.join(bench.folder, 'round');
  const writer = await start({ ...bench, folder });
  try {
    return await slowestPutMs(writer, signal);
  } finally {
    await writer.close();
    await stopAll();
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

async function run(bench: Bench): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [fault, signal] of Object.entries(SIGNALS)) {
    const [ours, theirs]: [number[], number[]] = [[], []];
    for (let round = 1; round <= bench.rounds; round++) {
      theirs.push(await runRound(bench, etcdWriter, signal));
      ours.push(await runRound(bench, cairnWriter, signal));
      bench.say(`${fault} ${round}: Cairn ${ours.at(-1)!.toFixed(0)} ms, etcd ${theirs.at(-1)!.toFixed(0)} ms`);
    }
    const title = `three nodes: the slowest put after a ${fault} of the leader`;
    const reference = { name: `etcd ${await Etcd.version()}`, unit: 'ms', rounds: theirs };
    figures.push(ratioFigure(`failover-${fault}`, title, null, { name: 'Cairn', unit: 'ms', rounds: ours }, reference));
  }
  return figures;
}

export const failover: Row = {
  name: 'failover',
  title: 'three nodes: the slowest put after a kill and a freeze of the leader, against etcd',
  run,
};
