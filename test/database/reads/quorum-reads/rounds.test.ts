import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LATE_MS, PeerRanks } from '../../../../src/database/reads/quorum-reads/peer-ranks.ts';
import { BUSY_READS, RoundSchedule } from '../../../../src/database/reads/quorum-reads/round-schedule.ts';
import { cover } from '../../../../src/database/reads/set-cover.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { NOTHING, type PeerCall } from '../../../../src/replication/peers/rpc.ts';

/** The node "far" is in another zone, and the node "slow" is not healthy. */
function newPeerRanks(clock = { monotonicMs: (): number => 0 }): PeerRanks {
  return new PeerRanks({
    clock,
    roundTrips: { toMs: () => 0, longestMs: 0, fastestMs: (nodeId) => (nodeId === 'far' ? 2 : 0.1) },
    host: { health: { isResponding: (nodeId) => nodeId !== 'frozen', isHealthy: (nodeId) => nodeId !== 'slow' } },
  });
}

/** Each pair names the two followers of a partition. */
function choose(peers: PeerRanks, ...pairs: readonly (readonly [string, string])[]): string {
  const lists = pairs.map(([first, second]) => peers.candidates(peers.of(first), peers.of(second)));
  return cover(lists, new Set())
    .map(({ nodeId }) => nodeId)
    .join();
}

test('one partition asks its fastest follower, and several partitions ask the follower that they share', () => {
  const peers = newPeerRanks();
  peers.responded(peers.of('shared'), 1);
  assert.equal(choose(peers, ['shared', 'a']), 'a');
  assert.equal(choose(peers, ['shared', 'a'], ['b', 'shared'], ['c', 'd']), 'shared,shared,c');
});

test('a follower that does not respond is not asked, although it has never failed a read', () => {
  const peers = newPeerRanks();
  peers.responded(peers.of('a'), 1);
  assert.equal(choose(peers, ['frozen', 'a']), 'a');
  assert.equal(choose(peers, ['frozen', 'a'], ['frozen', 'b']), 'a,b');
});

test('a shared follower is avoided while it is distant, slow, late or has failed', () => {
  let nowMs = 0;
  const peers = newPeerRanks({ monotonicMs: () => nowMs });
  peers.responded(peers.of('far'), 2);
  peers.responded(peers.of('late'), LATE_MS);
  peers.failed(peers.of('failed'));
  const choices = (): string[] =>
    ['far', 'slow', 'late', 'failed'].map((shared) => choose(peers, [shared, 'a'], [shared, 'b']));
  assert.deepEqual(choices(), ['a,b', 'a,b', 'a,b', 'a,b']);
  nowMs = 60_000;
  assert.deepEqual(choices(), ['a,b', 'a,b', 'late,late', 'failed,failed']);
});

/** A schedule whose rounds each ask one node. The test ends the turns, fires the timers and responds. */
class Rounds {
  readonly responders: (() => void)[] = [];
  readonly timers = new Set<() => void>();
  readonly #deferred: (() => void)[] = [];
  readonly #schedule: RoundSchedule;

  constructor(nodeId: string, otherPeers: readonly string[] = ['a', 'b']) {
    const clock: Clock = {
      wallMs: () => 0,
      monotonicMs: () => 0,
      defer: (callback) => void this.#deferred.push(callback),
      setTimer: (_delayMs, callback) => {
        this.timers.add(callback);
        return { cancel: () => void this.timers.delete(callback) };
      },
    };
    const ask: PeerCall = (rpc) =>
      new Promise((resolve) => this.responders.push(() => resolve(rpc.response.decode(new Uint8Array(0)))));
    const peers = newPeerRanks();
    for (const other of otherPeers) peers.of(other);
    const rpc = { number: 1, request: NOTHING, response: NOTHING };
    this.#schedule = new RoundSchedule({ clock, ask }, peers);
    this.#schedule.onRound(() => this.#schedule.ask(rpc, peers.of(nodeId), null, () => undefined));
  }

  /** Runs a loop turn for each number of new reads. Returns how many rounds have begun in all. */
  async turns(...reads: readonly number[]): Promise<number> {
    for (const count of reads) {
      await Promise.resolve();
      for (let i = 0; i < count; i++) this.#schedule.collected();
      for (const callback of this.#deferred.splice(0)) callback();
    }
    return this.responders.length;
  }
}

test('a few reads never wait for an earlier round', async () => {
  assert.equal(await new Rounds('near').turns(1, 1, 1), 3);
});

test('a busy node collects reads until its round has ended', async () => {
  const rounds = new Rounds('near');
  assert.equal(await rounds.turns(BUSY_READS, 1, 1), 1);
  rounds.responders[0]!();
  assert.equal(await rounds.turns(0), 2);
  assert.equal(await rounds.turns(1), 3, 'the node is no longer busy');
});

test('a busy node of a cluster of three does not wait', async () => {
  assert.equal(await new Rounds('near', ['a']).turns(BUSY_READS, BUSY_READS), 2);
});

test('a busy node does not wait for another zone', async () => {
  assert.equal(await new Rounds('far').turns(BUSY_READS, BUSY_READS), 2);
});

test('a busy node waits only once for a node that has stalled', async () => {
  const rounds = new Rounds('near');
  assert.equal(await rounds.turns(BUSY_READS, BUSY_READS), 1);
  for (const fire of rounds.timers) fire();
  assert.equal(await rounds.turns(0, BUSY_READS), 3);
});
