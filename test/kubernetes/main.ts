// `npm run test:kubernetes -- CONTEXT REPOSITORY:TAG [SCENARIO...]` runs the commands of the Kubernetes guide in a real
// Kubernetes cluster, while a pod writes (load.ts). Each scenario has its own namespace, so it can run alone.

import { backupScenario, salvageScenario } from './recovery-scenarios.ts';
import { installScenario } from './install-scenario.ts';
import { Scenario } from './scenario.ts';
import { templateScenario } from './template-scenario.ts';
import { upgradeScenario } from './upgrade-scenario.ts';

const SCENARIOS = new Map<string, (scenario: Scenario) => void>([
  ['upgrade', upgradeScenario],
  ['install', installScenario],
  ['template', templateScenario],
  ['backup', backupScenario],
  ['salvage', salvageScenario],
]);

const [context = '', image = '', ...chosen] = process.argv.slice(2);
const [, repository, tag] = /^([\w.:/-]+):([\w.-]+)$/.exec(image) ?? [];
if (context === '' || repository === undefined || tag === undefined || !chosen.every((name) => SCENARIOS.has(name))) {
  const names = [...SCENARIOS.keys()].map((name) => `[${name}]`).join(' ');
  process.stderr.write(`usage: npm run test:kubernetes -- CONTEXT REPOSITORY:TAG ${names}\n`);
  process.exit(2);
}
for (const [name, addPhases] of SCENARIOS) {
  if (chosen.length === 0 || chosen.includes(name)) new Scenario(name, context, { repository, tag }).define(addPhases);
}
