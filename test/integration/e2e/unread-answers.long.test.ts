/**
 * A client requests 4 GB in 200 responses and reads none of them. The member must reject the requests that exceed its
 * response memory budget, and keep serving other clients. Runs only in `npm run test:nightly`, because RSS is noisy.
 */
import { readFile } from 'node:fs/promises';
import { connect } from 'node:http2';
import { setTimeout as delay } from 'node:timers/promises';
import { PutRequest, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { expect, it } from 'vitest';
import { until, withCluster } from '../../harness/cluster.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { askWithoutReading } from '../../harness/unread-answers.ts';
import { needsNightly } from '../../harness/requirements.ts';

const mebibyte = 1024 * 1024;
const answers = 200;
const keys = 20;
/** Twice the 512 MiB response budget, because encoding copies each response once, plus a margin. */
const growthMaxBytes = 2 * 512 * mebibyte + 200 * mebibyte;

const rangeOfBig = RangeRequest.encode(
  RangeRequest.fromPartial({ key: Buffer.from('big'), rangeEnd: Buffer.from('bih') }),
).finish();

it.runIf(needsNightly())('4 GB of unread responses use a bounded amount of member memory', async () => {
  await withCluster({ program: 'quorate', size: 1 }, async ({ members: [member] }) => {
    if (member === undefined) throw new Error('no member');
    const client = new RawClient(member.spec.endpoint);
    for (let number = 0; number < keys; number += 1) {
      const put = { key: Buffer.from(`big${number}`), value: Buffer.alloc(mebibyte, 'v') };
      expect(
        await client.call('/etcdserverpb.KV/Put', PutRequest.encode(PutRequest.fromPartial(put)).finish()),
      ).toMatchObject({ ok: true });
    }
    const { pid } = member.process;
    const before = await residentBytes(pid);
    const session = connect(`http://${member.spec.endpoint}`);
    session.on('error', () => undefined);
    const statuses: string[] = [];
    const streams = Array.from({ length: answers }, () => askWithoutReading(session, rangeOfBig, statuses));
    let most = 0;
    for (let sample = 0; sample < 50; sample += 1) {
      await delay(200);
      most = Math.max(most, await residentBytes(pid));
    }
    // Other clients are still served.
    const one = RangeRequest.encode(RangeRequest.fromPartial({ key: Buffer.from('big0') })).finish();
    expect(await client.call('/etcdserverpb.KV/Range', one)).toMatchObject({ ok: true });
    console.log(`${statuses.length} of ${answers} refused; grew by ${((most - before) / mebibyte).toFixed(0)} MiB`);
    expect(statuses.length).toBeGreaterThan(answers / 2);
    expect(new Set(statuses)).toEqual(new Set(['8']));
    expect(most - before).toBeLessThan(growthMaxBytes);
    for (const stream of streams) stream.close();
    session.destroy();
    await until('a large read to succeed again', 10_000, async () =>
      (await client.call('/etcdserverpb.KV/Range', rangeOfBig)).ok ? true : undefined,
    );
    client.close();
  });
});

async function residentBytes(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'latin1');
  return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1] ?? 0) * 1024;
}
