/** Every kind of callback, by every place that calls `client.close`, with and without `process.exit`, in real processes. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { useMembers } from '../../../harness/etcd.ts';
import { numberSchema } from '../contract/row.ts';
import { writeExample } from '../../run-examples.ts';

const KEEP_OPEN = ['once', 'cron', 'node-cron', 'job', 'batch', 'partition'];
const KINDS = ['request', 'semaphore', 'lead', 'nested', ...KEEP_OPEN];
const PLACES = ['an outer handler', 'an inner handler', 'an unawaited call', 'the callback'];
const ROWS = KINDS.flatMap((kind) => PLACES.flatMap((place) => ['exit', 'no exit'].map((end) => [kind, place, end])));

describe.each(['a trace', 'no trace', 'OpenTelemetry'])('client.close in a real process with %s', (trace) => {
  const cluster = useMembers('quorate', 1);
  let service = '';
  beforeAll(async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-close-'));
    const code = (await readFile(new URL('close-table.service.ts', import.meta.url), 'utf8'))
      .replace('../../../../client/index.ts', 'quorate')
      .replace('../../../../client/cron-index.ts', 'quorate/cron')
      .replace('../../../../client/integrations/otel/index.ts', 'quorate/otel');
    service = join(folder, await writeExample(folder, { name: 'service', code, needsGrants: true }, ''));
    return () => rm(folder, { recursive: true, force: true });
  });

  // Only a call that the callback awaits depends on the async stack trace, which the spans must not end.
  const rows = trace === 'OpenTelemetry' ? ROWS.filter(([, place]) => place === 'the callback') : ROWS;

  it.each(rows)('%s, closed by %s, with %s', async (kind, place, ending) => {
    const [endpoint = '', namespace] = [cluster().endpoints[0], `${kind} ${place} ${ending}/`];
    const args = [service, endpoint, namespace, kind, place, ending, trace];
    const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { timeout: 50_000, killSignal: 9 });
    const isAwaited = place === 'the callback';
    const isCutOff = isAwaited && ending === 'exit';
    // Without a trace, the callback loses its work at the timeout.
    const isGivenBack = isAwaited && trace === 'no trace';
    // The callback listens to its `stopSignal`, so a stop that it has not begun interrupts it.
    const isUnfinished = isCutOff || isGivenBack || place === 'an outer handler';
    // Such a callback may still return, and the client must then record its result.
    const staysOpen = isAwaited && !isGivenBack && KEEP_OPEN.includes(kind);
    const closed = `closed with ${staysOpen ? 'leases' : 'no lease'}\n`;
    expect(stdout).toBe(isAwaited ? closed + (isCutOff ? '' : 'returned\n') : `returned\n${closed}`);
    if (!isAwaited || (isCutOff && !isGivenBack)) expect(stderr).not.toContain('rejected with GRANT_LOST');
    expect(stderr.includes('has reached its timeout')).toBe(isGivenBack);

    const client = await connect(endpoint, { namespace });
    onTestFinished(() => client.close());
    expect(await client.kv.get('pending')).not.toBeNull();
    expect((await client.kv.get('presence')) !== null).toBe(staysOpen && isCutOff);
    expect(await client.locks.query()).toMatchObject({ held: [] });
    await client.election('x').lead(() => undefined, { timeout: 10_000 });
    // After an exit inside its function, the lock of `once` remains until its lease expires.
    if (kind !== 'once' || !isCutOff || isGivenBack)
      expect(await client.once('x', () => 'again')).toBe(kind === 'once' && !isUnfinished ? undefined : 'again');
    const { ready, active, dead } = await client.queue('x', { value: numberSchema }).stats();
    expect([ready + active, dead]).toEqual([kind === 'job' && isUnfinished ? 1 : 0, 0]);
  });
});
