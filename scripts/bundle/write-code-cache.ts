/**
 * Loaded before a joined command: keeps what V8 has compiled of it when it ends. Functions that did not run are compiled when somebody
 * needs them.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import v8 from 'node:v8';
import vm from 'node:vm';
import { codeSum } from './code-cache-checksum.js';

class KeptScript extends vm.Script {
  constructor(source: string, options: { readonly filename: string }) {
    // The code keeps this name for stack traces. The folder is that of another machine.
    super(source, { filename: basename(options.filename) });
    process.on('exit', () => {
      const code = this.createCachedData();
      const sum = Buffer.alloc(4);
      sum.writeUInt32LE(codeSum(code, readFileSync(options.filename)));
      writeFileSync(`${options.filename}.cache`, Buffer.concat([code, sum]));
    });
  }
}

Object.assign(vm, { Script: KeptScript });
// V8 takes code only from a process with the flags that it has at its start.
Object.assign(v8, { setFlagsFromString: () => undefined });
