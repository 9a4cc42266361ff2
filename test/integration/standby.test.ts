import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Loopback } from '../../bench/runner/loopback.ts';
import { Prng } from '../../sim/prng.ts';
import { Pair } from '../chaos/standby/pair.ts';
import { Region } from '../chaos/standby/region.ts';
import { setUp } from '../chaos/standby/settings.ts';
import { Tellers } from '../chaos/standby/tellers.ts';
import { afterwards, temporaryDirectory } from './data-directory.ts';
import { startServer, type ServerProcess } from './server-process.ts';

// `Pair` checks the total, the acknowledged transfers, users, tokens, the schema and the index after
// each switch. `npm run chaos -- --standby` takes the same steps with clusters of three.
test('two single nodes take turns as the source while money moves between accounts', async (t) => {
  const directory = temporaryDirectory(t);
  const tokenFile = join(directory, 'standby.token');
  const loopback = await Loopback.claim();
  const { host } = loopback;
  const firstPort = await loopback.port(4);
  const addresses = {
    eu: { host, clientPort: firstPort, managementPort: firstPort + 1 },
    us: { host, clientPort: firstPort + 2, managementPort: firstPort + 3 },
  };
  const [eu, us] = [new Region('eu', [addresses.eu]), new Region('us', [addresses.us])];
  const start = async (name: 'eu' | 'us', other?: Region): Promise<ServerProcess> => {
    const { clientPort, managementPort } = addresses[name];
    const flags = ['--partitions', '4', '--client-port', `${clientPort}`, '--management-port', `${managementPort}`];
    if (other) flags.push('--mirror-from', other.endpoints.join(), '--mirror-token-file', tokenFile, '--standby', name);
    const server = await startServer(join(directory, name), flags, {}, host);
    afterwards(t, () => server.stop('SIGKILL'));
    return server;
  };

  const founder = await start('eu');
  const tokens = await setUp(eu, join(directory, 'eu'));
  writeFileSync(tokenFile, tokens.standby, { mode: 0o600 });
  await founder.stop('SIGTERM');
  const [euNode, usNode] = await Promise.all([start('eu', us), start('us', eu)]);
  const tellers = new Tellers(new Prng(1), 4);
  const pair = new Pair(eu, us, tokens, tellers);
  await pair.following();

  await t.test('Rule planned-promotion-loses-nothing: there and back, and a watch goes on', async () => {
    await pair.underLoad(() =>
      pair.watched(async () => {
        const [there, back] = [await pair.switchAsPlanned(), await pair.switchAsPlanned()];
        assert.deepEqual([there.promotion.forced, back.promotion.forced], [false, false]);
        assert.ok(back.promotion.revision > there.promotion.firstRevision);
      }),
    );
  });

  await t.test('a forced promotion has all up to its revision, and fences the source that returns', async () => {
    // The source goes on while the standby is down, so it has transfers that the standby never gets.
    const forced = await pair.underLoad(() =>
      pair.switchByForce(async () => {
        await usNode.stop('SIGKILL');
        await tellers.make(5);
        await euNode.stop('SIGKILL');
        await start('us', eu);
      }),
    );
    assert.equal(forced.promotion.forced, true);
    assert.ok(forced.lost.size > 0);
    const returned = await start('eu', us);
    await pair.fenced(forced);
    await pair.checkFenced(forced);
    for (const receipt of forced.lost.keys()) tellers.acknowledged.delete(receipt);
    await returned.stop('SIGKILL');
  });

  await t.test('the old source follows with an empty data directory, and is promoted again', async () => {
    rmSync(join(directory, 'eu'), { recursive: true });
    await start('eu', us);
    await pair.following();
    await pair.underLoad(() => pair.switchAsPlanned());
  });
});
