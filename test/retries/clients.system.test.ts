import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plantMutations } from '../../src/base/mutations.ts';
import { CLIENT_ROWS } from './client-rows.ts';
import { COMMAND_ROWS } from './command-rows.ts';
import { MANAGEMENT_ROWS } from './management-rows.ts';
import { startSharedNodes } from './real-stage.ts';
import { trialsOf } from './row.ts';

test('Rule returned-call-changes-nothing: no call of a client or a command undoes a later change', async (all) => {
  const nodes = await startSharedNodes(all);
  for (const { name, kind, trial } of trialsOf({ ...CLIENT_ROWS, ...COMMAND_ROWS, ...MANAGEMENT_ROWS })) {
    await all.test(`${name} is ${kind}`, (t) => trial(t, nodes));
  }
  await all.test('a trial fails if the node executes a delayed attempt', async (t) => {
    plantMutations(['session-not-asked']);
    t.after(() => plantMutations([]));
    await assert.rejects(CLIENT_ROWS['client.put']!.trial!(t, nodes), /a delayed attempt has changed the cluster/);
  });
});
