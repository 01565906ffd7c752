import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';

const url = (path: string) => JSON.stringify(new URL(`../../../${path}`, import.meta.url).href);
const RECORD_THREAD = `
  const { threadId } = process.getBuiltinModule('node:worker_threads');
  process.getBuiltinModule('node:fs').appendFileSync('threads', threadId === 0 ? 'main ' : 'worker ');`;

/** Runs `program` with `NODE_OPTIONS`, and returns its output and the threads in which a preload ran. */
async function run(program: string, NODE_OPTIONS: string) {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-preload-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const name of ['a.cjs', 'a b.mjs', '.pnp.cjs']) writeFileSync(join(cwd, name), RECORD_THREAD);
  writeFileSync(join(cwd, 'app.mjs'), program);
  const options = { cwd, env: { ...process.env, NODE_OPTIONS } };
  const { stdout } = await promisify(execFile)(process.execPath, ['app.mjs'], options);
  return { stdout: stdout.trim(), threads: readFileSync(join(cwd, 'threads'), 'utf8').trim() };
}

const PRINT_DNS_ORDER = `
  import { Worker } from 'node:worker_threads';
  import { startThread } from ${url('common/platform/start-thread.ts')};
  const script = 'console.log(require("node:dns").getDefaultResultOrder())';
  startThread(() => new Worker(script, { eval: true, execArgv: [] }));
  console.log(process.env.NODE_OPTIONS);`;

it.each([
  ['-r ./a.cjs', 'main'],
  ['--require=./a.cjs --use-openssl-ca', 'main'],
  ['--import "./a b.mjs"', 'main'],
  ['"--import=./a b.mjs"  --require ./a.cjs', 'main main'],
  ['--require ./.pnp.cjs -r ./a.cjs', 'main main worker'],
])('a thread skips the preloads in %s except those of Yarn, and keeps the other flags', async (preloads, threads) => {
  const nodeOptions = `${preloads} --dns-result-order ipv4first`;
  expect(await run(PRINT_DNS_ORDER, nodeOptions)).toEqual({ stdout: `${nodeOptions}\nipv4first`, threads });
});

it('the threads of RocksDB, a backup and the lease renewer run no preload', { tags: 'expensive' }, async () => {
  const program = `
    import { connect } from ${url('client/index.ts')};
    import { createConfig, startServer } from ${url('server/index.ts')};
    const anyPort = 'http://127.0.0.1:0';
    const config = createConfig({ 'data-dir': 'data', 'listen-client-urls': anyPort, 'listen-peer-urls': anyPort });
    const server = await startServer(config);
    const client = await connect(server.clientUrls[0], { leaseRenewer: 'worker' });
    await client.mutex('backup').run(() => Array.fromAsync(client.admin.maintenance.backup()));
    await client.close();
    await server.stop();`;
  expect((await run(program, '--require ./a.cjs')).threads).toBe('main');
});
