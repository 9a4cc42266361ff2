import type { JSX } from 'preact';
import type { PluginJson, PluginState, TriggerJson } from '../../base/plugin-json.ts';
import * as calls from '../../client/management/calls.ts';
import { managementSnippets } from '../code/admin-snippets.ts';
import { Code } from '../code/code-block.tsx';
import { CodeButton } from '../code/code-button.tsx';
import { Card } from '../parts/card.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { Failure, PendingPage } from '../parts/states.tsx';
import { Table } from '../parts/table.tsx';
import { count, duration, visible } from '../parts/text.ts';
import { usePolledCall } from '../state/poll.ts';
import { ModelsCard } from './models-card.tsx';

const EVERY_MS = 2_000;
const FIRST_PLUGIN = `export default function hello(plugin) {
  plugin.route('GET', '/greet/:name', ({ params }) => ({ hello: params.name }));
}`;

const LEVELS: Readonly<Record<PluginState, string>> = { starting: 'moving', running: 'good', failed: 'bad' };
/** An idle trigger saves its checkpoint every 10 seconds, and other nodes read it from there. */
const UP_TO_DATE_SECONDS = 15;

export function PluginsView(): JSX.Element {
  const { value: list, error, again } = usePolledCall(calls.listPlugins, EVERY_MS);
  if (list === null) return <PendingPage what="the plugins" error={error} onRetry={again} />;
  return (
    <main class="page admin">
      <PageHead title="Plugins" text="The routes and triggers that plugins add on this node.">
        <CodeButton actions={() => [['List the plugins', managementSnippets(calls.listPlugins, 'plugin list', [])]]} />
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
    <Card name="no-plugins" title="This node has no plugins">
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
    </Card>
  );
}

function PluginCard({ plugin }: { readonly plugin: PluginJson }): JSX.Element {
  const { name, state, restarts, error, routes, triggers } = plugin;
  return (
    <section class="card plugin" aria-label={`Plugin ${name}`}>
      <div class="card-bar">
        <h2>{name}</h2>
        <span class={`label ${LEVELS[state]}`}>{state}</span>
        <span class="note">{count(restarts, 'restart')}</span>
      </div>
      {error !== undefined && (
        <p class={state === 'running' ? 'note' : 'failure'}>
          {state === 'running' ? `Cause of the last restart: ${visible(error)}` : visible(error)}
        </p>
      )}
      {routes.length > 0 && <Routes plugin={plugin} />}
      {triggers.length > 0 && <Triggers plugin={plugin} />}
    </section>
  );
}

function Routes({ plugin: { name, routes } }: { readonly plugin: PluginJson }): JSX.Element {
  return (
    <div class="routes">
      <h3>
        Routes below {calls.listPlugins.path}/{name}
      </h3>
      <ul>
        {routes.map((route) => (
          <li key={route}>{visible(route)}</li>
        ))}
      </ul>
    </div>
  );
}

function Triggers({ plugin: { name, triggers } }: { readonly plugin: PluginJson }): JSX.Element {
  return (
    <>
      <Table columns={{ Trigger: 'text', Runs: 'text', Lag: 'text' }} aria-label={`Triggers of ${name}`}>
        {triggers.map((trigger) => (
          <tr key={trigger.name}>
            <th scope="row">{visible(trigger.name)}</th>
            <td>{trigger.runsHere ? 'on this node' : 'not on this node'}</td>
            <td>{lagText(trigger)}</td>
          </tr>
        ))}
      </Table>
      {triggers
        .filter(({ error }) => error !== undefined)
        .map((trigger) => (
          <p key={trigger.name} class="failure">
            {visible(`The trigger ${trigger.name} fails: ${trigger.error}`)}
          </p>
        ))}
    </>
  );
}

function lagText({ lagSeconds, error }: TriggerJson): string {
  if (lagSeconds === undefined) return 'no checkpoint yet';
  const isCurrent = error === undefined && lagSeconds < UP_TO_DATE_SECONDS;
  return isCurrent ? 'up to date' : `${duration(lagSeconds * 1000)} behind`;
}
