// The thread that holds the locks of a plugin's triggers. `thread-locks.ts` says why.

import { parentPort, workerData } from 'node:worker_threads';
import type { StartMessage } from '../src/base/plugin-messages.ts';
import { holdLock, type LockJob } from './thread-locks.ts';
import { newOwnClient } from './plugin-clients.ts';

const cairn = newOwnClient(workerData as StartMessage);
parentPort!.on('message', (job: LockJob) => void holdLock(cairn, job));
