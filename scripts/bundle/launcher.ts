#!/usr/bin/env node
/**
 * Starts the command that is joined in the file beside this one. What V8 has compiled of it is in a cache, which saves up to half of the
 * time of a start. Another build of Node.js compiles.
 */
import { readFileSync } from 'node:fs';
import { wrap } from 'node:module';
import { Script } from 'node:vm';
import { codeSum } from './code-cache-checksum.js';

const filename = __filename.replace(/\.cjs$/, '.joined.cjs');
const source = readFileSync(filename);
// All its characters are ASCII.
const script = new Script(wrap(source.toString('latin1')), { filename, cachedData: keptCode() });
script.runInThisContext()(exports, require, module, filename, __dirname);

function keptCode(): Buffer | undefined {
  let kept: Buffer;
  try {
    kept = readFileSync(`${filename}.cache`);
  } catch {
    return undefined; // Where the package was made, the command could not run.
  }
  const code = kept.subarray(0, -4);
  return code.length > 0 && codeSum(code, source) === kept.readUInt32LE(code.length) ? code : undefined;
}
