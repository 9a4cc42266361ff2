import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WriteOrigins } from '../../../../src/replication/groups/host/write-origins.ts';

/** One group as n1 sees it. */
class View {
  readonly origins = new WriteOrigins(2, 'n1');
  isLed = true;
  term = 1;
  lastIndex = 1000;

  constructor() {
    this.tick();
  }

  tick(): string | null {
    return this.origins.tick(1, this.lastIndex, this.isLed ? this.term : null);
  }

  /** Writes that come in through each node, then a look. */
  write(through: Readonly<Record<string, number>>): string | null {
    for (const [nodeId, count] of Object.entries(through)) {
      for (let i = 0; i < count; i++) this.origins.cameThrough(1, nodeId);
      this.lastIndex += count;
    }
    return this.tick();
  }

  /** The homes that were seen. */
  writeOften(times: number, through: Readonly<Record<string, number>>): Set<string | null> {
    const origins = new Set<string | null>();
    for (let i = 0; i < times; i++) origins.add(this.write(through));
    return origins;
  }
}

test('the origin of a group is where nearly all of its writes come in, as soon as they are enough to say so', () => {
  const view = new View();
  assert.equal(view.write({ n2: 6 }), null);
  assert.equal(view.write({ n2: 6 }), 'n2');
  const mixed = new View();
  assert.equal(mixed.write({ n1: 2, n2: 12 }), null);
  assert.equal(mixed.write({ n2: 12 }), 'n2');
  assert.equal(view.origins.tick(0, 1000, 1), null, 'other groups are not');
});

test('writes that come in evenly give a group no origin, nor does a mere majority', () => {
  assert.deepEqual(new View().writeOften(200, { n1: 20, n2: 20, n3: 20 }), new Set([null]));
  assert.deepEqual(new View().writeOften(200, { n1: 30, n2: 70 }), new Set([null]));
});

test('an origin stays one while the writes come in at two nodes, and ends when they come evenly', () => {
  const view = new View();
  view.writeOften(20, { n2: 20 });
  assert.deepEqual(view.writeOften(200, { n1: 50, n2: 50 }), new Set(['n2']));
  view.writeOften(40, { n1: 20, n2: 20, n3: 20 });
  assert.equal(view.tick(), null);
});

test('an origin moves with the writes, and is nowhere else in between', () => {
  const view = new View();
  view.writeOften(100, { n2: 20 });
  assert.deepEqual(view.writeOften(100, { n3: 20 }), new Set(['n2', 'n3']));
  assert.equal(view.tick(), 'n3');
});

test('few writes change nothing, and an origin outlasts any quiet time', () => {
  const view = new View();
  assert.equal(view.write({ n3: 4 }), null);
  view.writeOften(20, { n2: 20 });
  assert.deepEqual(view.writeOften(10_000, {}), new Set(['n2']));
  assert.deepEqual(view.writeOften(50, { n3: 1 }), new Set(['n2']));
});

test('a follower knows by its own clients and the growth of its log that it is the origin', () => {
  const view = new View();
  view.isLed = false;
  view.writeOften(10, { n1: 20 });
  assert.equal(view.tick(), 'n1');
  // It becomes leader, and stays the home.
  view.isLed = true;
  assert.deepEqual(view.writeOften(100, { n1: 20 }), new Set(['n1']));
  const other = new View();
  other.isLed = false;
  for (let i = 0; i < 20; i++) {
    // As many writes come in through other nodes.
    other.lastIndex += 20;
    assert.equal(other.write({ n1: 20 }), null);
  }
});

test('an origin that is given the group before it knows keeps it', () => {
  const view = new View();
  view.isLed = false;
  view.tick();
  view.isLed = true;
  assert.deepEqual(view.writeOften(100, { n1: 20 }), new Set(['n1']));
});

test('a new leader judges by what it has heard itself', () => {
  const view = new View();
  view.isLed = false;
  // Writes through other nodes. A follower can't tell which.
  for (let i = 0; i < 100; i++) {
    view.lastIndex += 20;
    view.tick();
  }
  view.isLed = true;
  view.tick();
  assert.equal(view.write({ n2: 20 }), 'n2');
});

test('clients that come straight to the leader make it no origin, since they go wherever it is', () => {
  assert.deepEqual(new View().writeOften(200, { n1: 20 }), new Set([null]));
  const failedOver = new View();
  failedOver.isLed = false;
  for (let i = 0; i < 10; i++) {
    failedOver.lastIndex += 20;
    failedOver.tick();
  }
  failedOver.isLed = true;
  assert.deepEqual(failedOver.writeOften(200, { n1: 20 }), new Set([null]));
});

test('an origin ends after an hour, in case that its clients would go elsewhere too', () => {
  const view = new View();
  view.isLed = false;
  view.writeOften(10, { n1: 20 });
  view.isLed = true;
  assert.deepEqual(view.writeOften(14_000, { n1: 20 }), new Set(['n1']));
  view.writeOften(500, { n1: 20 });
  assert.equal(view.tick(), null);
});

test('the meta group, which is no partition, has no origin', () => {
  assert.equal(new View().origins.tick(-1, 1000, 1), null);
});

test('who gave a group away knows nothing of its origin any more', () => {
  const view = new View();
  view.writeOften(20, { n2: 20 });
  view.isLed = false;
  assert.equal(view.tick(), null);
  view.isLed = true;
  assert.equal(view.tick(), null);
});

test('a leader forgets the origin if the group has left and returned between two ticks', () => {
  const view = new View();
  assert.equal(view.write({ n2: 20 }), 'n2');
  view.term += 2;
  view.lastIndex += 2;
  assert.equal(view.tick(), null);
});

test('a snapshot that takes the place of the log is no reason to give a group an origin', () => {
  const view = new View();
  view.isLed = false;
  view.lastIndex += 1_000_000;
  assert.deepEqual(view.writeOften(3, { n1: 10 }), new Set([null]));
});
