import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { listFromProc, listFromPs } from '../../../src/platform/child-processes/process-list.ts';

for (const [source, list] of [
  ['/proc/self', listFromProc],
  ['/bin/ps', listFromPs],
] as const) {
  test(`${source} tells the parent, group, start and variables of a process`, async (t) => {
    if (!existsSync(source)) return t.skip(`there is no ${source}`);
    const child = spawn('sleep', ['60'], { detached: true, env: { ...process.env, A_MARK: '1' } });
    t.after(() => child.kill());
    await once(child, 'spawn');
    const all = list();
    const [own, found] = [process.pid, child.pid].map((pid) => all.find((each) => each.pid === pid)!);
    assert.deepEqual([found!.parent, found!.group], [process.pid, child.pid]);
    assert.ok(found!.start >= own!.start);
    assert.deepEqual([found!.hasVariable('A_MARK'), own!.hasVariable('A_MARK')], [true, false]);
  });
}
