import assert from 'node:assert/strict';
import test from 'node:test';
import { NO_BROWSER, openConsole, tooWide } from './console-page.ts';

const KEY = 'shop:<img src=x>\u202e:1';
const SHOWN = 'shop:<img src=x>\\u202e:1';

test(
  'the diagnosis shows the busiest key, the slow requests and the sizes as text',
  { skip: NO_BROWSER },
  async (t) => {
    const environment = { CAIRN_SLOW_REQUEST_MS: '1' };
    const { page, cluster, accessibilityFindings } = await openConsole(t, { environment });
    const body = JSON.stringify(
      Object.fromEntries([KEY, ...Array.from({ length: 3000 }, (_, i) => `b/${i}`)].map((key) => [key, 1])),
    );
    assert.equal((await cluster.call('n1', 'POST', '/api/v1/kv/batch', body)).status, 200);
    await page.getByRole('link', { name: 'Diagnosis' }).click();
    await page.getByRole('region', { name: 'Slow requests' }).getByRole('cell', { name: SHOWN }).waitFor();

    let isShown = false;
    const shown = page.getByRole('group', { name: 'The busiest keys' }).getByRole('cell', { name: SHOWN }).waitFor();
    const reading = shown.finally(() => (isShown = true));
    while (!isShown) await cluster.call('n1', 'GET', `/api/v1/kv/${encodeURIComponent(KEY)}`);
    await reading;

    await page.getByRole('columnheader', { name: 'Remembered responses' }).waitFor();
    await page.getByRole('button', { name: 'Measure' }).click();
    await page.getByRole('row', { name: /^b\/ 3000 / }).waitFor();
    await page.getByRole('button', { name: 'shop:', exact: true }).click();
    await page.getByRole('group', { name: 'The largest values' }).getByRole('cell', { name: SHOWN }).waitFor();
    assert.deepEqual(await accessibilityFindings(), []);
    await page.setViewportSize({ width: 375, height: 700 });
    assert.deepEqual(await tooWide(page), []);
  },
);
