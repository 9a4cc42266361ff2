import assert from 'node:assert/strict';
import test from 'node:test';
import type { NodeStatuses } from '../../src/base/cluster-json.ts';
import { keyIdText } from '../../src/base/key-id.ts';
import { keyLine } from '../../src/encoding/codec/encryption-keys.ts';
import { testKey } from '../encoding/codec/test-keys.ts';
import { NO_BROWSER, openConsole } from './console-page.ts';

test("the cluster page shows each node's key, and the bytes left of a rotation", { skip: NO_BROWSER }, async (t) => {
  const id = keyIdText(testKey(1).id);
  const environment = { CAIRN_ENCRYPTION_KEY_COMMAND: `echo ${keyLine(testKey(1))}` };
  const { page, accessibilityFindings } = await openConsole(t, { environment, view: '#/cluster' });
  const card = page.getByRole('region', { name: 'Encryption at rest' });
  await card.getByText(`All nodes are encrypted with key ${id}.`).waitFor();
  await card.getByRole('row', { name: `n1 encrypted ${id} ${id} 0 B` }).waitFor();
  assert.deepEqual(await accessibilityFindings(), []);

  // A real rotation of so little data would end before the page has seen it.
  const views = (await (await fetch(new URL('/api/v1/cluster/nodes', page.url()))).json()) as NodeStatuses;
  const encryption = { key: '3fa94c21', neededKeys: ['3fa94c21', id], bytesLeft: 3 << 20 };
  const items = views.items.map((item) => ({ ...item, nodes: [{ ...item.nodes[0]!, encryption }] }));
  await page.route('**/cluster/nodes', (route) => route.fulfill({ json: { ...views, items } }));
  await card.getByRole('row', { name: `n1 rewriting 3fa94c21 3fa94c21, ${id} 3.0 MiB` }).waitFor();
  await page.unrouteAll({ behavior: 'wait' });
});
