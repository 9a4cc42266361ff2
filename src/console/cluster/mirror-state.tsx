import type { JSX } from 'preact';
import type { MirrorStatusJson } from '../../base/mirror-json.ts';
import { timeMsOf } from '../api/cluster-time.ts';
import { currentMirror } from '../api/mirror.ts';
import { Card } from '../parts/card.tsx';
import { Table } from '../parts/table.tsx';
import { clockTime, duration, visible } from '../parts/text.ts';
import { addressOf } from '../state/address.ts';
import { quotingCommands } from './health.ts';

const STATES = {
  copying: { level: 'moving', text: 'This mirror is copying the keys of its source.' },
  following: { level: 'good', text: 'This mirror replicates its source, and forwards writes to the source.' },
  offline: {
    level: 'warning',
    text: 'This mirror cannot reach its source, so it serves only stale reads and watches.',
  },
  diverged: {
    level: 'bad',
    text: 'This mirror has diverged from its source. Save the writes that only this cluster has, and then start it with empty data directories.',
  },
} as const;

/** The role, state and lag of a mirror, or the standbys of a source. Nothing for a source without any. */
export function MirrorState(): JSX.Element | null {
  const status = currentMirror.value;
  if (status === null) return null;
  return (
    <>
      {status.unfencedSource === true && <UnfencedSource />}
      <RoleCard status={status} />
      {status.warnings !== undefined && (
        <section class="card" aria-labelledby="mirror-warnings-title">
          <h2 id="mirror-warnings-title">Warnings of this {status.role}</h2>
          {status.warnings.map((warning) => (
            <p key={warning} class="note warning">
              {visible(quotingCommands(warning))}
            </p>
          ))}
        </section>
      )}
    </>
  );
}

function UnfencedSource(): JSX.Element {
  return (
    <section class="card" aria-labelledby="unfenced-title">
      <h2 id="unfenced-title">
        Old source <span class="label bad">not demoted</span>
      </h2>
      <p class="note warning">
        This cluster was promoted by force, and has not reached the old source since. The old source may still accept
        writes, which will be lost: keep clients away from it.
      </p>
      <p class="note">
        If the old source is permanently lost, run <code>cairn mirror forget --former-source</code>.
      </p>
    </section>
  );
}

function RoleCard({ status }: { readonly status: MirrorStatusJson }): JSX.Element | null {
  const { role, state, name, error, prefixes, standbys = [] } = status;
  if (role === 'source' || state === undefined) return standbys.length === 0 ? null : <Standbys standbys={standbys} />;
  return (
    <section class="card" aria-labelledby="mirror-title">
      <h2 id="mirror-title">
        {role === 'edge' ? 'Edge' : `Standby ${visible(name ?? '')}`}{' '}
        <span class={`label ${STATES[state].level}`}>{state}</span>
      </h2>
      <p class="note">
        {STATES[state].text} {lagSentence(status)}
      </p>
      {role === 'edge' && prefixes !== undefined && (
        <p class="note">Prefixes: {prefixes.map((prefix) => visible(prefix) || 'all keys').join(', ')}</p>
      )}
      {error !== undefined && <p class="note warning">{visible(quotingCommands(error))}</p>}
    </section>
  );
}

/** Warns on the other views that what they show may be old, or that there may be two sources. */
export function MirrorLink(): JSX.Element | null {
  const { role, state, unfencedSource } = currentMirror.value ?? {};
  if (state !== undefined && state !== 'following')
    return <Warning level={STATES[state].level} text={`This ${role} is ${state}`} />;
  return unfencedSource === true ? <Warning level="bad" text="The old source is not demoted" /> : null;
}

function Warning({ level, text }: { readonly level: string; readonly text: string }): JSX.Element {
  return (
    <a class={`health-link ${level}`} href={addressOf({ view: 'cluster' })} aria-label={text}>
      <span class="health-dot" aria-hidden="true" />
      <span>{text}</span>
    </a>
  );
}

function lagSentence({ state, revision, stalenessMs }: MirrorStatusJson): string {
  if (revision === 0) return 'It serves nothing until the initial copy is complete.';
  if (state === 'diverged') return `Its data is from ${clockTime(timeMsOf(revision))}.`;
  const lag =
    stalenessMs === undefined ? '' : `, and is at most ${duration(Math.ceil(stalenessMs / 1000) * 1000)} behind`;
  return `It has everything up to ${clockTime(timeMsOf(revision))}${lag}.`;
}

function Standbys({ standbys }: { readonly standbys: NonNullable<MirrorStatusJson['standbys']> }): JSX.Element {
  return (
    <Card name="standbys" title="Standbys of this source">
      <Table
        columns={{ Standby: 'text', 'Has everything up to': 'text', Lag: 'number' }}
        aria-labelledby="standbys-title"
      >
        {standbys.map(({ name, revision, lagSeconds }) => (
          <tr key={name}>
            <th scope="row">{visible(name)}</th>
            <td>{revision === 0 ? 'nothing yet' : clockTime(timeMsOf(revision))}</td>
            <td class="number">{duration(lagSeconds * 1000)}</td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}
