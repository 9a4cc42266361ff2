import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';

export function hasGit(): boolean {
  return spawnSync('git', ['--version']).status === 0;
}

/**
 * Makes `folder` a repository with one commit: the files of `root` as they are, except those that .gitignore names.
 * It does not read the history of `root`, which may be shallow, behind the files, or absent.
 */
export function commitSnapshot(root: string, folder: string): void {
  // A hook of git sets variables that name the repository of `root`. The user's settings may sign commits or run hooks.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_'));
  const env = { ...Object.fromEntries(inherited), GIT_CONFIG_GLOBAL: '/dev/null', GIT_CONFIG_NOSYSTEM: '1' };
  const git = (cwd: string, ...args: string[]): Buffer => execFileSync('git', args, { cwd, env });
  fs.mkdirSync(folder);
  git(folder, 'init', '--quiet');
  const ofRoot = ['--git-dir', path.join(folder, '.git'), '--work-tree', root];
  git(root, ...ofRoot, 'add', '--all');
  git(folder, '-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '--quiet', '--message', 'snapshot');
  git(folder, 'reset', '--quiet', '--hard');
}
