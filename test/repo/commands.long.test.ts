/** The commands as the package has them: joined, with the code that V8 has compiled. */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it } from 'vitest';
import { requirePeer } from '../harness/etcd.js';

const run = promisify(execFile);
const dist = resolve(import.meta.dirname, '../../dist');
/** Loaded before a command: says whether V8 has taken the compiled code. */
const telling = `
  const vm = require('node:vm');
  vm.Script = class extends vm.Script {
    constructor(source, options) {
      super(source, options);
      console.error(options.cachedData === undefined ? 'none' : this.cachedDataRejected ? 'refused' : 'taken');
    }
  };`;

describe.skipIf(!requirePeer('quorate'))('a joined command', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-commands-'));
  const preload = join(folder, 'telling.cjs');
  writeFileSync(preload, telling);
  afterEach(() => rmSync(join(folder, 'quoratectl.joined.cjs.cache'), { force: true }));

  const codeOf = async (command: string, ...flags: readonly string[]): Promise<string> => {
    const { stdout, stderr } = await run(process.execPath, [...flags, '--require', preload, command, '--help']);
    expect(stdout).toContain(basename(command, '.cjs'));
    return stderr.trim();
  };
  /** A copy of quoratectl whose parts may be damaged. */
  const copied = (): string => {
    for (const ending of ['cjs', 'joined.cjs', 'joined.cjs.cache']) {
      copyFileSync(join(dist, `ctl/quoratectl.${ending}`), join(folder, `quoratectl.${ending}`));
    }
    return join(folder, 'quoratectl.cjs');
  };

  it.each(['server/quorate.cjs', 'ctl/quoratectl.cjs'])('%s starts with the code that is compiled', async (command) => {
    expect(await codeOf(join(dist, command))).toBe('taken');
  });

  it('compiles when its compiled code is gone, damaged or that of other source', async () => {
    const command = copied();
    expect(await codeOf(command)).toBe('taken');
    const cache = `${command.replace(/\.cjs$/, '.joined.cjs')}.cache`;
    const code = readFileSync(cache);
    for (const damage of [
      () => code.fill(0xff, 5_000, 5_001),
      () => code.subarray(0, 5_000),
      () => code.subarray(0, 2),
    ]) {
      writeFileSync(cache, damage());
      expect(await codeOf(command)).toBe('none');
    }
    rmSync(cache);
    expect(await codeOf(command)).toBe('none');

    copied();
    const joined = command.replace(/\.cjs$/, '.joined.cjs');
    writeFileSync(joined, readFileSync(joined, 'latin1').replace('quoratectl looks', 'quoratectl LOOKS'));
    expect(await codeOf(command)).toBe('none');
  });

  it('compiles when another release of Node.js has made the compiled code', async () => {
    const other = join(folder, 'other-release.cjs');
    writeFileSync(other, `Object.defineProperty(process, 'version', { value: 'v20.15.0' });`);
    expect(await codeOf(join(dist, 'ctl/quoratectl.cjs'), '--require', other)).toBe('none');
  });

  it('names in a stack trace no folder of the machine that made it', async () => {
    const tracing = join(folder, 'tracing.cjs');
    const code = `process.stdout.write = new Proxy(process.stdout.write, {
      apply: (...call) => (console.error(new Error().stack), Reflect.apply(...call)),
    });`;
    writeFileSync(tracing, code);
    const told = await codeOf(copied(), '--require', tracing);
    expect(told).toMatch(/^taken\n[^]*quoratectl\.joined\.cjs:\d+/);
    expect(told).not.toContain(dist);
  });
});
