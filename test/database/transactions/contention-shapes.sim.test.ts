import { test } from 'node:test';
import { CONTENTION_SHAPES, SHAPE_VARIANTS, ShapeRun } from '../../../sim/cluster/contention-shapes.ts';
import { TimedCluster } from '../../sim/cluster/zones/timed-cluster.ts';

/** Over such links, the time of a transaction is that of its round trips. */
const LAYOUT = { zones: 'abc', roundTripsMs: { ab: 30, ac: 30, bc: 30 } };

for (const shape of CONTENTION_SHAPES) {
  for (const variant of SHAPE_VARIANTS) {
    if (variant.hasHashTag && shape.taggedProgress === null) continue;
    const details = `${variant.hasHotKey ? 'a' : 'no'} hot key and ${variant.hasHashTag ? 'a' : 'no'} hash tag`;
    test(`Rule only-rivals-wait: progress of ${shape.name}, with ${details}`, async (t) => {
      const staged = await new TimedCluster(LAYOUT).settle(null);
      const { cluster, scheduler } = staged;
      t.after(() => cluster.stopAll());
      await staged.run(new ShapeRun({ cluster, scheduler, shape, ...variant }).check());
    });
  }
}
