import type { JSX } from 'preact';
import type { PluginJson } from '../../base/plugin-json.js';
import * as calls from '../../client/management/calls.js';
import { manage, snippets } from '../code/admin-snippets.js';
import { Code } from '../code/code-block.js';
import { CodeButton, type Action } from '../code/code-button.js';
import { PageHead } from '../parts/page-head.js';
import { Failure, Pending } from '../parts/states.js';
import { usePolledCall } from '../state/poll.js';
import { ModelsCard } from './models-card.js';
import { PluginCard } from './plugin-card.js';

const EVERY_MS = 2_000;
const FIRST_PLUGIN = `export default function hello(plugin) {
  plugin.route('GET', '/greet/:name', ({ params }) => ({ hello: params.name }));
}`;

export function PluginsView(): JSX.Element {
  const { value: list, error, again } = usePolledCall(calls.listPlugins, EVERY_MS);
  if (list === null) {
    return (
      <main class="page">
        <Pending what="the plugins" error={error} onRetry={again} />
      </main>
    );
  }
  return (
    <main class="page admin">
      <PageHead title="Plugins" text="The routes and triggers that plugins add on this node.">
        <CodeButton actions={codeActions} />
      </PageHead>
      {error !== null && <Failure error={error} isSmall />}
      {list.items.length === 0 && <FirstSteps />}
      {list.items.map((plugin) => (
        <PluginCard key={plugin.name} plugin={plugin} />
      ))}
      {list.items.some(servesModels) && <ModelsCard />}
    </main>
  );
}

/** An operator may give the name `models` to a module of their own. */
function servesModels({ name, state, routes }: PluginJson): boolean {
  return name === 'models' && state === 'running' && routes.includes('GET /v2/models');
}

function FirstSteps(): JSX.Element {
  return (
    <section class="card" aria-labelledby="no-plugins-title">
      <h2 id="no-plugins-title">This node has no plugins</h2>
      <ol class="steps">
        <li>
          <Code text={FIRST_PLUGIN} label="Copy the plugin" />
          <p>
            Save this as <code>hello.mjs</code>. A plugin is an ES module, and runs in a process of its own.
          </p>
        </li>
        <li>
          <Code text="cairn serve --plugin hello=./hello.mjs" label="Copy the command" />
          <p>
            Restart each node with this option. Its HTTP port then serves{' '}
            <code>{calls.listPlugins.path}/hello/greet/Ann</code>. To serve ONNX models, add{' '}
            <code>--plugin models</code>.
          </p>
        </li>
      </ol>
    </section>
  );
}

function codeActions(): readonly Action[] {
  return [['List the plugins', snippets(calls.listPlugins, manage('plugin list'))]];
}
