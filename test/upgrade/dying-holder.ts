// A program that takes a lock, wins an election, prints both tokens and dies.
// Arguments: the URL of a client's module, the endpoints, a token.
const [url, endpoints, token] = process.argv.slice(2) as [string, string, string];
const { CairnClient } = (await import(url)) as typeof import('../../src/client/index.ts');
const client = new CairnClient({ endpoints: endpoints.split(','), token, deadlineMs: 120_000 });
const ttlSeconds = 86_400;
await client.lock('nightly', { ttlSeconds }, async (lock) => {
  for await (const turn of client.elect('scheduler', { address: 'web1' }, { ttlSeconds })) {
    const tokens = JSON.stringify({ lock: lock.token, election: turn.token });
    await new Promise((resolve) => process.stdout.write(tokens, resolve));
    process.exit(0);
  }
});
