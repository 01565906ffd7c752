/** Runs generated scripts through `etcdctl txn` and `quoratectl txn`, from the same keys, and compares the effects. */
import { type Client, connect, type LeaseId } from '../../../client/index.ts';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { etcdctl } from '../../compatibility/conformance/etcdctl.ts';
import { newerEtcdFolder, requirePeer } from '../../harness/etcd.ts';
import { freePort } from '../../harness/ports.ts';
import { firstSeed, runs } from '../../harness/seed.ts';
import { runCtl } from '../fake-host.ts';
import { mistypedScript, validScript } from './txn-scripts.ts';

/** The fields that are compared of a key, a response or a transaction, in the JSON of either program. */
interface Json {
  readonly [field: string]: unknown;
  readonly results?: readonly (Json | null)[];
  readonly responses?: readonly { readonly Response: Readonly<Record<string, Json>> }[];
}

interface Effect {
  /** Undefined if the script was refused. */
  readonly response: unknown;
  readonly keys: unknown;
}

const TIMEOUT_MS = 1_800_000;

describe.skipIf(!requirePeer('etcd 3.5'))('quoratectl txn compared with etcdctl txn', { timeout: TIMEOUT_MS }, () => {
  let server: RunningServer;
  let endpoint: string;
  let client: Client;
  let lease: LeaseId;

  beforeAll(async () => {
    const urls = {
      'listen-client-urls': 'http://127.0.0.1:0',
      'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
    };
    server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls }));
    endpoint = server.clientUrls[0] ?? '';
    client = await connect(endpoint);
    lease = (await etcdctl([endpoint], ['lease', 'grant', '86400'], '', newerEtcdFolder)).stdout.split(
      ' ',
    )[1] as LeaseId;
  });
  afterAll(async () => {
    await client.close();
    await server.stop();
  });

  const sample = (scripts: fc.Arbitrary<string>, always: number): Promise<string[]> =>
    fc.sample(fc.noBias(scripts), { seed: firstSeed(), numRuns: runs({ always, nightly: 1_000 }) });

  it('accepts every valid script, with the same results and writes', async () => {
    for (const script of await sample(validScript, 40)) {
      const expected = await runEtcdctl(script);
      expect(expected.response, script).toBeDefined();
      expect((await runQuoratectl(script)).effect, script).toEqual(expected);
    }
  });

  it('either runs a script with random typos as etcdctl does, or rejects it and writes nothing', async () => {
    const unchanged = await listKeys((await prepare('')).base);
    const counts = { refused: 0, compared: 0 };
    // etcdctl truncates a word in single quotes to a length that depends on the number of words.
    // It also starts a new word after a closing quote, where quoratectl continues the word.
    const knownDifference = /\s'|\s"(?:[^"\\\n]|\\.)*"\S/;
    for (const script of (await sample(mistypedScript, 30)).filter((text) => !knownDifference.test(text))) {
      const { effect, errors } = await runQuoratectl(script);
      if (effect.response === undefined) {
        expect(effect.keys, script).toEqual(unchanged);
        expect(errors, script).toMatch(/line \d+, |not found|duplicate key|future/i);
        counts.refused += 1;
        continue;
      }
      const expected = await runEtcdctl(script);
      // quoratectl also accepts some syntax that etcdctl refuses, such as unquoted operands.
      if (expected.response === undefined) continue;
      expect(effect, script).toEqual(expected);
      counts.compared += 1;
    }
    expect(Math.min(counts.refused, counts.compared)).toBeGreaterThan(0);
  });

  /** Resets the keys and fills in the placeholders. Revisions are compared relative to `base`. */
  async function prepare(script: string): Promise<{ readonly input: string; readonly base: number }> {
    const { revision: base } = await client.kv.delete({ prefix: '' });
    await client.kv.put('b', '3');
    await client.kv.put('ab', '0');
    await client.kv.put('a', '2', { lease });
    await client.kv.put(Buffer.from('b\xff', 'latin1'), '4');
    await client.kv.put('a b', '5');
    await client.kv.put('ab', '1');
    return { input: script.replaceAll('@', `${base + 3}`).replaceAll('%', lease), base };
  }

  async function listKeys(base: number): Promise<unknown> {
    const { entries } = await client.kv.list({ prefix: '' });
    return entries.map((entry) => ({
      ...entry.toJSON(),
      createRevision: entry.createRevision - base,
      modRevision: entry.modRevision - base,
    }));
  }

  async function runEtcdctl(script: string): Promise<Effect> {
    const { input, base } = await prepare(script.replace(/[®∀]/g, 'del'));
    const args = ['txn', '-w', 'json', '--dial-timeout=20s'];
    const { exitCode, stdout } = await etcdctl([endpoint], args, input, newerEtcdFolder);
    const keys = await listKeys(base);
    if (exitCode !== 0) return { response: undefined, keys };
    const { succeeded = false, responses = [] } = JSON.parse(stdout) as Json;
    const results = responses.flatMap(({ Response }) => Object.values(Response));
    return { response: [succeeded, results.map((result) => summarize(result, base))], keys };
  }

  async function runQuoratectl(script: string): Promise<{ readonly effect: Effect; readonly errors: string }> {
    const { input, base } = await prepare(script.replaceAll('®', 'del --range').replaceAll('∀', 'del --all'));
    const { output, errors } = await runCtl(['txn', '-o', 'json'], {
      environment: { QUORATE_ENDPOINTS: endpoint },
      input,
    });
    const keys = await listKeys(base);
    if (output === '') return { effect: { response: undefined, keys }, errors };
    const { ok, results = [] } = JSON.parse(output) as Json;
    // A plain get returns the key or null.
    const ranges = results.map((result) =>
      result === null || 'key' in result ? { entries: result, count: result === null ? 0 : 1 } : result,
    );
    return { effect: { response: [ok, ranges.map((result) => summarize(result, base))], keys }, errors };
  }
});

/** Reduces a response to its counts and keys. The programs encode bytes differently, so a key is identified by its revisions. */
function summarize(result: Json, base: number): unknown {
  const { count = 0, deleted = 0, more = false } = result;
  const entries = ['kvs', 'prev_kv', 'prev_kvs', 'entries', 'prev'].flatMap((field) => result[field] ?? []) as Json[];
  const keys = entries.map((entry) => ({
    created: Number(entry['create_revision'] ?? entry['createRevision']) - base,
    modified: Number(entry['mod_revision'] ?? entry['modRevision']) - base,
    hasValue: (entry['value'] ?? '') !== '',
  }));
  return { count, deleted, more, keys };
}
