import assert from 'node:assert/strict';
import test from 'node:test';
import { NO_BROWSER, openSharedConsole } from './console-page.js';

test('the console loads from a node and shows something', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t);
  await page.getByRole('heading').first().waitFor();
  assert.match(await page.title(), /Cairn/);
});

test(
  'scripts of others do not run in the console, and no request leaves for another host',
  { skip: NO_BROWSER },
  async (t) => {
    const { page, problems, expected } = await openSharedConsole(t);
    expected.push(/evil\.example|Content Security Policy/);
    assert.deepEqual(problems, []);
    await page.evaluate(`new Promise((resolve) => {
    const script = document.createElement('script');
    script.src = 'http://evil.example/x.js';
    script.onerror = resolve;
    document.body.append(script);
  })`);
    const isRefused = await page.evaluate(`fetch('http://evil.example/').then(() => false, () => true)`);
    assert.equal(isRefused, true);
    await page.evaluate(`new Promise((resolve) => {
    document.body.insertAdjacentHTML('beforeend', '<img src="data:," onerror="window.wasRun = true">');
    document.body.lastElementChild.addEventListener('error', resolve);
  })`);
    assert.equal(await page.evaluate('window.wasRun'), undefined);
    for (const refused of ['x.js', 'fetch|connect', 'inline']) {
      assert.match(problems.join('\n'), new RegExp(refused, 'i'), 'the fixture notices it');
    }
  },
);

test('the fixture finds what people with a screen reader would miss', { skip: NO_BROWSER }, async (t) => {
  const { page, accessibilityFindings } = await openSharedConsole(t, { browser: { colorScheme: 'dark' } });
  await page.evaluate(`document.body.insertAdjacentHTML('beforeend', '<main><img src="data:,"></main>')`);
  assert.match((await accessibilityFindings()).join('\n'), /^image-alt: .*<img src="data:,">$/m);
});
