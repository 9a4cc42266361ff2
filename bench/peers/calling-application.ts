// An application that only calls its store, through Cairn's client or through ioredis. It prints the CPU time of all
// its threads per call, in microseconds, as a JSON array with one number for each round.
import { setTimeout as sleep } from 'node:timers/promises';
import { KEY_COUNT, userKeyOf, valueOf } from '../runner/data-set.ts';

const IN_FLIGHT = 256;

/** The only argument of the process, as JSON. */
export interface CallPlan {
  readonly client: 'cairn' | 'ioredis';
  readonly port: number;
  readonly call: 'get' | 'put';
  /** The wall time at which the warm-up ends, so that two processes have the same rounds. */
  readonly startMs: number;
  readonly rounds: number;
  readonly seconds: number;
}

interface Store {
  get(key: string): Promise<unknown>;
  put(key: string, value: unknown): Promise<unknown>;
  close(): Promise<unknown>;
}

async function openCairn(port: number): Promise<Store> {
  const { CairnClient } = await import('../../src/client/index.ts');
  const cairn = new CairnClient({ endpoints: [`127.0.0.1:${port}`] });
  return {
    get: async (key) => (await cairn.get(key))?.value,
    put: (key, value) => cairn.put(key, value),
    close: () => cairn.close(),
  };
}

async function openRedis(port: number): Promise<Store> {
  const { Redis } = await import('ioredis6');
  const redis = new Redis({ host: '127.0.0.1', port, enableAutoPipelining: true });
  return {
    get: async (key) => JSON.parse((await redis.get(key)) ?? 'null') as unknown,
    put: (key, value) => redis.set(key, JSON.stringify(value)),
    close: () => redis.quit(),
  };
}

const plan = JSON.parse(process.argv[2]!) as CallPlan;
const store = await (plan.client === 'cairn' ? openCairn : openRedis)(plan.port);
const costs: number[] = [];
let calls = 0;

async function keepCalling(): Promise<void> {
  while (costs.length < plan.rounds) {
    const number = Math.floor(Math.random() * KEY_COUNT);
    const key = userKeyOf(number);
    const result = await (plan.call === 'get' ? store.get(key) : store.put(key, valueOf(number)));
    if (!result) throw new Error(`the ${plan.call} of ${key} has no result`);
    calls++;
  }
}

async function measure(): Promise<void> {
  await sleep(Math.max(0, plan.startMs - Date.now()));
  while (costs.length < plan.rounds) {
    const [cpuBefore, callsBefore] = [process.cpuUsage(), calls];
    do await sleep(plan.seconds * 1000);
    while (calls === callsBefore);
    const { user, system } = process.cpuUsage(cpuBefore);
    costs.push((user + system) / (calls - callsBefore));
  }
}

await Promise.all([measure(), ...Array.from({ length: IN_FLIGHT }, keepCalling)]);
await store.close();
process.stdout.write(`${JSON.stringify(costs)}\n`);
