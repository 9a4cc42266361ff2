import { effect } from '@preact/signals';
import { render } from 'preact';
import { App } from './app.tsx';
import { isRestarting } from './state/session.ts';
import './styles/tokens.css';
import './styles/base.css';
import './styles/parts.css';
import './styles/layout.css';
import './styles/navigation.css';
import './styles/data.css';
import './styles/cluster.css';
import './styles/admin.css';
import './styles/query.css';

effect(() => render(isRestarting.value ? null : <App />, document.getElementById('console')!));
