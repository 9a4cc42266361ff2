import { CairnClient } from '../../src/client/index.ts';

// A program of its own, as a user's: `node ordinary-calls.ts PORT`. Its calls are all right; what
// the node answers is not. It prints how many calls settled. Whatever is thrown outside of a
// promise ends it, with its message on stderr.

const ROUNDS = 20;

async function readAll(items: AsyncIterable<unknown>): Promise<void> {
  for await (const item of items) void item;
}

const client = new CairnClient({
  endpoints: [`127.0.0.1:${process.argv[2]}`],
  deadlineMs: 60,
  connectTimeoutMs: 60,
  silenceMs: 20,
  backoffMs: 1,
  maxBackoffMs: 5,
});
let settled = 0;
for (let i = 0; i < ROUNDS; i++) {
  const calls = [
    client.get('a'),
    client.getRaw('a', { consistency: 'stale' }),
    client.getMany(['a', 'b']),
    client.put('a', i),
    client.put('a', i, { ifRevision: 5, ttlSeconds: 1 }),
    client.delete('a'),
    client.batch([{ put: 'a', value: 1 }, { delete: 'b' }]),
    client.txn({ compare: [{ key: 'a', exists: true }], success: [{ get: 'a' }] }),
    client.transaction(async (tx) => tx.put('a', (await tx.get('b'))?.value ?? 0)),
    client.ping(),
    readAll(client.range()),
    readAll(client.rangeRaw({ reverse: true, limit: 5 })),
    readAll(client.versions('a')),
    // A watch has no end of its own.
    readAll(client.watch({ prefix: 'a', signal: AbortSignal.timeout(50) })),
    readAll(client.watchRaw({ key: 'a', initial: true, previous: true, signal: AbortSignal.timeout(50) })),
  ];
  settled += (await Promise.allSettled(calls)).length;
}
await client.close();
process.stdout.write(String(settled));
