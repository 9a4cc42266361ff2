// The yardstick for import and export: reads the file that its argument names, and parses each line.
import fs from 'node:fs';
import { createInterface } from 'node:readline';

let count = 0;
for await (const line of createInterface({ input: fs.createReadStream(process.argv[2]!) })) {
  if (JSON.parse(line) !== null) count++;
}
process.stdout.write(`${count}\n`);
