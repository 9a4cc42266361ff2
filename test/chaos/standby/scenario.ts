import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Cluster, type NodePlace } from '../cluster.ts';
import type { Say } from '../reporting.ts';
import { milliseconds } from '../system.ts';
import { placeInNamespace } from '../world.ts';
import type { Zone } from '../zones/geography.ts';
import type { ZoneNetwork } from '../zones/network.ts';
import { TOTAL } from './ledger.ts';
import { Pair, type ForcedSwitch, type Switch } from './pair.ts';
import { Region } from './region.ts';
import { setUp } from './settings.ts';
import type { Tellers } from './tellers.ts';

const NODES = 3;
/** Long timeouts let six nodes share a small machine. The history outlasts the run. */
const FLAGS = ['--request-timeout', '10s', '--history-window', '30m'];
/** The transfers before the first switch, which show the usual pause. */
const FIRST_TRANSFERS = 20;
/** The transfers that the source acknowledges while it is cut off, so that there is something to lose. */
const DOOMED_TRANSFERS = 5;

/** A cluster in a subnet of its own. */
export interface Site {
  readonly zone: Zone;
  readonly cluster: Cluster;
  readonly region: Region;
}

export async function buildSite(
  network: ZoneNetwork,
  zone: Zone,
  name: string,
  directory: string,
  partitions: number,
): Promise<Site> {
  const places: NodePlace[] = [];
  for (let i = 1; i <= NODES; i++) places.push(placeInNamespace(`${name}${i}`, await network.addHost(zone)));
  const cluster = new Cluster({ directory, places, partitions, first: null });
  cluster.flags = FLAGS;
  return { zone, cluster, region: new Region(name, places) };
}

/** Switches from `first` to `second` and back as planned, then by force. Returns the summary's lines. */
export async function runScenario(
  network: ZoneNetwork,
  [first, second]: readonly [Site, Site],
  tellers: Tellers,
  say: Say,
): Promise<string[]> {
  const findings: string[] = [];
  const find = (line: string): void => {
    findings.push(line);
    say(line);
  };
  const pair = await startPair(first, second, tellers, say);
  const forced = await pair.underLoad(async () => {
    const told = await pair.watched(async () => {
      await tellers.make(FIRST_TRANSFERS);
      find(`without a switch: writes paused for at most ${milliseconds(tellers.longestPauseMs(0))}`);
      for (const { region } of [second, first]) {
        find(`planned switch to ${region.name}: ${describe(await pair.switchAsPlanned())}, none lost`);
      }
    });
    find(`one watch has told ${told} transfers across both switches, each once`);
    return pair.switchByForce(async () => {
      await network.cut(first.zone);
      await tellers.make(DOOMED_TRANSFERS);
      await first.cluster.killAll();
      say(`${first.region.name} is cut off and killed`);
    });
  });
  find(`forced switch to ${second.region.name}: ${describe(forced)}, ${describeLoss(forced)}`);

  await network.reconnect(first.zone);
  await first.cluster.startAll();
  const startedMs = performance.now();
  await pair.fenced(forced);
  const fenceMs = performance.now() - startedMs;
  await pair.checkFenced(forced);
  find(
    `${first.region.name} is fenced ${milliseconds(fenceMs)} after its start, and a watch there lists what was lost`,
  );
  find(`the total is ${TOTAL} after each switch, and in ${pair.snapshots} stale snapshots of both clusters`);
  return findings;
}

async function startPair(first: Site, second: Site, tellers: Tellers, say: Say): Promise<Pair> {
  const { cluster, region } = first;
  await cluster.startAll();
  await region.ready();
  const tokens = await setUp(region, cluster.dataDirectory(cluster.names[0]!));
  say(`${region.name} runs with authentication, a schema and an index`);

  const tokenFile = join(cluster.directory, 'standby.token');
  writeFileSync(tokenFile, tokens.standby, { mode: 0o600 });
  const flagsOf = ({ region: { name } }: Site, { region: { endpoints } }: Site): string[] => {
    return [...FLAGS, '--mirror-from', endpoints.join(), '--mirror-token-file', tokenFile, '--standby', name];
  };
  // A cluster that is founded with these flags is a mirror, so the source gets them by a restart.
  [cluster.flags, second.cluster.flags] = [flagsOf(first, second), flagsOf(second, first)];
  await Promise.all(cluster.names.map((name) => cluster.kill(name, 'SIGTERM')));
  await Promise.all([cluster.startAll(), second.cluster.startAll()]);
  const pair = new Pair(region, second.region, tokens, tellers);
  await pair.following();
  say(`${second.region.name} follows ${region.name}`);
  return pair;
}

function describe({ promotionMs, pauseMs, found }: Switch): string {
  const times = `promoted in ${milliseconds(promotionMs)}, writes paused for ${milliseconds(pauseMs)}`;
  return `${times}; ${found} acknowledged transfers found`;
}

function describeLoss({ lost, promotion: { revision, time } }: ForcedSwitch): string {
  return `${lost.size} lost, all above the revision ${revision} (${time}) that it names`;
}
