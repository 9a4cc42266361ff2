// The plugin `models`: ONNX models that are stored as keys and run beside their data.

import type { Plugin } from '../runtime/types.ts';
import { addInferenceRoutes } from './inference-routes.ts';
import { Models } from './models.ts';
import { checkedOptions } from './options.ts';
import { addModelRoutes } from './routes.ts';
import { Runtime } from './runtime/runtime.ts';
import { Scorer, triggerNameOf } from './score/scorer.ts';

export default async function setUpModels(plugin: Plugin): Promise<void> {
  const { timeoutMs, score } = checkedOptions(plugin.options);
  // The runtime's threads live until the process exits, so calls in flight during a shutdown still complete.
  const runtime = new Runtime(timeoutMs, plugin.log);
  await runtime.start();
  const models = new Models(runtime);
  addModelRoutes(plugin, models, runtime);
  addInferenceRoutes(plugin, models);
  for (const options of score) {
    const scorer = new Scorer(plugin, models, options);
    plugin.trigger(triggerNameOf(options), { prefix: options.prefix }, (changes) => scorer.handle(changes));
  }
}
