import { computed } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { AccessView } from './access/access-view.tsx';
import { beganOffline, followMirror } from './api/mirror.ts';
import { isLoginNeeded } from './api/request.ts';
import { BackupsView } from './backups/backups-view.tsx';
import { currentCluster, followCluster, currentHealth } from './cluster/current-cluster.ts';
import { ClusterView } from './cluster/cluster-view.tsx';
import { MirrorLink } from './cluster/mirror-state.tsx';
import { DataView } from './data/data-view.tsx';
import { hasDrafts } from './data/open-key.ts';
import { DiagnosisView } from './diagnosis/diagnosis-view.tsx';
import { FeedsView } from './feeds/feeds-view.tsx';
import { IndexesView } from './indexes/indexes-view.tsx';
import { Login } from './login.tsx';
import { Button } from './parts/button.tsx';
import { Confirm } from './parts/confirm.tsx';
import { Logo } from './parts/icons.tsx';
import { shortcuts } from './parts/shortcuts.ts';
import { showError, Toasts } from './parts/toasts.tsx';
import { PluginsView } from './plugins/plugins-view.tsx';
import { QueryView } from './query/query-view.tsx';
import { followSchemas } from './schemas/current-schemas.ts';
import { hasSchemaDrafts } from './schemas/schema-editor.tsx';
import { SchemasView } from './schemas/schemas-view.tsx';
import { ShortcutsDialog } from './shortcuts-dialog.tsx';
import { addressOf, go, route, type View } from './state/address.ts';
import { checkSession, hasRight, isRestarting, logOut, session, type Right } from './state/session.ts';
import { nextTheme, settings } from './state/settings.ts';

interface ViewEntry {
  readonly title: string;
  /** The key that opens it. */
  readonly shortcut: string;
  readonly Page: () => JSX.Element;
  /** The navigation offers the view to users with any of these rights. Absent: to all users. */
  readonly rights?: readonly Right[];
}

/** The navigation has this order. */
const VIEWS: Readonly<Record<View, ViewEntry>> = {
  data: { title: 'Data', shortcut: '1', Page: DataView, rights: ['read', 'write'] },
  query: { title: 'Query', shortcut: 'q', Page: QueryView, rights: ['read'] },
  indexes: { title: 'Indexes', shortcut: 'i', Page: IndexesView, rights: ['read', 'admin'] },
  cluster: { title: 'Cluster', shortcut: '2', Page: ClusterView, rights: ['metrics'] },
  diagnosis: { title: 'Diagnosis', shortcut: '8', Page: DiagnosisView, rights: ['metrics'] },
  schemas: { title: 'Schemas', shortcut: '3', Page: SchemasView, rights: ['read', 'write', 'admin'] },
  access: { title: 'Access', shortcut: '4', Page: AccessView },
  backups: { title: 'Backups', shortcut: '5', Page: BackupsView, rights: ['backup'] },
  feeds: { title: 'Feeds', shortcut: '6', Page: FeedsView, rights: ['feeds'] },
  plugins: { title: 'Plugins', shortcut: '7', Page: PluginsView, rights: ['admin'] },
};
const VIEW_NAMES = Object.keys(VIEWS) as View[];

/** A link still opens a view that is not offered, and the view then names the missing right. */
const offeredViews = computed(() => VIEW_NAMES.filter((name) => VIEWS[name].rights?.some(hasRight) ?? true));

function hasUnsavedChanges(): boolean {
  return hasDrafts.peek() || hasSchemaDrafts();
}

addEventListener('beforeunload', (event) => {
  // The next user must not be able to stay on the previous user's page.
  if (hasUnsavedChanges() && !isRestarting.peek()) event.preventDefault();
});

export function App(): JSX.Element {
  const isOut = isLoginNeeded.value;
  const [isHelp, setHelp] = useState(false);
  const [isLoggingOut, setLoggingOut] = useState(false);
  const { view, key, prefix, name } = route.value;
  const { title, Page } = VIEWS[view];
  const subject = isOut ? 'Log in' : (key ?? (prefix || name || title));
  const offered = offeredViews.value;
  const home = offered[0]!;
  const needsSchemas = !isOut && (view === 'data' || view === 'schemas');
  useEffect(checkSession, []);
  useEffect(() => (isOut ? undefined : followCluster()), [isOut, view]);
  useEffect(() => (isOut ? undefined : followMirror()), [isOut, view]);
  useEffect(() => (needsSchemas ? followSchemas() : undefined), [needsSchemas, view]);
  useEffect(() => {
    const views = Object.fromEntries(offered.map((next) => [VIEWS[next].shortcut, () => go({ view: next })]));
    return shortcuts({ '?': () => setHelp(true), ...views });
  }, [offered.join()]);
  useEffect(() => {
    if (home !== 'data' && location.hash === '') location.replace(addressOf({ view: home }));
  }, [home]);
  useEffect(() => {
    document.title = `${subject} · Cairn`;
  }, [subject]);

  return (
    <>
      {isOut ? (
        <Login />
      ) : (
        <div class="app">
          <Header onHelp={() => setHelp(true)} onAskToLogOut={() => setLoggingOut(true)} />
          <Page key={beganOffline.value} />
        </div>
      )}
      {isHelp && <ShortcutsDialog views={offered.map((each) => VIEWS[each])} onClose={() => setHelp(false)} />}
      {isLoggingOut && (
        <Confirm
          title="Log out"
          action="Discard and log out"
          isDangerous
          onConfirm={logOut}
          onClose={() => setLoggingOut(false)}
        >
          <p>You have changes to values or schemas that are not saved. Logging out discards them.</p>
        </Confirm>
      )}
      <Toasts />
    </>
  );
}

interface HeaderProps {
  readonly onHelp: () => void;
  readonly onAskToLogOut: () => void;
}

function Header({ onHelp, onAskToLogOut }: HeaderProps): JSX.Element {
  const { view } = route.value;
  const theme = settings.theme.value;
  const isReadOnly = settings.isReadOnly.value;
  const user = session.value?.user ?? null;
  return (
    <header class="top">
      <a class="brand" href={addressOf({ view: 'data' })} aria-label="Cairn, all keys">
        <Logo />
        <span>Cairn</span>
      </a>
      <nav class="views" aria-label="Views">
        {offeredViews.value.map((name) => (
          <a key={name} href={addressOf({ view: name })} aria-current={view === name ? 'page' : undefined}>
            {VIEWS[name].title}
          </a>
        ))}
      </nav>
      {view !== 'cluster' && <HealthLink />}
      {view !== 'cluster' && <MirrorLink />}
      <span class="spacer" />
      <Button
        kind="quiet"
        icon={isReadOnly ? 'lock' : 'unlock'}
        isPressed={isReadOnly}
        label="Read-only mode"
        title={
          isReadOnly ? 'Read-only mode: nothing can be changed here' : 'Changes are allowed. Press for read-only mode'
        }
        onClick={() => (settings.isReadOnly.value = !isReadOnly)}
      >
        {isReadOnly ? 'Read-only' : undefined}
      </Button>
      <Button
        kind="quiet"
        icon={theme === 'dark' ? 'moon' : theme === 'light' ? 'sun' : 'screen'}
        label={`Colors: ${theme}`}
        onClick={nextTheme}
      />
      <button
        type="button"
        class="button quiet only-icon help"
        aria-label="Keyboard shortcuts (?)"
        title="Keyboard shortcuts (?)"
        onClick={onHelp}
      >
        ?
      </button>
      {user !== null && (
        <span class="user">
          <span class="user-name" title={user}>
            {user}
          </span>
          <Button kind="quiet" onClick={() => (hasUnsavedChanges() ? onAskToLogOut() : void logOut().catch(showError))}>
            Log out
          </Button>
        </span>
      )}
    </header>
  );
}

function HealthLink(): JSX.Element | null {
  const health = currentHealth.value;
  if (health === null) return null;
  return (
    <a class={`health-link ${health.level}`} href={addressOf({ view: 'cluster' })} title={currentCluster.value?.asked}>
      <span class="health-dot" aria-hidden="true" />
      <span>{health.sentence}</span>
    </a>
  );
}
