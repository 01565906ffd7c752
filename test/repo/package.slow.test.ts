/** Tests the root package.json, which is also the manifest of the published package `quorate`. */
import { execFileSync, spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };

test('the root has the only manifest and compiler settings of the product', () => {
  const files = execFileSync('git', ['ls-files', '*package.json', '*tsconfig*.json', ':!test/testdata', ':!deploy']);
  expect(String(files).trim().split('\n')).toEqual([
    'console/page/tsconfig.json',
    'package.json',
    'scripts/api-docs/package.json',
    'scripts/api-docs/tsconfig.json',
    'scripts/site/package.json',
    'tsconfig.json',
  ]);
});

test.each([
  ['quorate', '26.0.0', 'server'],
  ['quorate', '24.23.0', 'server'],
  ['quoratectl', '20.20.2', 'ctl'],
])('%s exits with 2 on Node.js %s, and names the release of engines', (command, old, folder) => {
  const preload = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '${old}' })`;
  const program = resolve(import.meta.dirname, '../../dist', folder, `${command}.cjs`);
  const { status, stderr } = spawnSync(process.execPath, ['--import', preload, program, '--version']);
  const minimum = manifest.engines.node.replace('>=', '');
  expect([status, String(stderr)]).toEqual([2, `${command} needs Node.js ${minimum} or newer, and this is ${old}\n`]);
});

test('the built client names its OpenTelemetry scope after its package', () => {
  const program = `
    import { instrument } from 'quorate/otel';
    await instrument({ tracerProvider: { getTracer: (name) => console.log(name) } });`;
  expect(String(execFileSync(process.execPath, ['--input-type=module', '--eval', program]))).toBe('@quorate/client\n');
});
