import type { JSX } from 'preact';
import type { PluginJson, PluginState, TriggerJson } from '../../base/plugin-json.js';
import * as calls from '../../client/management/calls.js';
import { TableHead } from '../parts/table-head.js';
import { count, duration, visible } from '../parts/text.js';

const LEVELS: Readonly<Record<PluginState, string>> = { starting: 'moving', running: 'good', failed: 'bad' };
/** An idle trigger saves its checkpoint every 10 seconds, and other nodes read it from there. */
const UP_TO_DATE_SECONDS = 15;

export function PluginCard({ plugin }: { readonly plugin: PluginJson }): JSX.Element {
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
          {state === 'running' ? `Last restart: ${visible(error)}` : visible(error)}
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
      <div class="scroll-x" tabIndex={0} role="group" aria-label={`Triggers of ${name}`}>
        <table>
          <TableHead columns={{ Trigger: 'text', Runs: 'text', Lag: 'text' }} />
          <tbody>
            {triggers.map((trigger) => (
              <tr key={trigger.name}>
                <th scope="row">{visible(trigger.name)}</th>
                <td>{trigger.runsHere ? 'on this node' : 'not on this node'}</td>
                <td>{lagText(trigger)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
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
