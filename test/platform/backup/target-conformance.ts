import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import type { BackupTarget } from '../../../src/ports/backup-target.ts';

/** One target, as two nodes see it. */
export interface PlaceWorld {
  readonly target: BackupTarget;
  readonly other: BackupTarget;
  close(): Promise<void>;
}

type Check = (target: BackupTarget, other: BackupTarget) => Promise<void>;

/** Tests each behaviour in a target of its own. `name` says which kind is tried. */
export function placeConformance(name: string, make: () => Promise<PlaceWorld>): void {
  for (const [behaviour, check] of placeBehaviours()) {
    void test(`${name}: ${behaviour}`, async () => {
      const world = await make();
      try {
        await check(world.target, world.other);
      } finally {
        await world.close();
      }
    });
  }
}

/** What every target must do. Each check needs an empty target. */
export function placeBehaviours(): ReadonlyMap<string, Check> {
  const behaviours = new Map<string, Check>();
  const check = (behaviour: string, body: Check): void => void behaviours.set(behaviour, body);

  for (const size of [0, 1, 3_000_000]) {
    check(`${size} bytes are read as they were written`, async (target, other) => {
      const bytes = randomBytes(size);
      await target.write('base/0001/000001.ndjson.gz', bytes);
      assert.deepEqual(Buffer.from((await other.read('base/0001/000001.ndjson.gz'))!), bytes);
    });
  }

  check('a file that is missing reads as null', async (target) => {
    await target.write('changes/1', text('x'));
    for (const missing of ['changes/2', 'changes', 'change', 'settings/1', 'changes/1/2'])
      assert.equal(await target.read(missing), null, missing);
  });

  check('a write replaces the whole file', async (target, other) => {
    await target.write('a.json', text('a long text'));
    await other.write('a.json', text('short'));
    assert.equal(String(Buffer.from((await target.read('a.json'))!)), 'short');
  });

  check('a list has the files with the prefix, in the order of their names', async (target, other) => {
    const names = ['b/10', 'b/1/2', 'b/1.x', 'a', 'b/9', 'b-c', 'c/d/e/f', 'b/1/10', 'B', 'b0'];
    assert.deepEqual(await target.list(''), []);
    for (const [size, file] of names.entries()) await target.write(file, Buffer.alloc(size));
    const listed = async (prefix: string): Promise<string[]> => (await other.list(prefix)).map((file) => file.name);
    assert.deepEqual(await listed(''), names.toSorted());
    assert.deepEqual(await listed('b/'), ['b/1.x', 'b/1/10', 'b/1/2', 'b/10', 'b/9']);
    assert.deepEqual(await listed('b/1'), ['b/1.x', 'b/1/10', 'b/1/2', 'b/10']);
    assert.deepEqual(await listed('b/1/'), ['b/1/10', 'b/1/2']);
    assert.deepEqual(await listed('c/d/e'), ['c/d/e/f']);
    assert.deepEqual(await listed('d'), []);
    assert.deepEqual(await target.list('b/9'), [{ name: 'b/9', bytes: names.indexOf('b/9') }]);
  });

  check('create leaves a file alone that is there', async (target, other) => {
    assert.equal(await target.create('marker.json', text('first')), true);
    assert.equal(await other.create('marker.json', text('second')), false);
    assert.equal(await target.create('marker.json', text('first')), false);
    assert.equal(String(Buffer.from((await other.read('marker.json'))!)), 'first');
  });

  check('of many that create a file at once, one succeeds', async (target, other) => {
    for (let round = 0; round < 5; round++) {
      const file = `locks/${round}`;
      const created = await Promise.all(
        Array.from({ length: 8 }, (_, i) => (i % 2 === 0 ? target : other).create(file, text(`writer ${i}`))),
      );
      assert.equal(created.filter(Boolean).length, 1);
      assert.equal(String(Buffer.from((await target.read(file))!)), `writer ${created.indexOf(true)}`);
    }
  });

  check('of many that write a file at once, one remains whole', async (target, other) => {
    const versions = Array.from({ length: 8 }, (_, i) => Buffer.alloc(100_000 + i, i));
    await Promise.all(versions.map((bytes, i) => (i % 2 === 0 ? target : other).write('a/b', bytes)));
    const found = (await target.read('a/b'))!;
    assert.ok(versions[found[0]!]!.equals(found));
    assert.deepEqual(await target.list(''), [{ name: 'a/b', bytes: found.length }]);
  });

  check('remove takes one file away, and does nothing without it', async (target, other) => {
    await target.write('a/b/c', text('x'));
    await target.write('a/b/d', text('y'));
    await other.remove('a/b/c');
    await other.remove('a/b/c');
    await other.remove('x/y/z');
    await other.remove('a/b');
    assert.deepEqual(await target.list(''), [{ name: 'a/b/d', bytes: 1 }]);
    await other.remove('a/b/d');
    await target.write('a/b', text('now a file'));
    assert.deepEqual(await target.list('a'), [{ name: 'a/b', bytes: 10 }]);
  });

  check('files can be written beside others that are removed', async (target, other) => {
    const names = Array.from({ length: 20 }, (_, i) => `changes/${i}`);
    for (const file of names) await target.write(file, text('old'));
    await Promise.all([
      ...names.map((file) => other.remove(file)),
      ...names.map((file) => target.write(`${file}.new`, text('new'))),
    ]);
    assert.deepEqual(
      (await target.list('')).map((file) => file.name),
      names.map((file) => `${file}.new`).sort(),
    );
  });

  check('names that could lead elsewhere are refused', async (target) => {
    const names = [
      '',
      '/etc/passwd',
      '../a',
      'a/../../b',
      'a/..',
      '.',
      'a//b',
      'a/',
      './a',
      'a\\b',
      'a\0',
      'a b',
      '.a',
    ];
    for (const file of [...names, 'a'.repeat(300)]) {
      const refusal = { code: 'invalid_request' };
      await assert.rejects(target.read(file), refusal, file);
      await assert.rejects(target.write(file, text('x')), refusal, file);
      await assert.rejects(target.create(file, text('x')), refusal, file);
      await assert.rejects(target.remove(file), refusal, file);
    }
    for (const prefix of ['/', '..', '../', 'a/../', 'a//', '.'])
      await assert.rejects(target.list(prefix), { code: 'invalid_request' });
    assert.deepEqual(await target.list(''), []);
  });
  return behaviours;
}

function text(value: string): Uint8Array {
  return Buffer.from(value);
}
