// A reporter for node:test that fails the run if a test is skipped or marked as todo, unless the list below allows it.
// Without it, a failed installation would make CI pass with fewer tests, and a test could stay skipped for ever.

/** The names of the tests that the shards of the workflow cannot run. */
export const ALLOWED_SKIPS = [
  // The shards run in a container without Docker. The job `image` runs these tests.
  'compose.yaml runs a cluster that survives what happens to containers',
  'compose-secure.yaml makes its certificates, encrypts its data and lets nobody in without a token',
  // .ci/conformance does not download these examples. They run wherever the folder json-merge-patch exists.
  'the examples of RFC 7396 pass',
  'so do the examples of RFC 7396',
  // This test takes a minute, and runs with CAIRN_TEST_CHECK_PERF=1.
  'no request of `etcdctl check perf` fails',
];

export default async function* reportMissing(events) {
  const lines = [];
  for await (const { type, data } of events) {
    if (type !== 'test:pass' && type !== 'test:fail') continue;
    const reason = data.skip ?? data.todo ?? false;
    if (reason === false || ALLOWED_SKIPS.includes(data.name)) continue;
    lines.push(`✖ ${data.name}: ${reason === true ? 'no reason is given' : reason}\n`);
  }
  if (lines.length === 0) return;
  process.exitCode = 1;
  yield '\nCAIRN_TEST_REQUIRE_PROGRAMS is set, and scripts/test-missing.mjs does not allow these tests to be skipped:\n';
  yield lines.join('');
}
