import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { runCli } from '../cli/run-cli.ts';
import { NODES } from './cluster-processes.ts';
import { temporaryDirectory } from './data-directory.ts';

/** What `cairn cert` writes. */
export class CertificateFolder {
  readonly directory: string;

  private constructor(directory: string) {
    this.directory = directory;
  }

  static async make(t: TestContext, host: string, nodes: readonly string[] = NODES): Promise<CertificateFolder> {
    const folder = new CertificateFolder(join(temporaryDirectory(t), 'certs'));
    await folder.run('ca');
    for (const node of nodes) await folder.run('node', node, '--host', host);
    return folder;
  }

  async run(...words: readonly string[]): Promise<void> {
    const { code, err } = await runCli(['cert', ...words, '--dir', this.directory]);
    assert.equal(code, 0, err);
  }

  file(name: string): string {
    return join(this.directory, name);
  }

  /** The settings of a node. */
  of(name: string, peerTls = 'required'): Record<string, string> {
    return {
      CAIRN_TLS_CERT: this.file(`node-${name}.crt`),
      CAIRN_TLS_KEY: this.file(`node-${name}.key`),
      CAIRN_TLS_CA: this.file('ca.crt'),
      CAIRN_PEER_TLS: peerTls,
    };
  }

  agent(): Agent {
    return new Agent({ ca: readFileSync(this.file('ca.crt')), keepAlive: true, timeout: 4000 });
  }
}
