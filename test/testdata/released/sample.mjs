// Helpers of the programs that read the samples. A program runs from the root of a built checkout: node program.mjs ENDPOINTS MODE.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
const TIMEOUT = 60_000;
const logger = { debug() {}, info() {}, warn() {}, error() {} };

export const [endpoints, mode] = process.argv.slice(2);
/** A restored cluster has no history, no waiters and no owners of leases. */
export const isRestored = mode === 'recovered';
export const url = `http://${endpoints.split(',')[0]}`;
export const DAY = 86_400_000;
/** The life of the expiring keys, leases and records in the samples: almost ten years. */
export const LONG = 3_600 * DAY;

export const load = (entry) => import(pathToFileURL(manifest.exports[entry].default));
export const require = createRequire(resolve('package.json'));
const { connect } = await load('.');

export const open = (options = { namespace: 'shop/' }) => connect(endpoints, { timeout: TIMEOUT, connectTimeout: TIMEOUT, logger, ...options });
export const login = (user, options = { namespace: 'shop/' }) => open({ auth: { user, password: `sample-${user}` }, ...options });
export const notesOf = async (client) => JSON.parse((await client.kv.get('notes')).text());

/** Runs `quoratectl` as the user `root`, and returns its JSON output. */
export function ctl(...args) {
  const env = { ...process.env, QUORATE_USER: 'root', QUORATE_PASSWORD: 'sample-root' };
  const flags = ['--endpoints', endpoints, '--timeout', '60s', '-o', 'json'];
  return JSON.parse(execFileSync(process.execPath, [manifest.bin.quoratectl, ...flags, ...args], { env, encoding: 'utf8', stdio: 'pipe' }));
}

/** Compares only the given fields. */
export const has = (actual, fields) => assert.deepEqual(Object.fromEntries(Object.keys(fields).map((name) => [name, actual?.[name]])), fields);

export async function until(what, holds) {
  for (const end = performance.now() + TIMEOUT; !(await holds()); await sleep(50)) assert.ok(performance.now() < end, `timed out: ${what}`);
}

/** Runs a worker until `isDone` holds, and then stops it. */
export async function work(what, start, isDone) {
  const stopping = new AbortController();
  await Promise.all([start(stopping.signal), until(what, isDone).finally(() => stopping.abort())]);
}

/** Processes the jobs of a queue until none is ready, active or delayed, and returns them. */
export async function drain(queue) {
  const jobs = [];
  await work('the jobs', (signal) => queue.process((job) => void jobs.push(job), { signal }), async () => {
    const { ready, active, delayed } = await queue.stats();
    return ready + active + delayed === 0;
  });
  return jobs;
}

/** Checks both versions of the key `invoices/last`. */
export async function readHistory(client, revision) {
  assert.equal((await client.kv.get('invoices/last')).text(), '17');
  const old = client.kv.get('invoices/last', { revision });
  if (isRestored) await assert.rejects(old, { code: 'COMPACTED' });
  else assert.equal((await old).text(), '16');
}
