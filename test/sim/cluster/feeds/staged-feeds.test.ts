import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ADMINISTRATOR } from '../../../../sim/cluster/sim-cluster.ts';
import { FEED_TUNING } from '../../../../sim/cluster/feeds/feed-world.ts';
import { StagedFeeds } from './staged-feeds.ts';

type Story = (stage: StagedFeeds) => Promise<void>;

/** Runs the story, and rejects if a checker finds a violation. */
async function staged(nodes: number, story: Story): Promise<void> {
  const stage = new StagedFeeds(nodes);
  try {
    await stage.start();
    await story(stage);
    stage.world.check();
  } finally {
    stage.cluster.stopAll();
  }
}

test('Rule feeds-skip-nothing: a batch that fails is delivered, also by the next owner', async () => {
  const story: Story = async (stage) => {
    const feed = await stage.create();
    stage.world.receivers.trouble = 'fails';
    await stage.write();
    await stage.scheduler.runFor(2 * FEED_TUNING.checkpointMs);
    stage.cluster.kill(stage.owner, 'power-loss');
    stage.world.receivers.trouble = 'none';
    await stage.catchUp(feed);
  };
  await staged(3, story);
});

test('Rule feeds-skip-nothing: files leave nothing out when a write fails', async () => {
  const story: Story = async (stage) => {
    const feed = await stage.create({ hasFiles: true });
    stage.world.receivers.trouble = 'fails';
    await stage.write();
    stage.world.receivers.trouble = 'none';
    await stage.write();
    await stage.catchUp(feed);
  };
  await staged(1, story);
});

test('Rule feeds-keep-transactions-whole: the smallest batches end between revisions, and say where', async () => {
  const story: Story = async (stage) => {
    const feed = await stage.create();
    await stage.run(feed.pause());
    await stage.write();
    await stage.run(feed.resume());
    await stage.catchUp(feed);
  };
  await staged(1, story);
});

test('Rule feeds-skip-nothing: a first state that is interrupted goes on', async () => {
  const story: Story = async (stage) => {
    await stage.write(20);
    stage.world.receivers.trouble = 'slow';
    const feed = await stage.create({}, true);
    await stage.until('a part of the state is confirmed', () => feed.runs[0]!.batches.length === 2);
    await stage.run(feed.pause());
    stage.world.receivers.trouble = 'none';
    await stage.run(feed.resume());
    await stage.catchUp(feed);
  };
  await staged(1, story);
});

test('Rule feeds-are-fenced: a replay does not begin at the checkpoint of the run before', async () => {
  const story: Story = async (stage) => {
    const feed = await stage.create();
    await stage.write(2);
    const since = stage.newest;
    await stage.write();
    await stage.catchUp(feed);
    assert.ok(await stage.run(feed.replay(since)));
    await stage.catchUp(feed);
  };
  await staged(1, story);
});

test('Rule feeds-are-fenced: a 410 does not pause a feed that was resumed since', async () => {
  const story: Story = async (stage) => {
    const { scheduler, world, cluster } = stage;
    const feed = await stage.create();
    // The owner stores the pause at its next checkpoint, and slow writes let the resume overtake it.
    for (const host of cluster.hosts) host.logWriteMs = 40;
    for (let waitMs = 0; waitMs < 2 * FEED_TUNING.checkpointMs; waitMs += 30) {
      const before = cluster.reached.get('receiver gone');
      world.receivers.trouble = 'gone';
      await stage.write(2);
      await stage.until('the receiver refuses', () => cluster.reached.get('receiver gone') > before);
      world.receivers.trouble = 'none';
      await scheduler.runFor(waitMs + 5);
      await stage.run(feed.resume());
      await scheduler.runFor(FEED_TUNING.checkpointMs);
      await stage.run(feed.status());
    }
    await stage.catchUp(feed);
  };
  await staged(1, story);
});

test('Rule consumers-keep-their-history: every node holds the history of a paused feed', async () => {
  const story: Story = async (stage) => {
    const feed = await stage.create();
    await stage.run(feed.pause());
    await stage.write();
    await stage.scheduler.runFor(500);
    assert.ok(await stage.run(feed.resume()));
    await stage.catchUp(feed);
  };
  await staged(3, story);
});

test('Rule feeds-read-as-their-user: a feed without a user sends nothing once authentication is on', async () => {
  const story: Story = async (stage) => {
    const feed = await stage.create();
    const { access } = stage.cluster.hosts[0]!.running!.node;
    const key = { id: 'key', seed: Buffer.alloc(32).toString('base64url'), createdAtMs: 0 };
    await stage.run(
      access.change('', { what: 'administrator', name: ADMINISTRATOR, password: 'hash', isReset: false, key }),
    );
    await stage.run(access.change(ADMINISTRATOR, { what: 'enabled', isEnabled: true }));
    await stage.write();
    await stage.scheduler.runFor(2 * FEED_TUNING.checkpointMs);
    assert.equal(feed.runs[0]!.batches.length, 0, 'it has sent what it may not read');
    await stage.run(feed.resume());
    await stage.catchUp(feed);
  };
  await staged(1, story);
});
