import { mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { projectRoot } from '../tidy/source-tree.ts';
import { guideBlock, type Image } from './guide.ts';
import { startLoad } from './load-pod.ts';
import { Namespace } from './namespace.ts';

/** A sequence of tests that share a namespace and a working directory. A failure keeps both for inspection. */
export class Scenario {
  readonly namespace: Namespace;
  readonly directory: string;
  readonly image: Image;
  readonly #name: string;
  #hasFailed = false;

  constructor(name: string, context: string, image: Image) {
    this.#name = name;
    this.namespace = new Namespace(context);
    this.directory = join(tmpdir(), this.namespace.name);
    this.image = image;
  }

  define(addPhases: (scenario: Scenario) => void): void {
    const { name } = this.namespace;
    this.phase(`the namespace ${name} is created`, async () => {
      mkdirSync(this.directory, { mode: 0o700 });
      symlinkSync(join(projectRoot(), 'deploy'), join(this.directory, 'deploy'));
      const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
      await this.namespace.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } });
    });
    addPhases(this);
    this.phase('the namespace is deleted', async () => {
      await this.namespace.kubectl(`delete namespace ${name} --wait=false`);
      rmSync(this.directory, { recursive: true });
    });
  }

  /** Each phase builds on the phases before it, so a failure skips the rest. */
  phase(title: string, run: (t: TestContext) => Promise<void>): void {
    void test(`${this.#name}: ${title}`, async (t) => {
      if (this.#hasFailed) return t.skip('an earlier phase has failed');
      try {
        await run(t);
      } catch (error) {
        this.#hasFailed = true;
        t.diagnostic(String(error));
        t.diagnostic(`to clean up, delete the namespace ${this.namespace.name} and the folder ${this.directory}`);
        throw error;
      }
    });
  }

  shell(script: string): Promise<string> {
    return this.namespace.shell(script, this.directory);
  }

  /** Runs a code block of the guide, and returns its output. */
  follow(heading: string, index = 0): Promise<string> {
    return this.shell(guideBlock(heading, index, this.image));
  }

  async startLoad({ repository, tag }: Image = this.image): Promise<void> {
    await this.follow('Connect');
    const saved = (file: string): string => readFileSync(join(this.directory, file), 'utf8').trim();
    await startLoad(this.namespace, `${repository}:${tag}`, saved('token'), saved('ca.crt'));
  }
}
