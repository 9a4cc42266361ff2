import type { JSX } from 'preact';
import { upgradeAdvice, type ClusterState } from './health.js';

/** Renders nothing unless an upgrade is in progress. */
export function UpgradeReminder({ state }: { readonly state: ClusterState }): JSX.Element | null {
  const advice = upgradeAdvice(state);
  if (advice === null) return null;
  return (
    <section class="card" aria-labelledby="upgrade-title">
      <h2 id="upgrade-title">The upgrade is not finished</h2>
      <p class="note warning">{advice}</p>
    </section>
  );
}
