import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LineOutput } from '../../../src/platform/process/line-output.ts';

/** Takes `room` bytes, then fails with `code`. */
class Sink {
  text = '';
  room = Infinity;
  code = 'EAGAIN';
  readonly output: LineOutput = new LineOutput({
    write: (bytes) => {
      if (this.room === 0) throw Object.assign(new Error(this.code), { code: this.code });
      const taken = Math.min(this.room, bytes.length);
      this.room -= taken;
      this.text += Buffer.from(bytes.subarray(0, taken)).toString();
      return taken;
    },
    onResumed: (lostLines) => this.output.write(`lost ${lostLines}\n`),
  });
}

test('a stalled reader later gets whole lines, the newest ones, and the number of the others', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const sink = new Sink();
  const lines = Array.from({ length: 1000 }, (_, i) => String(i).padEnd(1023, '.'));
  sink.room = 1500;
  for (const line of lines) sink.output.write(`${line}\n`);
  assert.equal(sink.output.lostLines, 742);
  sink.room = Infinity;
  t.mock.timers.tick(500);
  assert.deepEqual(sink.text.split('\n'), [...lines.slice(0, 2), ...lines.slice(744), 'lost 742', '']);
});

test('a full disk loses lines, and one line tells of all of them when there is room for it', () => {
  const sink = new Sink();
  [sink.code, sink.room] = ['ENOSPC', 2];
  for (const line of ['one\n', 'two\n', 'three\n']) sink.output.write(line);
  sink.room = 'e\nfour\n'.length;
  sink.output.write('four\n');
  sink.room = Infinity;
  sink.output.write('five\n');
  sink.output.write('six\n');
  assert.equal(sink.text, 'one\nfour\nfive\nlost 3\nsix\n');
});

test('an exit waits for a reader that is slow', () => {
  let [text, calls] = ['', 0];
  const write = (bytes: Uint8Array): number => {
    if (++calls % 3 !== 0) throw Object.assign(new Error('EAGAIN'), { code: 'EAGAIN' });
    text += String.fromCharCode(bytes[0]!);
    return 1;
  };
  const output = new LineOutput({ write, onResumed: () => assert.fail() });
  output.write('fatal\n');
  output.drain();
  assert.equal(text, 'fatal\n');
});
