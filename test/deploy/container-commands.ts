import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { projectRoot } from '../tidy/source-tree.ts';

/** The commands that run compose.yaml on this machine. */
export interface ContainerCommands {
  /** Docker Compose or what takes the same arguments, for example `docker compose`. */
  readonly compose: readonly [string, ...string[]];
  /** Reaches single containers, which Compose's commands don't do alike everywhere. */
  readonly engine: 'docker' | 'podman';
}

const KNOWN: readonly ContainerCommands[] = [
  { compose: ['docker', 'compose'], engine: 'docker' },
  { compose: ['podman-compose'], engine: 'podman' },
];

/**
 * CAIRN_TEST_COMPOSE names the command to use: a test fails when that one does not work. Without
 * it, the first known command that works, or what to say instead of a test.
 */
export function findContainerCommands(): ContainerCommands | string {
  const [named, ...args] = (process.env['CAIRN_TEST_COMPOSE'] ?? '').split(' ').filter((word) => word !== '');
  if (named !== undefined) {
    return { compose: [named, ...args], engine: basename(named).startsWith('docker') ? 'docker' : 'podman' };
  }
  const obstacles: string[] = [];
  for (const commands of KNOWN) {
    const obstacle = findObstacle(commands);
    if (obstacle === null) return commands;
    obstacles.push(obstacle);
  }
  return `needs Docker Compose or podman-compose, and the images of compose.yaml (${obstacles.join('; ')})`;
}

function findObstacle({ compose, engine }: ContainerCommands): string | null {
  const [command, ...args] = compose;
  if (spawnSync(command, [...args, 'version']).status !== 0) return `no ${compose.join(' ')}`;
  for (const image of baseImages()) {
    // Downloads the image if it is not there.
    const { status, stderr } = spawnSync(engine, ['run', '--rm', image, 'true'], { encoding: 'utf8' });
    if (status !== 0) return `${engine} can't run ${image}: ${stderr.trim().split('\n').at(-1) ?? ''}`;
  }
  return null;
}

function baseImages(): string[] {
  const read = (file: string): string => readFileSync(join(projectRoot(), file), 'utf8');
  const [, node = ''] = /^FROM (\S+)$/m.exec(read('Dockerfile')) ?? [];
  const [, haproxy = ''] = /image: (haproxy:\S+)/.exec(read('compose.yaml')) ?? [];
  return [node, haproxy];
}
